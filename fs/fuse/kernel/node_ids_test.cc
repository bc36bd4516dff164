#include "fs/fuse/kernel/node_ids.h"

#include <gtest/gtest.h>
#include <linux/fuse.h>

#include <array>

namespace kvfs::fs {
namespace {

TEST(NodeIds, IdPassesFromEachDirectoryToItsSuccessor) {
  NodeIds ids;
  ids.Swap(10, 20);
  ids.Swap(20, 30);
  EXPECT_EQ(ids.IdOf(30), 10U);
  EXPECT_EQ(ids.IdOf(40), 40U);

  struct {
    fuse_in_header header;
    fuse_batch_forget_in batch;
    std::array<fuse_forget_one, 4> forgotten;
  } request{};
  request.header.opcode = FUSE_BATCH_FORGET;
  for (size_t i = 0; i < request.forgotten.size(); ++i) {
    request.forgotten[i] = {.nodeid = ids.IdOf(10 * (i + 1)), .nlookup = 10};
  }
  ids.Translate({reinterpret_cast<char*>(&request), sizeof(request)});
  for (size_t i = 0; i < request.forgotten.size(); ++i) {
    EXPECT_EQ(request.forgotten[i].nodeid, 10 * (i + 1));
    EXPECT_EQ(request.forgotten[i].nlookup, 10U);
  }
}

}  // namespace
}  // namespace kvfs::fs
