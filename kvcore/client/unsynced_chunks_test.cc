#include "kvcore/client/unsynced_chunks.h"

#include <gtest/gtest.h>

namespace kvfs::client {
namespace {

TEST(UnsyncedChunks, ASyncCountsOnceItHasEndedAndForWhatCameBeforeIt) {
  UnsyncedChunks unsynced;
  unsynced.Add(7);
  unsynced.Add(3);
  const UnsyncedChunks::Seen under_way = unsynced.BeforeSync();
  EXPECT_EQ(unsynced.BeforeSync().partitions, (std::vector<uint32_t>{3, 7}));
  unsynced.Add(7);
  unsynced.Synced(under_way);
  EXPECT_EQ(unsynced.BeforeSync().partitions, std::vector<uint32_t>{7});
}

}  // namespace
}  // namespace kvfs::client
