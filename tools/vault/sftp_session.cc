#include "tools/vault/sftp_session.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <iterator>
#include <utility>

#include "kvcore/base/coding.h"
#include "tools/common/os/paths.h"
#include "tools/common/os/text_input.h"

namespace kvfs::tools {
namespace {

constexpr uint32_t kSftpVersion = 3;

// Unlike an outage, these do not pass. ssh has one exit code for all failures, and does not
// translate its messages.
bool IsRefusalBySsh(std::string_view said) {
  constexpr std::array kRefusals{"Permission denied", "Host key verification failed",
                                 "Too many authentication failures", "subsystem request failed",
                                 "Unable to negotiate"};
  return std::ranges::any_of(kRefusals, [said](const char* text) { return said.contains(text); });
}

pid_t StartSftpProgram(std::vector<std::string> words, int socket, int errors) {
  std::vector<char*> argv;
  std::ranges::transform(words, std::back_inserter(argv), [](auto& word) { return word.data(); });
  argv.push_back(nullptr);
  const pid_t pid = fork();
  if (pid == 0) {
    sigset_t none;
    sigemptyset(&none);
    pthread_sigmask(SIG_SETMASK, &none, nullptr);
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    dup2(socket, STDIN_FILENO);
    dup2(socket, STDOUT_FILENO);
    dup2(errors, STDERR_FILENO);
    closefrom(STDERR_FILENO + 1);
    execvp(argv[0], argv.data());
    _exit(1);
  }
  return pid;
}

}  // namespace

Result<std::unique_ptr<SftpSession>> SftpSession::Start(std::vector<std::string> command,
                                                        const TransferGate* gate) {
  using env::posix::UniqueFd;
  std::unique_ptr<SftpSession> session(new SftpSession(gate));
  {
    std::array<int, 2> ends{};
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends.data()) != 0) {
      return ErrnoStatus("cannot start ssh", errno);
    }
    session->socket_ = UniqueFd(ends[0]);
    const UniqueFd far_socket(ends[1]);
    if (pipe2(ends.data(), O_CLOEXEC | O_NONBLOCK) != 0) {
      return ErrnoStatus("cannot start ssh", errno);
    }
    session->errors_ = UniqueFd(ends[0]);
    session->pid_ = StartSftpProgram(std::move(command), far_socket.get(), UniqueFd(ends[1]).get());
  }
  session->last_id_ = kSftpVersion - 1;  // the version stands in the place of the id
  KVFS_ASSIGN_OR_RETURN(const sftp::Reply hello,
                        session->Await(session->Send(sftp::Type::kInit, {})));
  session->can_sync_ = hello.text.contains("fsync@openssh.com");
  return session;
}

SftpSession::~SftpSession() {
  if (pid_ > 0) {
    kill(pid_, SIGKILL);
    waitpid(pid_, nullptr, 0);
  }
}

uint32_t SftpSession::Send(sftp::Type type, ByteView arguments, uint32_t max_reply_bytes) {
  PutBigEndian32(&output_, static_cast<uint32_t>(1 + sizeof(last_id_) + arguments.size()));
  output_ += static_cast<char>(type);
  PutBigEndian32(&output_, ++last_id_);
  output_ += arguments;
  open_[last_id_] = max_reply_bytes;
  return last_id_;
}

void SftpSession::ForgetOpen() {
  open_.clear();
  replies_.clear();
}

void SftpSession::ReadComplaint() {
  std::array<char, 1024> buffer{};
  const ssize_t size = read(errors_.get(), buffer.data(), buffer.size());
  if (size == 0) {
    errors_ = env::posix::UniqueFd();
  }
  complaint_.erase(0, complaint_.size() - std::min(complaint_.size(), buffer.size()));
  complaint_.append(buffer.data(), std::max<ssize_t>(size, 0));
}

Status SftpSession::Ended() {
  // ssh may close the connection before it says why.
  pollfd errors{.fd = errors_.get(), .events = POLLIN, .revents = 0};
  for (int i = 0; i < 8 && errors_.valid() && poll(&errors, 1, 200) > 0; ++i) {
    ReadComplaint();
  }
  const std::string said(Trim(complaint_));
  if (said.empty()) {
    return Status::Unavailable(
        "the connection has ended (check the network, ssh, and that the server offers SFTP)");
  }
  const std::string last_line = said.substr(said.rfind('\n') + 1);
  return IsRefusalBySsh(said) ? Status::InvalidArgument(last_line) : Status::Unavailable(last_line);
}

Status SftpSession::TakePackets() {
  const Status malformed = Status::IoError(
      "the server does not speak SFTP; perhaps its shell prints something at the login");
  ByteView rest = input_;
  while (true) {
    ByteView body = rest;
    uint32_t size = 0;
    if (!GetBigEndian32(&body, &size) || (size <= kMaxPacketBytes && size > body.size())) {
      break;
    }
    std::optional<sftp::Reply> reply =
        size <= kMaxPacketBytes ? sftp::ParseReply(body.substr(0, size)) : std::nullopt;
    if (!reply.has_value()) {
      return malformed;
    }
    if (const auto request = open_.extract(reply->id)) {
      if (size > request.mapped()) {
        return Status::IoError("the server sends more than it was asked for");
      }
      replies_[request.key()] = std::move(*reply);
    }
    rest = body.substr(size);
  }
  input_.erase(0, input_.size() - rest.size());
  return Status::Ok();
}

Status SftpSession::Flush() {
  const ssize_t sent =
      send(socket_.get(), output_.data(), output_.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
  if (sent < 0 && errno != EAGAIN && errno != EINTR) {
    return Ended();
  }
  output_.erase(0, std::max<ssize_t>(sent, 0));
  return Status::Ok();
}

Result<bool> SftpSession::Exchange() {
  constexpr int kLookMillis = 200;
  constexpr size_t kReceiveBytes = 64U << 10;
  const auto events = static_cast<int16_t>(output_.empty() ? POLLIN : POLLIN | POLLOUT);
  std::array sources{pollfd{.fd = socket_.get(), .events = events, .revents = 0},
                     pollfd{.fd = errors_.get(), .events = POLLIN, .revents = 0}};
  if (poll(sources.data(), sources.size(), kLookMillis) <= 0) {
    if (pid_ > 0 &&
        waitpid(pid_, nullptr, WNOHANG) == pid_) {  // a child of it still holds the connection
      pid_ = -1;
      return Ended();
    }
    return false;
  }
  if (sources[1].revents != 0) {
    ReadComplaint();
  }
  const size_t unsent = output_.size();
  const size_t unanswered = open_.size();
  if ((sources[0].revents & POLLOUT) != 0) {
    KVFS_RETURN_IF_ERROR(Flush());
  }
  if ((sources[0].revents & ~POLLOUT) != 0) {
    const size_t before = input_.size();
    input_.resize(before + kReceiveBytes);
    const ssize_t got = recv(socket_.get(), &input_[before], kReceiveBytes, MSG_DONTWAIT);
    if (got == 0 || (got < 0 && errno != EAGAIN && errno != EINTR)) {
      return Ended();
    }
    input_.resize(before + std::max<ssize_t>(got, 0));
    KVFS_RETURN_IF_ERROR(TakePackets());
  }
  return output_.size() < unsent || open_.size() < unanswered;
}

Result<sftp::Reply> SftpSession::Await(uint32_t id) {
  using std::chrono::steady_clock;
  constexpr std::chrono::seconds kStall{120};  // a slow disk syncs a pack meanwhile
  for (auto deadline = steady_clock::now() + kStall; !replies_.contains(id);) {
    KVFS_RETURN_IF_ERROR((*gate_)(0));
    KVFS_ASSIGN_OR_RETURN(const bool has_moved, Exchange());
    if (has_moved) {
      deadline = steady_clock::now() + kStall;
    } else if (steady_clock::now() > deadline) {
      return Status(Code::kOutcomeUnknown, "the server has stopped answering");
    }
  }
  return std::move(replies_.extract(id).mapped());
}

}  // namespace kvfs::tools
