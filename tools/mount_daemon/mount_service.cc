#include "tools/mount_daemon/mount_service.h"

#include <poll.h>
#include <signal.h>
#include <spdlog/spdlog.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <cstring>
#include <fstream>
#include <future>
#include <thread>
#include <utility>

#include "fs/fuse/fuse_mount.h"
#include "fs/tree/filesystem_rules.h"
#include "fs/stack/mount_stack.h"
#include "kvcore/client/waiting_client.h"
#include "kvcore/env/posix/blocking_wait.h"
#include "kvcore/env/posix/posix_env.h"
#include "kvcore/node/cluster_node.h"
#include "kvcore/node/local_first.h"
#include "kvcore/node/node.h"
#include "kvcore/ops/admin_service.h"
#include "tools/cluster/cluster_store.h"
#include "tools/cluster/start_errors.h"
#include "tools/common/cli/exit_code.h"
#include "tools/common/cli/terminal.h"
#include "tools/common/cli/version.h"
#include "tools/common/log/log.h"
#include "tools/common/log/trouble_log.h"
#include "tools/common/os/mounts.h"
#include "tools/common/os/paths.h"
#include "tools/common/os/process.h"
#include "tools/common/server/admin_server.h"
#include "tools/kvfsd/machine_watch.h"
#include "tools/mount_daemon/allocator.h"
#include "tools/mount_daemon/mount_admins.h"
#include "tools/mount_daemon/mount_observation.h"
#include "tools/mount_daemon/outage_probe.h"
#include "tools/mount_daemon/own_node.h"
#include "tools/mount_daemon/page_flush.h"
#include "tools/mount_daemon/part_options.h"
#include "tools/mount_daemon/pause.h"
#include "tools/mount_daemon/rest_watch.h"
#include "tools/mount_daemon/options/daemon_options.h"
#include "tools/mount_daemon/options/folder_mark.h"
#include "tools/mount_daemon/options/option_words.h"
#include "tools/mount_daemon/options/root_access.h"
#include "tools/mount_daemon/options/run_record.h"
#include "tools/mount_daemon/options/settings.h"
#include "tools/mount_daemon/options/store_places.h"
#include "tools/observe/pages.h"

namespace kvfs::tools {
namespace {

using env::posix::BlockingWait;
using std::chrono::milliseconds;
using std::chrono::steady_clock;

constexpr int64_t kPredecessorMillis = 120'000;  // it may have much to write back
constexpr int64_t kDrainMicros = 60'000'000;
constexpr int64_t kIdleMicros = 15'000'000;
constexpr int64_t kForcedIdleMicros = 3'000'000;  // of the 10 s that `kvfs umount --force` allows
constexpr unsigned kAnswerSeconds = 60;
constexpr int kReadAheadKib = 1024;
constexpr int kLookMillis = 500;
constexpr int kIdleLookMillis = MachineWatch::kIntervalMicros / 1000;
constexpr int64_t kRetriedFindMillis = 5000;  // short, because stop signals wait meanwhile

int SchedulerThreads() {
  return static_cast<int>(std::clamp(std::thread::hardware_concurrency(), 2u, 8u));
}

// Opens the store. One whose mount was just taken away is waited for: its daemon writes back.
// `again`: not even that; the supervisor tries anew.
template <typename Open>
auto OpenStoreOf(const MountPlaces& places, bool again, const Open& open) -> decltype(open()) {
  const auto deadline = steady_clock::now() + milliseconds(kPredecessorMillis);
  for (;;) {
    auto node = open();
    if (node.ok() || node.error().code() != Code::kBusy) {
      return node;
    }
    const auto mount = MountOfData(ReadMounts(), places.data_directory);
    const bool elsewhere = mount.has_value() && mount->mountpoint != places.mountpoint;
    if (again || mount.has_value() || steady_clock::now() >= deadline) {
      return Status(
          again && elsewhere ? Code::kAlreadyExists : Code::kBusy,
          "the data directory " + places.data_directory + " is in use: " + node.error().message());
    }
    std::this_thread::sleep_for(milliseconds(50));
  }
}

// The kernel reads ahead 128 KiB on FUSE unless told otherwise, which only root can.
void RaiseReadAhead(dev_t device) {
  if (geteuid() == 0) {
    std::ofstream("/sys/class/bdi/" + std::to_string(major(device)) + ":" +
                  std::to_string(minor(device)) + "/read_ahead_kb")
        << kReadAheadKib;
  }
}

class MountServiceImpl final : public MountService {
 public:
  MountServiceImpl(const MountPlaces& places, const MountOptions& options,
                   const Circumstances& circumstances)
      : places_(places),
        options_(options),
        circumstances_(circumstances),
        env_(SchedulerThreads()),
        own_jobs_(env_.env().clock, LogJob),
        slow_log_(options.slow_log_millis, env_.env()) {}
  ~MountServiceImpl() override {
    if (signals_ >= 0) {
      close(signals_);
    }
  }

  Status Start() {
    const std::string log = places_.data_directory + "/kvfs.log";
    const auto start_log = [&] {
      return circumstances_.log_to_file ? LogToFile(log, options_.log_format) : Status::Ok();
    };
    std::vector<NodeAddress> peers = options_.peers;
    if (!options_.listen.empty()) {
      NodeServiceOptions own = OwnNodeOptions(places_, options_);
      own.opened = start_log;
      own.check_start = [this] { return CheckCanMount(); };
      own.check_join = [this](const ring::LayoutSpec& cluster) {
        return CheckDatacentre(cluster, options_.levels);
      };
      own.slow_log = &slow_log_;
      own.show_progress = [this](const std::string& line) {
        if (circumstances_.log_to_file && !has_started_) {  // the command is waiting
          PrintError("kvfs mount", line);
        }
      };
      own.is_paused = options_.local_first && IsPaused(places_.data_directory);
      KVFS_ASSIGN_OR_RETURN(own_node_, OpenStoreOf(places_, circumstances_.again,
                                                   [&] { return NodeService::Start(own); }));
      if (own_node_->cluster_node()->IsReadOnly(own_node_->node())) {  // whatever the options say
        options_.read_only = true;
        options_.fuse.has_local_locks = true;
      }
      peers.push_back({own_node_->node(), own_node_->local_address()});
      if (const Status sealed = SealMachineKey(places_.data_directory, options_); !sealed.ok()) {
        spdlog::warn("{}; the next mount tries again", sealed.message());
      }
    }
    if (!options_.is_shared()) {
      KVFS_ASSIGN_OR_RETURN(
          node_, OpenStoreOf(places_, circumstances_.again, [&] {
            return BlockingWait(node::Node::Open(ToNodeOptions(places_, options_), env_.env(),
                                                 places_.data_directory));
          }));
      KVFS_RETURN_IF_ERROR(node_->StartHistory(fs::FilesystemRules(), &own_jobs_));
      own_jobs_.scheduler()->AllowIdle();
      admin_.RegisterJobs(&own_jobs_);
    } else if (options_.local_first) {
      journal::LocalFirstOptions local_first;
      local_first.sync_majority = options_.sync_majority;
      local_first.cluster.inode_gap = kInodeGap;
      KVFS_ASSIGN_OR_RETURN(
          local_first_, BlockingWait(node::OpenLocalFirstClient(own_node_->cluster_node(),
                                                                own_node_->inodes(), local_first)));
    } else {
      ConnectionOptions connection;
      connection.peers = std::move(peers);
      connection.cluster = options_.cluster;
      if (options_.retry_seconds > 0 && options_.supervised) {
        connection.find_millis = kRetriedFindMillis;
      }
      connection.local_bus = own_node_ == nullptr ? nullptr : own_node_->bus();
      KVFS_ASSIGN_OR_RETURN(
          connection.security,
          LoadSecurity(options_.key_file, options_.allow_file, options_.encryption_key.get()));
      if (own_node_ == nullptr) {
        outage_.emplace(connection, env_.env());
      }
      KVFS_ASSIGN_OR_RETURN(
          cluster_, ClusterStore::Connect(std::move(connection), env_.env(),
                                          own_node_ == nullptr ? nullptr : own_node_->inodes(),
                                          options_.levels, places_.data_directory,
                                          ToCacheOptions(options_), jobs()));
      if (options_.is_hard) {
        waiting_client_.emplace(cluster_->client(), cluster_->client()->outage_wait());
      }
    }
    if (own_node_ == nullptr) {
      KVFS_RETURN_IF_ERROR(start_log());
    }
    for (const std::string& warning : IgnoredOptionWarnings(options_)) {
      spdlog::warn("{}", warning);
    }
    Status status = StartVfs();
    if (status.ok()) {
      status = StartMount();
    } else if (local_first_ == nullptr) {
      return status;
    }
    if (!status.ok()) {
      (void)TakeDown(false);
      return status;
    }
    if (waiting_client_.has_value()) {
      cluster_->client()->outage_wait()->Enable();
    }
    has_started_ = true;
    if (circumstances_.log_to_file) {
      RedirectStderr(log);  // only now: until here fusermount3 has things to say to the user
    }
    return Status::Ok();
  }

  Status Run() override {
    std::array sources{pollfd{.fd = signals_, .events = POLLIN, .revents = 0},
                       pollfd{.fd = mount_->ended_fd(), .events = POLLIN, .revents = 0},
                       pollfd{.fd = detach_signal_.get(), .events = POLLIN, .revents = 0}};
    const auto has_ended = [&] {
      const int wait = env::IsIdle(jobs()) ? kIdleLookMillis : kLookMillis;
      return poll(sources.data(), sources.size(), wait) > 0 &&
             (sources[0].revents != 0 || sources[1].revents != 0 || IsDetached());
    };
    Status node_failure;
    TroubleLog trouble;  // a node has its own
    while (!has_ended()) {
      LimitMemory();
      if (own_node_ == nullptr) {
        trouble.Look(Health());
        continue;
      }
      if (cluster_ != nullptr) {
        cluster_->Follow(own_node_->node(), own_node_->layout_version());
      }
      if (!(node_failure = own_node_->Look()).ok()) {
        spdlog::error("unmounting because the node failed: {}", node_failure.message());
        (void)TakeDown(true);
        return node_failure;
      }
    }
    StopWaitingForNodes();
    const bool told_to_stop = sources[0].revents != 0;
    const bool aborted = !told_to_stop && IsStillMounted();
    if (told_to_stop) {
      spdlog::info("received a stop signal; unmounting {}", places_.mountpoint);
      const Status flushed = FlushPages(places_.mountpoint, [this] { return IsWaitFutile(); });
      if (!flushed.ok()) {
        spdlog::warn("{}", flushed.message());
      } else if (!mount_->AwaitIdle(IsStillMounted() ? kIdleMicros : kForcedIdleMicros)) {
        spdlog::warn("programs are still using {}; their calls will fail", places_.mountpoint);
      }
    } else if (aborted) {
      spdlog::error("the FUSE connection was aborted; {} no longer works", places_.mountpoint);
    } else {
      spdlog::info("{} was unmounted", places_.mountpoint);
    }
    const bool supervisor_goes_on = aborted && options_.supervised;
    Status status = TakeDown(!supervisor_goes_on);
    if (status.ok()) {
      spdlog::info("all data is flushed; exiting");
    } else {
      spdlog::error("could not flush all data: {}", status.ToString());
    }
    return supervisor_goes_on ? Status::Unavailable("the FUSE connection was aborted") : status;
  }

 private:
  void LimitMemory() {
    vfs_->LimitInodes(DivideMemory(options_.memory_bytes).inodes);
    if (cluster_ != nullptr) {
      return;  // its caches save round trips, not only processor time
    }
    std::vector<engine::Db*> stores{node_ != nullptr ? node_->db()
                                                     : own_node_->cluster_node()->db()};
    if (const fs::LocalNode* local = stack_->local_node(); local != nullptr && local->db() != nullptr) {
      stores.push_back(local->db());
    }
    uint64_t work = vfs_->GetStats().operations;
    for (const engine::Db* const store : stores) {
      work += store->LastPosition();
    }
    const bool is_due = rest_.IsDue(env_.env().clock->MonotonicMicros(), work);
    AllowHugePages(!rest_.IsResting(work));
    AllowLargeThreadCaches(!rest_.IsResting(work));
    if (is_due) {
      vfs_->ReleaseMemory();
      for (engine::Db* const store : stores) {
        store->ReleaseMemory();
      }
      ReleaseFreePages(env_.env().scheduler, SchedulerThreads());
    }
  }

  client::Client* store_client() {
    if (local_first_ != nullptr) {
      return local_first_.get();
    }
    return cluster_ != nullptr ? cluster_->client() : node_->client();
  }

  // Commands keep store_client(), so that they can report an outage instead of waiting it out.
  client::Client* filesystem_client() {
    return waiting_client_.has_value() ? &*waiting_client_ : store_client();
  }

  void StopWaitingForNodes() {
    if (waiting_client_.has_value()) {
      cluster_->client()->outage_wait()->Disable();
    }
  }

  env::JobBoard* jobs() {
    return own_node_ != nullptr ? own_node_->cluster_node()->jobs() : &own_jobs_;
  }

  Status StartVfs() {
    stack_.emplace(ToMountChoices(places_, options_),
                   fs::MountStack::Parts{
                       .client = filesystem_client(),
                       .env = env_.env(),
                       .jobs = jobs(),
                       .member = own_node_ != nullptr ? own_node_->cluster_node() : nullptr,
                       .local_jobs = &own_jobs_,
                       .local_store = ToLocalStoreOptions(places_, options_)});
    KVFS_RETURN_IF_ERROR(BlockingWait(stack_->OpenLocalStore()));
    const fs::Errno error = BlockingWait(stack_->vfs()->Start(StoredOwner(options_)));
    if (!error.ok()) {
      const std::string cause = std::strerror(error.value());
      if (!options_.is_shared()) {
        return Status::IoError("cannot start the filesystem in " + places_.data_directory + ": " +
                               cause);
      }
      const std::string text = "cannot load the root directory from the cluster: " + cause;
      return error == fs::Errno(ETIMEDOUT) ? WithQuorumAdvice(Status::Unavailable(text))
                                           : Status::IoError(text);
    }
    vfs_ = stack_->vfs();
    return Status::Ok();
  }

  fs::FuseOptions BaseFuseOptions() const {
    fs::FuseOptions fuse = options_.fuse;
    fuse.data_directory = places_.data_directory;
    if (fuse.source.empty()) {
      fuse.source = SourceOf(places_.data_directory);
    }
    fuse.mount_options = LibfuseOptions(options_, geteuid() == 0);
    if (GetsAllowRoot(options_)) {
      fuse.mount_options.emplace_back("allow_root");
    }
    return fuse;
  }

  // Tries out, and gives back, what StartMount will need. The trial mount never serves a request.
  Status CheckCanMount() {
    if (circumstances_.again) {  // it has worked before, and the dead mount must stay
      return Status::Ok();
    }
    if (!options_.http.empty()) {
      KVFS_RETURN_IF_ERROR(CheckHttpCanListen(options_.http, false));
    }
    fs::FuseOptions fuse = BaseFuseOptions();
    return Attach(fuse, nullptr).status();
  }

  Result<std::unique_ptr<fs::FuseMount>> Attach(fs::FuseOptions fuse, fs::Vfs* vfs) {
    KVFS_ASSIGN_OR_RETURN(auto kernel_mount, MakeKernelMount(&fuse));
    const BareFolder folder(places_.mountpoint);
    const BareFolder::Entry entry(folder);  // fusermount3 has to enter it
    return fs::FuseMount::Create(fuse, vfs, places_.mountpoint, std::move(kernel_mount));
  }

  // A full or read-only disk must not keep the files from their user.
  void TieFolder() {
    const bool is_due = options_.peers.empty() && options_.caller != Caller::kCommand;
    const Status tied = is_due ? TieIfMeant(places_.mountpoint, places_.data_directory) : Status();
    if (!tied.ok()) {
      spdlog::warn("{}", tied.message());
    }
  }

  Status StartMount() {
    KVFS_RETURN_IF_ERROR(WatchSignals());
    fs::FuseOptions fuse = BaseFuseOptions();
    fuse.raises_events = options_.local_first && options_.wants_events && !options_.read_only;
    if (options_.local_first) {
      vfs_->on_demand()->SetNofetch(std::bind_front(IsListedProgram, options_.nofetch));
    }
    fuse.request_numbers = env_.env().random->Next();
    fuse.warn = [](const std::string& text) { spdlog::warn("{}", text); };
    fuse.tell_ended = [this](const fs::OperationMeters::Operation& operation) {
      LogIfSlow(operation, &slow_log_);
    };
    TieFolder();
    KVFS_ASSIGN_OR_RETURN(mount_, Attach(fuse, vfs_));
    alarm(kAnswerSeconds);  // if it never answers, the process ends
    const Status started = mount_->Start();
    alarm(0);
    KVFS_RETURN_IF_ERROR(started);
    RaiseReadAhead(mount_->device_number());

    const MountAdmins::Parts parts{.places = &places_,
                                   .options = &options_,
                                   .env = env_.env(),
                                   .jobs = jobs(),
                                   .slow_log = &slow_log_,
                                   .client = store_client(),
                                   .vfs = vfs_,
                                   .mount = mount_.get(),
                                   .standalone = node_.get(),
                                   .member = own_node_.get(),
                                   .local_node = stack_->local_node(),
                                   .local_paths = stack_->local_paths()};
    admins_.emplace(parts, &admin_);
    KVFS_ASSIGN_OR_RETURN(admin_server_, AdminServer::Start(places_.data_directory, &admin_));
    if (!options_.http.empty()) {
      KVFS_ASSIGN_OR_RETURN(http_, HttpServer::Start(options_.http, false,
                                                     ObservationPages(
                                                         &admin_, [this] { return Health(); },
                                                         [this] { return Readiness(); })));
      spdlog::info("serving metrics and the web page at http://{}/", http_->address());
    }
    KVFS_RETURN_IF_ERROR(WriteRunRecord(places_.data_directory, MakeRecord()));
    spdlog::info("kvfs {}: {} is mounted at {}", kVersion, places_.data_directory,
                 places_.mountpoint);
    return Status::Ok();
  }

  Status Health() {
    if (own_node_ != nullptr) {
      return own_node_->Health();
    }
    return node_ == nullptr ? Status::Ok() : node_->db()->GetStats().background_error;
  }

  // Whether the store answers.
  Status Readiness() {
    KVFS_RETURN_IF_ERROR(Health());
    return BlockingWait(store_client()->Space()).status();
  }

  Status WatchSignals() {
    sigset_t signals;
    sigemptyset(&signals);
    for (int number : {SIGTERM, SIGINT, SIGHUP}) {
      sigaddset(&signals, number);
    }
    signals_ = signalfd(-1, &signals, SFD_CLOEXEC);
    sigemptyset(&signals);
    sigaddset(&signals, kDetachedSignal);
    detach_signal_ = env::posix::UniqueFd(signalfd(-1, &signals, SFD_CLOEXEC | SFD_NONBLOCK));
    return signals_ >= 0 && detach_signal_.valid() ? Status::Ok()
                                                   : ErrnoStatus("cannot watch signals", errno);
  }

  bool IsDetached() const {
    signalfd_siginfo signal{};
    return read(detach_signal_.get(), &signal, sizeof(signal)) > 0 && !IsStillMounted();
  }

  // Null if libfuse has to mount. What a dead daemon left at the mount point stays as a cover where
  // it can be mounted upon, and is taken away where it cannot. Leaves in `fuse` what libfuse takes.
  Result<std::unique_ptr<fs::KernelMount>> MakeKernelMount(fs::FuseOptions* fuse) {
    if (geteuid() == 0) {
      auto made = fs::KernelMount::Create(fuse->source, fuse->mount_options);
      if (made.ok()) {
        fuse->mount_options.clear();
        KVFS_RETURN_IF_ERROR(circumstances_.again ? KeepOneDeadMount(places_) : Status::Ok());
      }
      if (made.ok() || made.error().code() != Code::kUnavailable) {
        return made;
      }
    }
    KVFS_RETURN_IF_ERROR(ReduceForLibfuse(&fuse->mount_options));
    if (circumstances_.again) {
      KVFS_RETURN_IF_ERROR(TakeAwayDeadMounts(places_.mountpoint));
    }
    return std::unique_ptr<fs::KernelMount>();
  }

  // Whether our mount is in the tree, dead or not.
  bool IsStillMounted() const {
    const auto top = MountAt(ReadMounts(), places_.mountpoint);
    return top.has_value() &&
           makedev(top->device_major, top->device_minor) == mount_->device_number();
  }

  RunRecord MakeRecord() const {
    RunRecord record{.pid = getpid(), .start_ticks = StartTicks(getpid())};
    record.mountpoint = places_.mountpoint;
    if (options_.supervised) {
      record.supervisor = getppid();
      record.supervisor_ticks = StartTicks(record.supervisor);
    }
    return record;
  }

  // Returns whether a stopping client has lost its nodes, and has no data to keep for them.
  bool IsWaitFutile() {
    return outage_.has_value() && outage_->AreNodesGone() &&
           vfs_->GetStats().files.dirty_bytes == 0;
  }

  // What remains then is to sync and to release locks, which would only time out.
  void ExitIfWaitIsFutile() {
    if (IsWaitFutile()) {
      spdlog::error("no node answers; exiting with no data buffered, but without a last sync");
      ExitAtOnce();
    }
  }

  // For when requests still run, so that nothing under them can be destroyed.
  [[noreturn]] void ExitAtOnce() {
    spdlog::shutdown();
    if (mount_ != nullptr && IsStillMounted()) {
      (void)UnmountLazily(places_.mountpoint);
    }
    _exit(kExitFailed);
  }

  // `uncover`: dead mounts of earlier daemons, which are seen once ours is gone, go too.
  Status TakeDown(bool uncover) {
    StopWaitingForNodes();
    if (!uncover) {  // the caller has a failure to report
      outage_.reset();
    }
    http_.reset();
    if (admins_.has_value()) {
      admins_->Interrupt();
    }
    admin_server_.reset();
    if (mount_ != nullptr) {
      Status stopped = mount_->Stop(kDrainMicros, [this] { ExitIfWaitIsFutile(); });
      if (!stopped.ok()) {
        spdlog::error("{}", stopped.ToString());
        ExitAtOnce();
      }
      mount_.reset();
      if (uncover) {  // while the store is locked, so that no other daemon mounts there meanwhile
        (void)TakeAwayDeadMounts(places_.mountpoint);
      }
    }
    Status status;
    if (vfs_ != nullptr) {
      auto stopped = std::async(std::launch::async, [this] { return BlockingWait(vfs_->Stop()); });
      while (stopped.wait_for(milliseconds(100)) == std::future_status::timeout) {
        ExitIfWaitIsFutile();
      }
      const fs::Errno error = stopped.get();
      if (!error.ok()) {
        status = Status::IoError(std::string("cannot write buffered data: ") +
                                 std::strerror(error.value()));
      }
      vfs_ = nullptr;
    }
    if (stack_.has_value()) {
      env::KeepWorst(&status, BlockingWait(stack_->Close()));
      stack_.reset();
    }
    if (node_ != nullptr) {
      Status closed = BlockingWait(node_->Close());
      if (status.ok()) {
        status = std::move(closed);
      }
      if (status.ok()) {
        RemoveRunRecord(places_.data_directory);  // while the store's lock is still held
      }
      node_.reset();
    }
    if (options_.is_shared()) {
      if (local_first_ != nullptr) {
        BlockingWait(local_first_->Close());
      } else {
        cluster_->Close();
      }
      if (own_node_ != nullptr) {
        Status stopped = own_node_->Stop();
        if (status.ok()) {
          status = std::move(stopped);
        }
      }
      if (status.ok()) {
        RemoveRunRecord(places_.data_directory);
      }
      waiting_client_.reset();
      cluster_.reset();
      local_first_.reset();
      own_node_.reset();
    }
    return status;
  }

  const MountPlaces places_;
  MountOptions options_;  // constant once the node has started
  const Circumstances circumstances_;
  std::atomic<bool> has_started_{false};
  env::posix::PosixEnv env_;
  env::JobBoard own_jobs_;  // unless the process runs a node, which has one
  SlowLog slow_log_;
  RestWatch rest_;
  std::unique_ptr<node::Node> node_;       // one of the two
  std::unique_ptr<NodeService> own_node_;  // of the cluster, where this machine is one
  std::unique_ptr<ClusterStore> cluster_;  // a cluster mount has one of these two
  std::unique_ptr<journal::LocalFirstClient> local_first_;
  std::optional<client::WaitingClient> waiting_client_;  // on cluster_, of a hard mount
  std::optional<fs::MountStack> stack_;
  fs::Vfs* vfs_ = nullptr;  // of stack_, while it runs
  std::unique_ptr<fs::FuseMount> mount_;
  std::optional<OutageProbe> outage_;  // only with --peers
  std::optional<MountAdmins> admins_;
  ops::AdminService admin_;
  std::unique_ptr<AdminServer> admin_server_;
  std::unique_ptr<HttpServer> http_;  // null: not asked for
  int signals_ = -1;
  env::posix::UniqueFd detach_signal_;
};

}  // namespace

Result<std::unique_ptr<MountService>> MountService::Start(const MountPlaces& places,
                                                          const MountOptions& options,
                                                          const Circumstances& circumstances) {
  auto service = std::make_unique<MountServiceImpl>(places, options, circumstances);
  const Status started = service->Start();
  if (started.code() == Code::kCorruption) {
    const bool may_have_peers = UsesSavedKeys(places.data_directory, options);
    return Status::Corruption(started.message() + "; the store is damaged. Check the disk, and " +
                              (may_have_peers
                                   ? "run `kvfs rebuild " + ShellWord(places.mountpoint) + "`"
                                   : "see doc/operations/recovery.md, \"Data is damaged\""));
  }
  if (started.code() == Code::kReadOnly && UsesSavedKeys(places.data_directory, options)) {
    return Status::ReadOnly(started.message() +
                            "; check the disk, and if the store is damaged, run " +
                            "`kvfs rebuild " + ShellWord(places.mountpoint) + "`");
  }
  KVFS_RETURN_IF_ERROR(started);
  return std::unique_ptr<MountService>(std::move(service));
}

}  // namespace kvfs::tools
