#include "kvcore/env/posix/direct_reader.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <random>
#include <thread>
#include <vector>

#include "kvcore/env/posix/cache_bypass.h"
#include "kvcore/env/posix/unique_fd.h"
#include "tests/support/temp_directory.h"

namespace kvfs::env::posix {
namespace {

constexpr size_t kFileBytes = (1u << 20) + 123;
constexpr size_t kReadBytes = 70'001;

// A file that is not synced, and has no name any more.
class DirectReaderTest : public ::testing::Test {
 protected:
  void SetUp() override {
    const test::TempDirectory directory;
    const std::string path = directory / "file";
    fd_ = UniqueFd(::open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600));
    // First: on a filesystem that machines share an open may drop the pages of the file.
    if (!UniqueFd(::open(path.c_str(), O_RDONLY | O_DIRECT | O_CLOEXEC)).valid()) {
      GTEST_SKIP() << "no O_DIRECT for " << path;
    }
    std::ranges::generate(
        content_, [random = std::minstd_rand(1)]() mutable { return static_cast<char>(random()); });
    ASSERT_EQ(::write(fd_.get(), content_.data(), kFileBytes), ssize_t{kFileBytes});
  }
  bool Read(uint64_t offset, size_t size) {
    std::string bytes(size, '\0');
    const bool is_read = reader_.Read(fd_.get(), offset, size, bytes.data());
    EXPECT_TRUE(!is_read || bytes == content_.substr(offset, size)) << size << " at " << offset;
    return is_read;
  }

  std::string content_ = std::string(kFileBytes, '\0');
  UniqueFd fd_;
  DirectReader reader_;
};

TEST_F(DirectReaderTest, ReadsAnyRangeUpToTheEnd) {
  for (const uint64_t offset : {0, 1, 4095, 4096, 500'001}) {
    EXPECT_TRUE(Read(offset, 1));
    EXPECT_TRUE(Read(offset, DirectReader::kMaxBytes));
  }
  EXPECT_TRUE(Read(kFileBytes - kReadBytes, kReadBytes));
  EXPECT_FALSE(Read(kFileBytes - kReadBytes, kReadBytes + 1));
}

TEST_F(DirectReaderTest, LeavesThePageCacheAlone) {
  EXPECT_GE(CachedBytes(fd_.get(), 0, 0).value_or(kFileBytes), kFileBytes);
  ASSERT_EQ(::fdatasync(fd_.get()), 0);
  ASSERT_EQ(::posix_fadvise(fd_.get(), 0, 0, POSIX_FADV_DONTNEED), 0);
  if (CachedBytes(fd_.get(), 0, 0) != 0u) {
    GTEST_SKIP() << "the kernel does not drop the pages of this file, or does not tell of it";
  }
  EXPECT_TRUE(Read(1, kReadBytes));
  EXPECT_EQ(CachedBytes(fd_.get(), 0, 0), 0u);
}

TEST_F(DirectReaderTest, MoreThreadsThanBuffers) {
  std::atomic<int> read{0};
  std::vector<std::jthread> readers;
  for (uint64_t thread = 0; thread < 16; ++thread) {
    readers.emplace_back([this, &read, thread] {
      for (uint64_t number = 0; number < 50; ++number) {
        read += Read((thread * 50 + number) * 1001, kReadBytes) ? 1 : 0;
      }
    });
  }
  readers.clear();
  EXPECT_GT(read, 0);
}

}  // namespace
}  // namespace kvfs::env::posix
