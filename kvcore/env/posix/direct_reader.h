// DirectReader: reads ranges of files from the disk, past the page cache (O_DIRECT). Its buffers
// lie in one huge page, so that each read is one piece of memory to the device. It takes these 2
// MiB with the first read.
//
// Shared by a PosixFileSystem and the files it has opened. Thread-safe.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <mutex>

namespace kvfs::env::posix {

class DirectReader {
 public:
  static constexpr size_t kAlignment = 4096;
  static constexpr size_t kBufferBytes = 256u << 10;
  static constexpr size_t kMaxBytes = kBufferBytes - 2 * kAlignment;

  // `size` bytes (up to kMaxBytes) at any offset of the file that `fd` has open. False: not in this
  // way, for whatever reason (all buffers in use, no O_DIRECT there, the end of the file, an
  // error); a plain read will tell.
  [[nodiscard]] bool Read(int fd, uint64_t offset, size_t size, char* out);

 private:
  static constexpr size_t kBuffers = 8;
  struct alignas(kBuffers* kBufferBytes) HugePage {
    char buffers[kBuffers][kBufferBytes];
  };

  std::once_flag allocated_;
  std::unique_ptr<HugePage> page_;
  std::array<std::mutex, kBuffers> in_use_;  // each guards one buffer
};

}  // namespace kvfs::env::posix
