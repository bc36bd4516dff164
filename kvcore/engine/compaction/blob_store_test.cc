// Finishing blob files, as a flush and a checkpoint do at the same time.
#include "kvcore/engine/compaction/blob_store.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <thread>

#include "kvcore/engine/version/manifest.h"
#include "kvcore/env/posix/posix_env.h"
#include "kvcore/env/sim/sim_file_system.h"
#include "tests/support/temp_directory.h"

namespace kvfs::engine {
namespace {

// A second edit for a file would take back what came between: that it was dropped, or rewritten.
TEST(BlobStoreTest, EachFileIsFinishedOnce) {
  constexpr uint64_t kFiles = 100;
  const test::TempDirectory directory;
  env::posix::PosixEnv posix(2);
  const env::Env env = posix.env();
  std::mutex state_mutex;
  VersionSet versions(env.files, directory.path(), &state_mutex, [] {});
  ASSERT_TRUE(versions.StartManifest().ok());
  BlobStore store(Options(), env, directory.path(), &versions, &state_mutex);
  for (uint64_t i = 0; i < kFiles; ++i) {
    ASSERT_TRUE(store.Put("value").ok());
    store.CloseCurrent();
    const auto finish = [&store] { EXPECT_TRUE(store.FinishFull().ok()); };
    std::thread beside(finish);
    finish();
    beside.join();
    EXPECT_FALSE(store.HasFull());
  }
  std::map<std::string, int> finishes;
  const Status dumped = DumpManifest(
      env.files, FilePath(directory.path(), FileKind::kManifest, versions.manifest_number()),
      [&finishes](const std::string& line) {
        if (const auto at = line.find("blob file "); line.ends_with("in records")) {
          ++finishes[line.substr(at, line.find(',') - at)];
        }
      });
  ASSERT_TRUE(dumped.ok()) << dumped.ToString();
  EXPECT_EQ(finishes.size(), kFiles);
  for (const auto& [file, count] : finishes) {
    EXPECT_EQ(count, 1) << file;
  }
}

// Else a store would take itself for fuller than it is, and refuse what fits.
TEST(BlobStoreTest, AFinishedFileIsNotCountedTwice) {
  const test::TempDirectory directory;
  env::posix::PosixEnv posix(2);
  const env::Env env = posix.env();
  std::mutex state_mutex;
  const BlobStore* growing = nullptr;
  uint64_t counted_twice = 0;
  VersionSet versions(env.files, directory.path(), &state_mutex, [&] {
    if (growing != nullptr && versions.FileBytes() > 0) {
      counted_twice = growing->GrowingBytes();
    }
  });
  ASSERT_TRUE(versions.StartManifest().ok());
  BlobStore store(Options(), env, directory.path(), &versions, &state_mutex);
  growing = &store;
  ASSERT_TRUE(store.Put("value").ok());
  store.CloseCurrent();
  ASSERT_TRUE(store.FinishFull().ok());
  EXPECT_GT(versions.FileBytes(), 0u);
  EXPECT_EQ(counted_twice, 0u);
}

// The kernel tells of a failure once. If it tells a flush, a sync that has been waiting behind that
// one is past the look at the background error, and would acknowledge what is lost.
TEST(BlobStoreTest, AFailedSyncFailsAllAfterIt) {
  env::posix::PosixEnv posix(2);
  env::sim::SimFileSystem files;
  env::Env env = posix.env();
  env.files = &files;
  ASSERT_TRUE(files.CreateDirectory("/db").ok());
  std::mutex state_mutex;
  VersionSet versions(env.files, "/db", &state_mutex, [] {});
  ASSERT_TRUE(versions.StartManifest().ok());
  BlobStore store(Options(), env, "/db", &versions, &state_mutex);
  const auto pointer = store.Put("value");
  ASSERT_TRUE(pointer.ok());
  store.MarkReferred(pointer->file);

  files.Inject({.kinds = env::sim::KindSet(env::sim::OpKind::kSync)});
  EXPECT_FALSE(store.SyncFiles({pointer->file}).ok());
  std::atomic<uint64_t> syncs = 0;
  EXPECT_FALSE(store.SyncReferred(&syncs).ok());
  store.CloseCurrent();
  EXPECT_FALSE(store.FinishFull().ok());
}

}  // namespace
}  // namespace kvfs::engine
