#include "tools/kvfsd/ssh_forwarder.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/prctl.h>
#include <sys/wait.h>

#include <algorithm>
#include <csignal>

#include "kvcore/base/coding.h"
#include "kvcore/base/hash.h"
#include "tools/common/os/text_input.h"

namespace kvfs::tools {
namespace {

using env::posix::UniqueFd;

// After a suspend, the server can hold the port of the dead connection for hours. The node then
// takes another of its ports.
constexpr size_t kTunnelSlots = 4;
constexpr std::string_view kLoginMark = "kvfs-logged-in";

std::string SlotPort(const transport::PublicKey& key, size_t slot) {
  constexpr uint32_t kFirstPort = 10'000;
  constexpr uint32_t kPorts = 22'000;  // below Linux's ephemeral ones
  const Sha256Digest hash = Sha256("kvfs tunnel" + std::to_string(slot) + Bytes(AsBytes(key)));
  return std::to_string(kFirstPort + DecodeFixed32(AsBytes(hash).data()) % kPorts);
}

// The child ends with the calling thread, so that a daemon that is killed leaves no tunnel.
pid_t StartChild(std::vector<std::string> words, int output) {
  std::vector<char*> argv;
  std::ranges::transform(words, std::back_inserter(argv), [](auto& word) { return word.data(); });
  argv.push_back(nullptr);
  const pid_t pid = fork();
  if (pid == 0) {
    sigset_t none;
    sigemptyset(&none);
    pthread_sigmask(SIG_SETMASK, &none, nullptr);
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    dup2(output, STDOUT_FILENO);
    dup2(output, STDERR_FILENO);
    closefrom(STDERR_FILENO + 1);
    execvp(argv[0], argv.data());
    _exit(1);
  }
  return pid;
}

}  // namespace

Result<std::string> ParseTunnel(std::string_view text) {
  const std::string destination(Trim(text));
  if (EqualsIgnoringCase(destination, "off")) {
    return std::string();
  }
  const bool is_plain = std::ranges::all_of(destination, [](unsigned char c) {
    return std::isalnum(c) != 0 ||
           std::string_view("@.-_:[]").find(static_cast<char>(c)) != std::string::npos;
  });
  if (destination.empty() || destination.starts_with('-') || !is_plain) {
    return Status::InvalidArgument("'" + destination +
                                   "' is no SSH server; write USER@HOST, USER@HOST:PORT, a host "
                                   "of your ssh_config, or off");
  }
  return destination;
}

std::vector<std::string> TunnelEndpoints(const transport::PublicKey& key) {
  std::vector<std::string> endpoints;
  for (size_t slot = 0; slot < kTunnelSlots; ++slot) {
    endpoints.push_back(std::string(transport::kTunnelHost) + ":" + SlotPort(key, slot));
  }
  return endpoints;
}

std::vector<std::string> DialOptions(const transport::PublicKey& key) {
  std::vector<std::string> options;
  for (const std::string& endpoint : TunnelEndpoints(key)) {
    options.push_back("-L" + endpoint + ":127.0.0.1" + endpoint.substr(endpoint.rfind(':')));
  }
  return options;
}

std::vector<std::string> ListenOptions(const transport::PublicKey& key, size_t attempt,
                                       const std::string& local_address) {
  return {"-oExitOnForwardFailure=yes",
          "-R127.0.0.1:" + SlotPort(key, attempt % kTunnelSlots) + ":" + local_address};
}

SshForwarder::SshForwarder(std::string destination,
                           std::function<std::vector<std::string>(size_t)> options,
                           std::function<void()> on_up)
    : destination_(std::move(destination)),
      options_(std::move(options)),
      on_up_(std::move(on_up)),
      stop_(eventfd(0, EFD_CLOEXEC)) {}

SshForwarder::~SshForwarder() {
  eventfd_write(stop_.get(), 1);
  thread_.join();
}

Status SshForwarder::AwaitUp() {
  std::unique_lock lock(mutex_);
  const bool has_ended = changed_.wait_for(lock, std::chrono::seconds(25),
                                           [this] { return is_up_ || !failure_.ok(); });
  return has_ended ? failure_ : Status::Unavailable(destination_ + " does not answer");
}

Status SshForwarder::failure() const {
  const std::lock_guard lock(mutex_);
  return failure_;
}

bool SshForwarder::IsStopped(std::chrono::milliseconds wait) const {
  pollfd stop{.fd = stop_.get(), .events = POLLIN, .revents = 0};
  return poll(&stop, 1, static_cast<int>(wait.count())) > 0;
}

void SshForwarder::Run() {
  constexpr size_t kMaxDoublings = 6;  // about a minute
  std::chrono::milliseconds pause{0};
  for (size_t attempt = 0; !IsStopped(pause); ++attempt) {
    const std::string complaint = RunSsh(attempt);
    const std::lock_guard lock(mutex_);
    is_up_ = false;
    pause = {};
    if (++failures_ >= kTunnelSlots) {
      pause = std::chrono::seconds(1U << std::min(failures_ - kTunnelSlots, kMaxDoublings));
      failure_ = Status::Unavailable("the tunnel through " + destination_ + " fails: " + complaint);
      changed_.notify_all();
    }
  }
}

std::string SshForwarder::RunSsh(size_t attempt) {
  std::vector<std::string> words{"ssh",
                                 "-nNT",
                                 "-oBatchMode=yes",
                                 "-oControlPath=none",
                                 "-oLogLevel=ERROR",
                                 "-oConnectTimeout=15",
                                 "-oServerAliveInterval=60",
                                 "-oServerAliveCountMax=2",
                                 "-oPermitLocalCommand=yes",
                                 "-oLocalCommand=echo " + std::string(kLoginMark)};
  std::ranges::move(options_(attempt), std::back_inserter(words));
  words.push_back("ssh://" + destination_);
  std::array<int, 2> ends{-1, -1};
  const bool has_pipe = pipe2(ends.data(), O_CLOEXEC) == 0;
  const UniqueFd output(ends[0]);
  const pid_t pid = has_pipe ? StartChild(std::move(words), UniqueFd(ends[1]).get()) : -1;
  if (pid < 0) {
    return "cannot start a process";
  }
  const std::string said(Trim(Follow(output.get())));
  kill(pid, SIGKILL);
  waitpid(pid, nullptr, 0);
  return said.empty() ? "ssh has ended; is it installed?" : said.substr(said.rfind('\n') + 1);
}

// Returns the end of ssh's output, when that has ended or the forwarder stops.
std::string SshForwarder::Follow(int output) {
  constexpr int kRefusalMillis = 1'000;  // the server refuses a port only after the login
  constexpr size_t kKeptBytes = 1024;
  std::string said;
  for (int wait = -1;;) {
    std::array sources{pollfd{.fd = output, .events = POLLIN, .revents = 0},
                       pollfd{.fd = stop_.get(), .events = POLLIN, .revents = 0}};
    if (poll(sources.data(), sources.size(), wait) == 0) {
      wait = -1;
      on_up_();
      const std::lock_guard lock(mutex_);
      is_up_ = true;
      failures_ = 0;
      failure_ = Status::Ok();
      changed_.notify_all();
      continue;
    }
    std::array<char, kKeptBytes> buffer{};
    const ssize_t size = sources[1].revents == 0 ? read(output, buffer.data(), buffer.size()) : 0;
    if (size <= 0) {
      return said;
    }
    said.erase(0, said.size() - std::min(said.size(), kKeptBytes));
    said.append(buffer.data(), static_cast<size_t>(size));
    if (const size_t mark = said.find(kLoginMark); mark != std::string::npos) {
      said.erase(0, mark + kLoginMark.size());
      wait = kRefusalMillis;
    }
  }
}

}  // namespace kvfs::tools
