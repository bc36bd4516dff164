#include "tools/kvfsd/ssh_forwarder.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/prctl.h>
#include <sys/wait.h>

#include <algorithm>
#include <csignal>
#include <filesystem>
#include <regex>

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
    dup2(open("/dev/null", O_RDONLY), STDIN_FILENO);
    dup2(output, STDOUT_FILENO);
    dup2(output, STDERR_FILENO);
    closefrom(STDERR_FILENO + 1);
    execvp(argv[0], argv.data());
    _exit(1);
  }
  return pid;
}

// One run of ssh, which ends with the object.
class SshProcess {
 public:
  // Waiting ends when `stop` is readable.
  SshProcess(std::vector<std::string> words, int stop) : stop_(stop) {
    words.insert(words.begin(), "ssh");
    if (std::array<int, 2> ends{}; pipe2(ends.data(), O_CLOEXEC) == 0) {
      output_ = UniqueFd(ends[0]);
      pid_ = StartChild(std::move(words), UniqueFd(ends[1]).get());
    }
  }
  SshProcess(const SshProcess&) = delete;
  SshProcess& operator=(const SshProcess&) = delete;
  ~SshProcess() {
    if (pid_ > 0) {
      kill(pid_, SIGKILL);
      waitpid(pid_, nullptr, 0);
    }
  }

  // Returns false if the output ends without `mark`.
  bool AwaitMark(std::string_view mark) {
    while (!said_.contains(mark)) {
      if (!ReadMore()) {
        return false;
      }
    }
    said_.erase(0, said_.find(mark) + mark.size());
    return true;
  }

  // Waits for the end. Returns whether ssh has succeeded.
  bool AwaitSuccess() {
    while (ReadMore()) {
    }
    int status = -1;
    if (has_ended_ && waitpid(std::exchange(pid_, -1), &status, 0) < 0) {
      return false;
    }
    return status == 0;
  }

  std::string Complaint() const {
    const std::string said(Trim(said_));
    return said.empty() ? "ssh has ended; is it installed?" : said.substr(said.rfind('\n') + 1);
  }

 private:
  bool ReadMore() {
    constexpr size_t kKeptBytes = 1024;
    std::array sources{pollfd{.fd = output_.get(), .events = POLLIN, .revents = 0},
                       pollfd{.fd = stop_, .events = POLLIN, .revents = 0}};
    if (pid_ < 0 || poll(sources.data(), sources.size(), -1) < 0 || sources[1].revents != 0) {
      return false;
    }
    std::array<char, kKeptBytes> buffer{};
    const ssize_t size = read(output_.get(), buffer.data(), buffer.size());
    has_ended_ = size <= 0;
    said_.erase(0, said_.size() - std::min(said_.size(), kKeptBytes));
    said_.append(buffer.data(), std::max<ssize_t>(size, 0));
    return !has_ended_;
  }

  const int stop_;
  UniqueFd output_;
  pid_t pid_ = -1;
  bool has_ended_ = false;
  std::string said_;  // the end of the output
};

// Returns the words of an ssh that only talks to the one behind the socket `control`.
std::vector<std::string> ControlWords(const std::string& control, std::vector<std::string> words) {
  // Without the socket, ssh would connect by itself.
  words.insert(words.end(), {"-Fnone", "-oProxyCommand=false", "-S" + control, "tunnel"});
  return words;
}

}  // namespace

Result<std::string> ParseTunnel(std::string_view text) {
  const std::string destination(Trim(text));
  if (EqualsIgnoringCase(destination, "off")) {
    return std::string();
  }
  // ssh passes the name to the shell of a ProxyCommand.
  const bool is_plain = std::ranges::none_of(destination, [](unsigned char c) {
    return c <= ' ' ||
           std::string_view("'`\"$;&<>|(){}").find(static_cast<char>(c)) != std::string::npos;
  });
  if (destination.empty() || destination.starts_with('-') || !is_plain) {
    return Status::InvalidArgument("'" + destination +
                                   "' is no SSH server; write USER@HOST, USER@HOST:PORT, a host "
                                   "of your ssh_config, or off");
  }
  return destination;
}

std::vector<std::string> SshDestination(const std::string& destination) {
  static const std::regex kWithPort(R"((.*@)?(?:\[(.*)\]|([^:@]*))(?::(\d+))?)");
  std::smatch parts;
  if (destination.starts_with("ssh://") || !std::regex_match(destination, parts, kWithPort)) {
    return {destination};
  }
  const std::string login = parts.str(1) + parts.str(2) + parts.str(3);
  return parts[4].matched ? std::vector{"-p" + parts.str(4), login} : std::vector{login};
}

std::vector<std::string> TunnelEndpoints(const transport::PublicKey& key) {
  std::vector<std::string> endpoints;
  for (size_t slot = 0; slot < kTunnelSlots; ++slot) {
    endpoints.push_back(std::string(transport::kTunnelHost) + ":" + SlotPort(key, slot));
  }
  return endpoints;
}

std::vector<std::string> ServerEndpoints(const transport::PublicKey& key) {
  std::vector<std::string> endpoints;
  for (size_t slot = 0; slot < kTunnelSlots; ++slot) {
    endpoints.push_back("127.0.0.1:" + SlotPort(key, slot));
  }
  return endpoints;
}

std::vector<std::string> DialOptions(const transport::PublicKey& key) {
  const std::vector<std::string> near_ends = TunnelEndpoints(key);
  const std::vector<std::string> far_ends = ServerEndpoints(key);
  std::vector<std::string> options;
  for (size_t slot = 0; slot < kTunnelSlots; ++slot) {
    options.push_back("-L" + near_ends[slot] + ":" + far_ends[slot]);
  }
  return options;
}

std::vector<std::string> ListenOptions(const transport::PublicKey& key, size_t attempt,
                                       const std::string& local_address) {
  return {"-R" + ServerEndpoints(key)[attempt % kTunnelSlots] + ":" + local_address};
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
  if (is_up_) {
    return Status::Ok();
  }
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

// Only ClearAllForwardings leaves out the forwardings of the user's ssh_config, and it also clears
// those of the command line. So ours are added after the login.
std::string SshForwarder::RunSsh(size_t attempt) {
  std::string directory = "/tmp/kvfs-ssh-XXXXXX";  // the path of a socket has to be short
  if (mkdtemp(directory.data()) == nullptr) {
    return "cannot create a directory in /tmp";
  }
  const std::string control = directory + "/control";
  std::vector<std::string> words{"-NT",
                                 "-oBatchMode=yes",
                                 "-oClearAllForwardings=yes",
                                 "-oControlMaster=yes",
                                 "-oControlPersist=no",
                                 "-oControlPath=" + control,
                                 "-oLogLevel=ERROR",
                                 "-oConnectTimeout=15",
                                 "-oServerAliveInterval=60",
                                 "-oServerAliveCountMax=2",
                                 "-oPermitLocalCommand=yes",
                                 "-oLocalCommand=echo " + std::string(kLoginMark)};
  std::ranges::move(SshDestination(destination_), std::back_inserter(words));
  SshProcess ssh(std::move(words), stop_.get());
  const std::string complaint =
      ssh.AwaitMark(kLoginMark) ? Forward(control, options_(attempt)) : ssh.Complaint();
  std::error_code error;
  std::filesystem::remove_all(directory, error);
  if (!complaint.empty()) {
    return complaint;
  }
  ssh.AwaitSuccess();
  return ssh.Complaint();
}

std::string SshForwarder::Forward(const std::string& control,
                                  const std::vector<std::string>& options) {
  const bool listens = options.front().starts_with("-R");
  std::vector<std::string> words = options;
  words.emplace_back("-Oforward");
  // Another program may have one of the near ends, which leaves the other ones.
  if (SshProcess request(ControlWords(control, words), stop_.get());
      !request.AwaitSuccess() && listens) {
    return "the server refuses the remote forwarding: " + request.Complaint();
  }
  Status direction;
  if (listens) {  // the node dials itself, as it will dial the others
    const std::string& forwarding = options.front();
    const std::string port =
        forwarding.substr(2, forwarding.find(':', forwarding.find(':') + 1) - 2);
    if (!SshProcess(ControlWords(control, {"-W" + port}), stop_.get()).AwaitSuccess()) {
      direction = Status::Unavailable(destination_ +
                                      " refuses local forwardings, so this machine cannot dial the "
                                      "others through its SSH tunnel");
    }
  }
  on_up_();
  const std::lock_guard lock(mutex_);
  is_up_ = true;
  failures_ = 0;
  failure_ = direction;
  changed_.notify_all();
  return "";
}

}  // namespace kvfs::tools
