// SftpSession: one run of a program that speaks SFTP, usually `ssh -s`. Any number of requests may
// be open at once. One thread uses it, and the program ends with that thread or the object.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "kvcore/env/posix/unique_fd.h"
#include "tools/vault/blocking_store.h"
#include "tools/vault/sftp_packet.h"

namespace kvfs::tools {

class SftpSession {
 public:
  static constexpr uint32_t kMaxPacketBytes = 1U << 20;

  // Borrows the gate. Fails with what the program has complained of: with kInvalidArgument if the
  // login or the host's key is refused, else with kUnavailable.
  static Result<std::unique_ptr<SftpSession>> Start(std::vector<std::string> command,
                                                    const TransferGate* gate);
  SftpSession(const SftpSession&) = delete;
  SftpSession& operator=(const SftpSession&) = delete;
  ~SftpSession();

  bool can_sync() const { return can_sync_; }
  // Queues a request, and returns its id. Replies wait in memory, so a longer one is an error.
  uint32_t Send(sftp::Type type, ByteView arguments, uint32_t max_reply_bytes = kMaxPacketBytes);
  // Waits for a reply. After a failure the session is of no use.
  Result<sftp::Reply> Await(uint32_t id);
  // Drops the replies to all open requests, also those that are yet to come.
  void ForgetOpen();
  // Sends what the connection takes without waiting.
  Status Flush();

 private:
  explicit SftpSession(const TransferGate* gate) : gate_(gate) {}

  // Returns whether the server has taken or sent anything.
  Result<bool> Exchange();
  Status TakePackets();
  void ReadComplaint();
  Status Ended();

  const TransferGate* const gate_;
  pid_t pid_ = -1;
  env::posix::UniqueFd socket_;
  env::posix::UniqueFd errors_;
  std::string complaint_;
  Bytes output_;
  Bytes input_;
  uint32_t last_id_ = 0;
  bool can_sync_ = false;
  std::map<uint32_t, uint32_t> open_;  // the limit of each reply, by id
  std::map<uint32_t, sftp::Reply> replies_;
};

}  // namespace kvfs::tools
