#include "kvcore/env/posix/direct_reader.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cassert>
#include <string>

#include "kvcore/env/posix/held_directory.h"
#include "kvcore/env/posix/posix_memory.h"
#include "kvcore/env/posix/unique_fd.h"

namespace kvfs::env::posix {
namespace {

bool ReadThrough(char* buffer, int fd, uint64_t offset, size_t size, char* out) {
  constexpr size_t kAlignment = DirectReader::kAlignment;
  // Anew each time: that is little beside the disk, and an open file stays one descriptor. Not by
  // its name, which may be gone.
  const std::string path = "/proc/self/fd/" + std::to_string(fd);
  const UniqueFd direct(
      ::open(HeldDirectory::Follow(path).c_str(), O_RDONLY | O_DIRECT | O_CLOEXEC));
  const size_t before = offset % kAlignment;
  const size_t aligned_size = (before + size + kAlignment - 1) / kAlignment * kAlignment;
  if (!direct.valid() ||
      ::pread(direct.get(), buffer, aligned_size, static_cast<off_t>(offset - before)) <
          static_cast<ssize_t>(before + size)) {
    return false;
  }
  std::copy_n(buffer + before, size, out);
  return true;
}

}  // namespace

bool DirectReader::Read(int fd, uint64_t offset, size_t size, char* out) {
  assert(size <= kMaxBytes);
  std::call_once(allocated_, [this] {
    page_ = std::make_unique_for_overwrite<HugePage>();
    PosixMemory().ExpectLongUse(page_->buffers[0], sizeof(HugePage));
  });
  for (size_t number = 0; number < kBuffers; ++number) {
    if (const std::unique_lock lock(in_use_[number], std::try_to_lock); lock.owns_lock()) {
      return ReadThrough(page_->buffers[number], fd, offset, size, out);
    }
  }
  return false;
}

}  // namespace kvfs::env::posix
