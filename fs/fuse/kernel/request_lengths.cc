#include "fs/fuse/kernel/request_lengths.h"

#include <linux/fuse.h>

namespace kvfs::fs {
namespace {

// From here on bytes take longer than waking a thread does.
constexpr uint32_t kManyBytes = 64u << 10;
// After so many requests of one caller in a row nobody else is taken to be there.
constexpr uint64_t kAloneAfter = 64;

}  // namespace

bool RequestLengths::HasCompany() const { return in_a_row_ <= kAloneAfter; }

bool RequestLengths::IsLong(ByteView request) {
  struct {
    fuse_in_header header;
    fuse_read_in read;
  } in{};
  request.copy(reinterpret_cast<char*>(&in), sizeof(in));
  const bool is_of_the_kernel = in.header.pid == 0;
  if (!is_of_the_kernel && caller_.exchange(in.header.pid) != in.header.pid) {
    in_a_row_ = 0;
  }
  ++in_a_row_;
  // Who is alone and waits for the answer holds up nobody, however long it takes.
  const bool has_company = HasCompany();
  switch (in.header.opcode) {
    case FUSE_READ:  // large ones are read-ahead, of which the kernel sends several at once
      return has_company || in.read.size >= kManyBytes;
    case FUSE_WRITE:
      return request.size() >= kManyBytes;
    case FUSE_FSYNC:
    case FUSE_FSYNCDIR:
    case FUSE_READDIR:
    case FUSE_READDIRPLUS:
    case FUSE_FALLOCATE:
    case FUSE_COPY_FILE_RANGE:
      return has_company;
    default:
      return false;
  }
}

}  // namespace kvfs::fs
