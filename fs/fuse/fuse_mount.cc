#include "fs/fuse/fuse_mount.h"

#include <linux/fuse.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <sys/eventfd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cassert>
#include <cerrno>
#include <chrono>
#include <cstdlib>
#include <cstring>
#include <utility>

#include "fs/fuse/caller/apparmor.h"
#include "fs/fuse/kernel/init_reply.h"
#include "fs/fuse/kernel/kill_flags.h"
#include "fs/fuse/kernel/libfuse.h"
#include "fs/fuse/kernel/own_call.h"
#include "fs/fuse/kernel/steady_clock.h"
#include "fs/fuse/requests/dispatch.h"
#include "fs/fuse/requests/fuse_server.h"
#include "fs/fuse/requests/interrupt_monitor.h"
#include "kvcore/env/request_scope.h"

namespace kvfs::fs {
namespace {

using std::chrono::milliseconds;

#if FUSE_VERSION >= FUSE_MAKE_VERSION(3, 17)
bool HookInitReply(fuse_session*) { return true; }  // libfuse sends all flags itself
#else
ssize_t WriteReply(int fd, iovec* message, int count, void* userdata) {
  auto* server = static_cast<FuseServer*>(userdata);
  if (server->awaiting_init().load(std::memory_order_relaxed)) {
    if (auto amended = AmendInitReply(message, count, server->init_flags().load())) {
      server->awaiting_init().store(false, std::memory_order_relaxed);
      return write(fd, amended->data(), amended->size());
    }
  }
  return writev(fd, message, count);
}

ssize_t ReadRequest(int fd, void* buffer, size_t size, void*) { return read(fd, buffer, size); }

bool HookInitReply(fuse_session* session) {
  const fuse_custom_io io{.writev = WriteReply, .read = ReadRequest};
  return fuse_session_custom_io(session, &io, fuse_session_fd(session)) == 0;
}
#endif

// A comma would end the option, a backslash is the escape.
std::string Escaped(const std::string& value) {
  std::string out;
  for (char c : value) {
    if (c == ',' || c == '\\') {
      out.push_back('\\');
    }
    out.push_back(c);
  }
  return out;
}

std::string JoinedOptions(const FuseOptions& options) {
  std::string joined = "subtype=kvfs,fsname=" + Escaped(options.source);
  for (const std::string& option : options.mount_options) {
    joined += "," + option;
  }
  return joined;
}

fuse_lowlevel_ops Operations(const FuseOptions& options) {
  fuse_lowlevel_ops ops{};
  AddSessionOps(&ops);
  AddNameOps(&ops);
  AddAttrOps(&ops);
  AddFileOps(&ops);
  AddLockOps(&ops);
  AddDirectoryOps(&ops);
  if (options.raises_events) {
    AddEchoOps(&ops);
  }
  return ops;
}

}  // namespace

Result<std::unique_ptr<FuseMount>> FuseMount::Create(const FuseOptions& options, Vfs* vfs,
                                                     const std::string& mountpoint,
                                                     std::unique_ptr<KernelMount> kernel_mount) {
  assert(options.threads >= 1 && options.threads <= 256);
  auto server = std::make_unique<FuseServer>(options, vfs);
  const fuse_lowlevel_ops ops = Operations(options);

  std::string name = "kvfs";
  std::string flag = "-o";
  std::string joined = JoinedOptions(options);
  char* argv[] = {name.data(), flag.data(), joined.data(), nullptr};
  fuse_args args = FUSE_ARGS_INIT(3, argv);
  fuse_session* session = fuse_session_new(&args, &ops, sizeof(ops), server.get());
  fuse_opt_free_args(&args);
  if (session == nullptr) {
    return Status::InvalidArgument("libfuse rejects the options '" + joined + "'");
  }
  server->SetSession(session);
  // libfuse takes a connection that is made already by this name.
  const std::string place =
      kernel_mount ? "/dev/fd/" + std::to_string(kernel_mount->TakeDevice()) : mountpoint;
  errno = 0;
  if (fuse_session_mount(session, place.c_str()) != 0) {
    const int error = errno;
    fuse_session_destroy(session);
    return Status::IoError(
        "cannot mount at " + mountpoint +
        (error != 0 ? std::string(": ") + std::strerror(error) : "") +
        (access("/dev/fuse", F_OK) == 0 ? "" : "; this machine has no /dev/fuse (modprobe fuse)") +
        AppArmorAdvice(mountpoint));
  }
  const int ended_fd = eventfd(0, EFD_CLOEXEC);
  if (ended_fd < 0 || !HookInitReply(session)) {
    if (kernel_mount == nullptr) {
      fuse_session_unmount(session);
    }
    fuse_session_destroy(session);
    return Status::IoError("cannot set up the connection to the kernel");
  }
  return std::unique_ptr<FuseMount>(
      new FuseMount(std::move(server), session, ended_fd, mountpoint, std::move(kernel_mount)));
}

FuseMount::FuseMount(std::unique_ptr<FuseServer> server, fuse_session* session, int ended_fd,
                     std::string mountpoint, std::unique_ptr<KernelMount> kernel_mount)
    : server_(std::move(server)),
      session_(session),
      ended_fd_(ended_fd),
      mountpoint_(std::move(mountpoint)),
      kernel_mount_(std::move(kernel_mount)) {}

FuseMount::~FuseMount() {
  assert(threads_.empty());
  if (session_ != nullptr) {
    TakeAway();
  }
  close(ended_fd_);
}

Status FuseMount::Start() {
  // The other half of the processors is for the programs that ask.
  const uint32_t half_of_processors = std::thread::hardware_concurrency() / 2;
  const RequestLoopOptions loop{.turns = std::max(1u, half_of_processors),
                                .company_turns = half_of_processors,
                                .poll_micros = server_->options().poll_micros};
  KVFS_ASSIGN_OR_RETURN(loop_, RequestLoop::Create(loop, fuse_session_fd(session_), ended_fd_));
  notifier_ = std::make_unique<Notifier>(session_, server_->options(), mountpoint_,
                                         &server_->node_ids());
  server_->vfs().SetKernelCache(notifier_.get());
  if (server_->options().is_shared) {
    StartInterruptMonitor();
  }
  if (server_->options().raises_events) {
    echoes_ = std::make_unique<EchoCaller>(fuse_session_fd(session_), mountpoint_,
                                           server_->options().warn);
    server_->SetEchoes(echoes_.get());
  }
  const uint32_t count = server_->options().threads;
  for (uint32_t i = 0; i < count; ++i) {
    threads_.emplace_back([this] { Serve(); });
  }
  KVFS_RETURN_IF_ERROR(Appear());
  if (server_->options().is_shared) {
    notifier_->VerifyGrowFile();
  }
  if (echoes_ != nullptr) {
    StartEvents();
  }
  return Status::Ok();
}

void FuseMount::StartEvents() {
  const Errno probed = echoes_->Probe();
  if (probed.ok()) {
    server_->vfs().SetEchoSink(echoes_.get());
    return;
  }
  events_error_ = probed == Errno(ESRCH) ? "the mount does not recognise the daemon's own calls, "
                                           "as when they are in different pid namespaces"
                                         : std::string("the daemon cannot use its own mount: ") +
                                               std::strerror(probed.value());
  if (server_->options().warn) {
    server_->options().warn("file events are off: " + events_error_);
  }
}

void FuseMount::StartInterruptMonitor() {
  const auto reply = [this](uint64_t unique, int error) {
    fuse_out_header header{.len = sizeof(header), .error = -error, .unique = unique};
    const iovec message{.iov_base = &header, .iov_len = sizeof(header)};
    server_->operations().Replied(&message, 1, NowMicros());
    // Fails only when the connection has ended, which frees the caller too.
    [[maybe_unused]] const ssize_t written = writev(fuse_session_fd(session_), &message, 1);
  };
  const auto serve = [this](Bytes request) {
    const env::RequestScope scope(server_->operations().RequestOf(request.data(), request.size()));
    fuse_buf buffer{};
    buffer.mem = request.data();
    buffer.size = request.size();
    Dispatch(server_.get(), session_, buffer);
  };
  interrupts_ = std::make_unique<InterruptMonitor>(
      InterruptMonitor::Parts{.kernel = notifier_.get(), .reply = reply, .serve = serve});
  server_->SetInterrupts(interrupts_.get());
  interrupts_->Start();
}

Status FuseMount::Appear() {
  if (kernel_mount_ != nullptr) {
    KVFS_RETURN_IF_ERROR(kernel_mount_->AwaitAnswer());
    device_number_ = kernel_mount_->device_number();
    return kernel_mount_->Attach(mountpoint_);
  }
  struct stat attr {};
  const int error =
      CallOwnMount(-1, [&] { return stat(mountpoint_.c_str(), &attr) == 0 ? 0 : errno; });
  if (error != 0) {
    return Status::IoError(mountpoint_ + " does not answer: " + std::strerror(error));
  }
  device_number_ = attr.st_dev;
  return Status::Ok();
}

// Closes the connection first: what the kernel still has to say on unmounting is said to nobody,
// and must not be waited for.
void FuseMount::TakeAway() {
  pollfd connection{.fd = fuse_session_fd(session_), .events = 0, .revents = 0};
  const bool ended = poll(&connection, 1, 0) == 1 && (connection.revents & POLLERR) != 0;
  // Once it has ended, the place may be another mount's.
  const bool detach = kernel_mount_ != nullptr && !ended && kernel_mount_->IsSeen();
  if (kernel_mount_ == nullptr) {  // else libfuse 3.18 would unmount the path "/dev/fd/N"
    fuse_session_unmount(session_);
  }
  fuse_session_destroy(std::exchange(session_, nullptr));
  if (detach) {
    kernel_mount_->Detach();
  }
}

void FuseMount::Serve() {
  pthread_setname_np(pthread_self(), "fuse");
  sigset_t signals;
  sigfillset(&signals);  // signals are the main thread's
  pthread_sigmask(SIG_SETMASK, &signals, nullptr);

  fuse_buf buffer{};
  ByteView request;
  const auto read = [&] {
    using Found = RequestLoop::Found;
    const int size =
        fuse_session_exited(session_) ? 0 : fuse_session_receive_buf(session_, &buffer);
    if (size <= 0) {
      return size == -EAGAIN || size == -EINTR ? Found::kNothing : Found::kEnd;
    }
    request = {static_cast<const char*>(buffer.mem), static_cast<size_t>(size)};
    server_->node_ids().Translate({static_cast<char*>(buffer.mem), request.size()});
    server_->operations().Began(request.data(), request.size(), NowMicros());
    CarryKillFlags(static_cast<char*>(buffer.mem), request.size());
    return lengths_.IsLong(request) ? Found::kLong : Found::kBrief;
  };
  const auto serve = [&] {
    const env::RequestScope scope(server_->operations().RequestOf(request.data(), request.size()));
    if (interrupts_ == nullptr || interrupts_->Admit(request)) {
      Dispatch(server_.get(), session_, buffer);
    }
  };
  loop_->Run({.read = read,
              .serve = serve,
              .may_poll = [this] { return InFlightCount() == 0; },
              .has_company = [this] { return lengths_.HasCompany(); }});
  std::free(buffer.mem);
  EndServing();
}

CallerSteps& FuseMount::steps() const { return server_->steps(); }

void FuseMount::EndServing() {
  fuse_session_exit(session_);
  const uint64_t one = 1;
  [[maybe_unused]] ssize_t written = write(ended_fd_, &one, sizeof(one));
}

void FuseMount::EndThreads() {
  EndServing();
  for (std::thread& thread : threads_) {
    thread.join();
  }
  threads_.clear();
}

bool FuseMount::AwaitIdle(int64_t deadline_micros) const {
  constexpr int kIdleLooks = 5;  // a request that was just read is not counted yet
  const int64_t deadline = NowMicros() + deadline_micros;
  int idle_looks = 0;
  while (idle_looks < kIdleLooks && NowMicros() < deadline) {
    pollfd connection{.fd = fuse_session_fd(session_), .events = POLLIN, .revents = 0};
    const bool is_queued = poll(&connection, 1, 0) == 1 && (connection.revents & POLLIN) != 0;
    idle_looks = is_queued || InFlightCount() != 0 ? 0 : idle_looks + 1;
    std::this_thread::sleep_for(milliseconds(1));
  }
  return idle_looks == kIdleLooks;
}

Status FuseMount::Stop(int64_t deadline_micros, const std::function<void()>& while_waiting) {
  if (echoes_ != nullptr) {
    server_->vfs().SetEchoSink(nullptr);
    echoes_->Stop();
  }
  if (notifier_ != nullptr) {
    server_->vfs().SetKernelCache(nullptr);
    notifier_->Stop();  // first: what it waits for in the kernel is served yet
  }
  EndThreads();
  if (interrupts_ != nullptr) {
    interrupts_->Stop();
  }
  server_->vfs().EndLockWaits();
  const auto deadline =
      std::chrono::steady_clock::now() + std::chrono::microseconds(deadline_micros);
  while (server_->in_flight().count() != 0) {
    if (std::chrono::steady_clock::now() >= deadline) {
      return Status::Busy(std::to_string(server_->in_flight().count()) +
                          " requests did not finish in time");
    }
    while_waiting();
    std::this_thread::sleep_for(milliseconds(1));
  }
  // Only now: it closes the connection, whose number must not be reused under a late reply.
  TakeAway();
  return Status::Ok();
}

int64_t FuseMount::InFlightCount() const { return server_->in_flight().count(); }

OperationMeters& FuseMount::operations() { return server_->operations(); }
const OperationMeters& FuseMount::operations() const { return server_->operations(); }
std::vector<OperationMeters::Operation> FuseMount::RunningOperations() const {
  return server_->operations().Running(NowMicros());
}

}  // namespace kvfs::fs
