// Reads past the page cache, on a real file whose pages the kernel is made to evict.
#include "kvcore/env/posix/cache_bypass.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/mman.h>

#include <algorithm>
#include <random>
#include <thread>
#include <vector>

#include "kvcore/env/posix/posix_file_system.h"
#include "kvcore/env/posix/unique_fd.h"
#include "tests/support/temp_directory.h"

namespace kvfs::env::posix {
namespace {

constexpr size_t kFileBytes = (16u << 20) + 123;
constexpr size_t kReadBytes = 70'001;

class CacheBypassTest : public ::testing::Test {
 protected:
  void SetUp() override {
    std::ranges::generate(
        content_, [random = std::minstd_rand(1)]() mutable { return static_cast<char>(random()); });
    writer_ = std::move(*files_.OpenWritable(path_, FileSystem::Create::kNew));
    ASSERT_TRUE(writer_->WriteAt(0, content_).ok() && writer_->Sync().ok());
    file_ = std::move(*files_.OpenRandomAccess(path_));
    fd_ = UniqueFd(::open(path_.c_str(), O_RDONLY | O_CLOEXEC));
    Evict();
    const auto state = CacheStateOf(fd_.get(), 0, kFileBytes);
    if (!state.has_value() || state->evicted_bytes < kFileBytes) {
      GTEST_SKIP() << "the kernel does not evict this file, or does not tell of it";
    }
  }
  void Evict() {
    void* const mapped =
        ::mmap(nullptr, kFileBytes, PROT_READ, MAP_SHARED | MAP_POPULATE, fd_.get(), 0);
    ::madvise(mapped, kFileBytes, MADV_PAGEOUT);
    ::munmap(mapped, kFileBytes);
  }
  // Far from the one before, and at no round offset.
  static uint64_t Scattered(uint64_t number) {
    return (number + 1) * 5'000'011 % (kFileBytes - kReadBytes);
  }
  // Whether the page cache has it afterwards.
  bool Read(uint64_t offset, size_t size = kReadBytes) {
    Bytes read;
    EXPECT_TRUE(file_->ReadAt(offset, size, &read).ok());
    EXPECT_TRUE(read == content_.substr(offset, size)) << size << " bytes at " << offset;
    return CacheStateOf(fd_.get(), offset, size).value_or(CacheState()).cached_bytes >= size;
  }

  const test::TempDirectory directory_;
  const std::string path_ = directory_ / "file";
  Bytes content_ = Bytes(kFileBytes, '\0');
  PosixFileSystem files_;
  std::unique_ptr<WritableFile> writer_;
  std::unique_ptr<RandomAccessFile> file_;
  UniqueFd fd_;
};

TEST_F(CacheBypassTest, LargeScatteredReadsLeaveTheCacheAlone) {
  ASSERT_TRUE(files_.Unlink(path_).ok());
  int cached = 0;
  for (uint64_t number = 0; number < 40; ++number) {
    cached += Read(Scattered(number)) ? 1 : 0;
  }
  EXPECT_LT(cached, 10);
}

TEST_F(CacheBypassTest, SmallReadsAndThoseInOrderGoThroughIt) {
  Read(Scattered(0));
  EXPECT_TRUE(Read(Scattered(1), 4096));
  EXPECT_FALSE(Read(Scattered(2)));
  EXPECT_TRUE(Read(Scattered(2) + kReadBytes));
}

TEST_F(CacheBypassTest, WhatIsReadOftenComesIntoIt) {
  for (uint64_t number = 0; number < 100; ++number) {
    Read(Scattered(number % 4));
  }
  for (uint64_t number = 0; number < 4; ++number) {
    EXPECT_TRUE(Read(Scattered(number)));
  }
}

TEST_F(CacheBypassTest, AFileThatIsOnlyColdIsCached) {
  Read(0, kFileBytes);
  ASSERT_EQ(::posix_fadvise(fd_.get(), 0, 0, POSIX_FADV_DONTNEED), 0);
  for (uint64_t number = 0; number < 40; ++number) {
    EXPECT_TRUE(Read(Scattered(number)));
  }
}

TEST_F(CacheBypassTest, ReadsWhatIsNotSyncedAndUpToTheEnd) {
  Read(Scattered(0));
  content_.replace(Scattered(1) + 10'000, 3, "new");
  ASSERT_TRUE(writer_->WriteAt(Scattered(1) + 10'000, "new").ok());
  EXPECT_FALSE(Read(Scattered(1), DirectReader::kMaxBytes));
  EXPECT_FALSE(Read(kFileBytes - kReadBytes));
  Read(Scattered(0));
  Read(kFileBytes - 5);
}

TEST_F(CacheBypassTest, MoreThreadsThanBuffers) {
  std::vector<std::jthread> readers;
  for (uint64_t thread = 0; thread < 16; ++thread) {
    readers.emplace_back([this, thread] {
      for (uint64_t number = 0; number < 50; ++number) {
        Read(Scattered(thread * 50 + number));
      }
    });
  }
}

}  // namespace
}  // namespace kvfs::env::posix
