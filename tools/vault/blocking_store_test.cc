#include "tools/vault/blocking_store.h"

#include <gtest/gtest.h>

#include <cstdlib>
#include <filesystem>

namespace kvfs::tools {
namespace {

Status OpenGate(uint64_t /*bytes*/) { return Status::Ok(); }

TEST(DirectoryStore, CreatesOnceReadsRangesAndDeletes) {
  std::string top = ::testing::TempDir() + "kvfs-vault-XXXXXX";
  ASSERT_NE(mkdtemp(top.data()), nullptr);
  const auto store = NewDirectoryStore(OpenGate);
  EXPECT_EQ(store->MakeDirectory(top + "/a/b").code(), Code::kNotFound);
  EXPECT_TRUE(store->Create(top + "/f", "0123456789").ok());
  EXPECT_EQ(store->Create(top + "/f", "other").code(), Code::kAlreadyExists);
  EXPECT_EQ(*store->Read(top + "/f", 8, 100), "89");
  EXPECT_EQ(store->List(top)->at(0).size, 10U);
  EXPECT_TRUE(store->Delete(top + "/f").ok() && store->Delete(top + "/f").ok());
  EXPECT_EQ(store->Read(top + "/f", 0, 1).status().code(), Code::kNotFound);
  std::filesystem::remove_all(top);
}

TEST(SftpStore, ReportsWhatItsProgramSays) {
  const auto store = NewSftpStore({"sh", "-c", "echo Permission denied >&2"}, OpenGate);
  EXPECT_EQ(store->List("x").status().message(), "Permission denied");
}

TEST(SftpStore, RefusesAServerThatPrintsText) {
  const auto store = NewSftpStore({"sh", "-c", "echo Welcome; exec cat"}, OpenGate);
  EXPECT_EQ(store->List("x").status().code(), Code::kIoError);
}

}  // namespace
}  // namespace kvfs::tools
