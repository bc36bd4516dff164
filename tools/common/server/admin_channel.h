// The Unix socket between kvfs-admin and a daemon, in the data directory: frames of a
// 32-bit little-endian length and that many bytes (doc/formats/wire.md).
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

#include "kvcore/base/bytes.h"
#include "kvcore/base/status.h"

namespace kvfs::tools {

// Owns a descriptor.
class Socket {
 public:
  Socket() = default;
  explicit Socket(int fd) : fd_(fd) {}
  Socket(Socket&& other) noexcept;
  Socket& operator=(Socket&& other) noexcept;
  ~Socket();

  int fd() const { return fd_; }
  bool valid() const { return fd_ >= 0; }

 private:
  int fd_ = -1;
};

// The socket's path is not bound by the 108 bytes of sockaddr_un: it is reached through the
// directory's descriptor.
Result<Socket> ListenInDirectory(const std::string& directory);
// kNotFound if nobody listens there.
Result<Socket> ConnectInDirectory(const std::string& directory);
void RemoveSocket(const std::string& directory);

Status SendFrame(int fd, ByteView bytes);
// kNotFound if the peer closed before a frame began; kInvalidArgument above `limit` bytes.
Result<Bytes> ReceiveFrame(int fd, size_t limit);

// What an AdminFrame adds to its body, at most.
inline constexpr size_t kAdminFrameOverhead = 16;

// Puts an encoded request or response into an AdminFrame of this program's protocol version.
Bytes WrapAdminMessage(Bytes body);
struct AdminMessage {
  uint32_t protocol = 0;  // of the sender; 0 if it names none
  Bytes body;
};
// Takes any bytes.
AdminMessage UnwrapAdminMessage(const Bytes& frame);
// Returns the daemon's answer to a command of another protocol version.
Bytes RefuseAdminMessage();

}  // namespace kvfs::tools
