#include "fs/fuse/notify/raw_notifications.h"

#include <linux/fuse.h>
#include <sys/uio.h>

#include <array>
#include <cerrno>

namespace kvfs::fs {
namespace {

template <typename Body>
Errno Notify(int device, int32_t code, Body body, const char* data, size_t size) {
  fuse_out_header header{.len = static_cast<uint32_t>(sizeof(header) + sizeof(body) + size),
                         .error = code,
                         .unique = 0};
  const std::array<iovec, 3> message{
      {{&header, sizeof(header)}, {&body, sizeof(body)}, {const_cast<char*>(data), size}}};
  return writev(device, message.data(), message.size()) < 0 ? errno : 0;
}

}  // namespace

Errno ExpireEntry(int device, Ino directory, const Bytes& name) {
  constexpr uint32_t kExpireOnly = 1;  // FUSE_EXPIRE_ONLY; older headers call its field padding
  const fuse_notify_inval_entry_out entry{directory, static_cast<uint32_t>(name.size()),
                                          kExpireOnly};
  return Notify(device, FUSE_NOTIFY_INVAL_ENTRY, entry, name.c_str(), name.size() + 1);
}

Errno PruneInodes(int device, std::span<const Ino> inodes) {
  constexpr int32_t kPrune = 9;  // FUSE_NOTIFY_PRUNE, which older headers lack
  struct Count {
    uint32_t count = 0;
    std::array<uint32_t, 3> unused{};
  };
  return Notify(device, kPrune, Count{.count = static_cast<uint32_t>(inodes.size())},
                reinterpret_cast<const char*>(inodes.data()), inodes.size_bytes());
}

Errno StoreByte(int device, Ino ino, uint64_t offset, const char* byte) {
  const fuse_notify_store_out range{.nodeid = ino, .offset = offset, .size = 1, .padding = 0};
  return Notify(device, FUSE_NOTIFY_STORE, range, byte, 1);
}

}  // namespace kvfs::fs
