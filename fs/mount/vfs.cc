#include "fs/mount/vfs.h"

#include <algorithm>
#include <iterator>
#include <span>
#include <utility>

#include "fs/tree/cleanup_jobs.h"
#include "fs/tree/log_joiner.h"
#include "fs/model/keys.h"
#include "fs/mount/vfs_impl.h"

namespace kvfs::fs {
namespace {

FileManagerOptions FileOptions(const VfsOptions& options, MountPolicy policy) {
  FileManagerOptions files = options.files;
  files.policy = policy;
  files.jobs = files.jobs != nullptr ? files.jobs : options.jobs;
  return files;
}

LockOptions LockOptionsOf(const VfsOptions& options) {
  LockOptions locks = options.locks;
  locks.jobs = options.jobs;
  locks.machine = options.files.machine.substr(0, kMaxWriterBytes);
  return locks;
}

constexpr env::JobKind kFileWorkJob{"file-work", "reclaim deleted files or resolve conflicts"};
constexpr env::JobKind kHoldOrphansJob{"hold-orphans", "keep deleted files that are still open"};
constexpr env::JobKind kOverlaysJob{"fold-overlays", "merge small overwrites into their files"};
constexpr env::JobKind kAbandonedJob{"close-abandoned",
                                     "finish the files that were open when the mount last ended"};
constexpr env::JobKind kUnitsJob{"units", "settle databases that another machine has opened"};
constexpr env::JobKind kHiddenPushesJob{"git-refs", "show pushed commits that a merge has hidden"};
constexpr env::JobKind kPrunedObjectsJob{"pruned-objects",
                                         "restore git objects that another machine has pruned"};
constexpr env::JobKind kGroupsJob{"removed-groups", "restore repositories and databases that were removed while in use"};
constexpr env::JobKind kQuotaJob{"quota", "update the usage of quotas"};
constexpr env::JobKind kTrashJob{"trash", "expire files in the trash"};

}  // namespace

std::unique_ptr<Vfs> Vfs::Create(const VfsOptions& options, client::Client* client, env::Env env) {
  return std::make_unique<VfsImpl>(options, client, env);
}

VfsImpl::VfsImpl(const VfsOptions& options, client::Client* client, env::Env env)
    : options_(options),
      policy_(PolicyOf(options.is_shared, client)),
      store_(client->capabilities()),
      room_making_(client, /*has_local_store=*/!policy_.uses_remote_store),
      gate_(&room_making_, env.scheduler),
      client_(&gate_),
      announcing_(&gate_, [this](const auto& changes) { OnChanges(changes); }),
      majority_(&announcing_),
      env_(env),
      files_(FileManager::Create(FileOptions(options, policy_), client_, env)),
      inodes_(RootOf(client)),
      open_set_(env.scheduler, files_.get(), &inodes_),
      quotas_(&announcing_, env.clock),
      namespace_({.orphan_grace_micros = options.orphan_grace_micros,
                  .policy = policy_,
                  .history = &recorder_},
                 client_, env, &open_set_),
      rewind_names_({.orphan_grace_micros = options.orphan_grace_micros,
                     .policy = policy_,
                     .history = &recorder_,
                     .keeps_every_removal = true},
                    RewindClient(), env, &open_set_),
      conflicts_(&announcing_, env, files_->contents()),
      conflict_jobs_(&majority_, env, files_->contents()),
      conflict_watch_(policy_.commits_to_journal ? client_ : &majority_, options.report_conflict),
      trash_(options.trash_micros, policy_, client_, env, &namespace_, files_->contents(),
             [this](Ino directory, const Bytes& name) { kernel_.ForgetNameSoon(directory, name); }),
      atimes_(options.keeps_atime && policy_.stores_access_times, env.clock, client),
      locks_(policy_.has_other_writers && options.shares_locks
                 ? std::make_unique<LockManager>(LockOptionsOf(options), client, env)
                 : nullptr),
      fence_({.locks = locks_.get(),
              .files = files_.get(),
              .handles = &handles_,
              .client = client,
              .scheduler = env.scheduler,
              .drop_pages = [this](Ino ino) { return kernel_.DropPages(ino); },
              .warn = options.locks.warn}),
      sweep_(options.sweep_micros, client_, env, options.jobs),
      background_(env.scheduler) {
  if (locks_ != nullptr) {
    files_->SetWriteFence(&fence_);
    locks_->SetLossListener([this](Ino ino) { fence_.Fence(ino); });
  }
  if (store_.local_replica != nullptr) {
    on_demand_ = std::make_unique<OnDemand>(
        OnDemand::Parts{.client = client,
                        .env = env,
                        .jobs = options.jobs,
                        .is_dirty = [this](Ino ino) { return DirtyBytes(ino) > 0; },
                        .drop_pages = [this](Ino ino) { return kernel_.DropPages(ino); }});
  }
  namespace_.SetQuotaMeter(&quotas_);
  files_->SetQuotaMeter(&quotas_);
  ConflictHandler* const handler = &derived_conflicts_;
  namespace_.SetConflictHandler(handler);
  files_->SetConflictHandler(handler);
  rewind_names_.SetQuotaMeter(&quotas_);
  rewind_names_.SetConflictHandler(handler);
  files_->SetWriterRule([this](InodeRef ref) { return WriterRuleOf(ref); });
  files_->SetCopyListener([this](Ino ino) { kernel_.ForgetAttributes(ino); });
  files_->SetRoomMaker([this](uint64_t bytes) { return history_.MakeRoom(bytes); });
  // The kernel keeps a file that another mount has unlinked until it needs the memory.
  files_->SetHeld([this](Ino ino) {
    return open_set_.IsOpen(ino) ||
           (open_set_.IsKnown(ino) && (!policy_.has_other_writers || open_set_.HasOrphan(ino)));
  });
}

history::Parts VfsImpl::HistoryParts() {
  return {.client = RewindClient(),
          .env = env_,
          .jobs = options_.jobs,
          .recorder = &recorder_,
          .names = &rewind_names_,
          .files = files_.get(),
          .quotas = &quotas_,
          .policy = policy_,
          .is_writable = options_.expires_history,
          .orphan_grace_micros = options_.orphan_grace_micros,
          .note_removed = [this](const Removed& removed) { NoteRemoved(removed); },
          .run_jobs_soon =
              [this] {
                env::Wake(options_.jobs);
                worker_.RunNow();
              },
          .is_open_for_writing =
              [this](Ino ino) {
                const auto writes = [ino](const OpenFile& file) {
                  return file.ref.ino == ino && file.is_for_writing();
                };
                return !handles_.AllWhere(writes).empty();
              },
          .locked_on = [this](InodeRef ref) { return LockedOn(ref); },
          .prepare_directory = [this](InodeRef ref) { return units_.BeforeRewinding(ref); },
          .forget_name = [this](Ino directory,
                                Bytes name) { return ForgetName(directory, std::move(name)); },
          .forget_attributes = [this](Ino ino) { kernel_.ForgetAttributes(ino); }};
}

UnitKeeper::Parts VfsImpl::UnitParts() {
  return {.client = RewindClient(),
          .env = env_,
          .names = &rewind_names_,
          .files = files_.get(),
          .machine = options_.files.machine.substr(0, kMaxWriterBytes),
          .is_open = [this](Ino ino) { return open_set_.IsOpen(ino); },
          .cached_at = [this](const EntryName& entry) { return kernel_.names().InodeAt(entry); },
          .catch_up = [this](InodeRef ref) { return CatchUpWithLocks(ref); },
          .policy = policy_};
}

Task<Errno> VfsImpl::Start(Credentials owner) {
  trash_.SetOwner(owner);
  const Errno ready = co_await namespace_.Initialise(owner);
  if (!ready.ok()) {
    co_return ready;
  }
  co_await history_.Reload();
  if (options_.default_history_micros > 0) {
    co_await history_.BeginIfNew(options_.default_history_micros);
  }
  if (!is_read_only_member()) {
    const Errno closed = co_await files_->CloseAbandoned();
    env::Job(options_.jobs, kAbandonedJob).Report(ToJobStatus(closed), 0);
  }
  if (on_demand_ != nullptr) {
    const Status started = co_await on_demand_->Start();
    KVFS_CO_RETURN_IF_ERROR(ToErrno(started));
  }
  if (store_.local_replica != nullptr && store_.local_replica->has_tree() && !is_read_only_member()) {
    const Errno folded = co_await files_->FoldOverlays();
    env::Job(options_.jobs, kOverlaysJob).Report(ToJobStatus(folded), 0);
  }
  if (policy_.has_other_writers) {
    if (store_.change_feed != nullptr) {
      store_.change_feed->SetChangeListener(
          [this](const std::vector<client::Change>& changes) { OnChanges(changes); });
    }
    if (locks_ != nullptr) {
      lock_renewer_.Start();
    }
    if (options_.orphan_grace_micros > 0 && !is_read_only_member()) {
      orphan_holder_.Start();
    }
    if (options_.sweep_micros > 0 && client_->info().realm.is_everything()) {
      sweep_.Start();
    }
    background_.Post(env::Priority::kForeground, [this] { return TakeNumbers(); });
  }
  worker_.Start();
  if (client::LocalReplica* const replica = store_.local_replica) {
    client::LocalReplica::BaseFinder finder =
        std::bind_front(&FileManager::FindBases, files_.get());
    co_await replica->SetBaseFinder(std::move(finder));
    replica->SetOpenFiles([this](Ino ino) { return files_->IsOpen(ino); });
  }
  co_return 0;
}

bool VfsImpl::is_read_only_member() const {
  return store_.local_replica != nullptr && store_.local_replica->is_read_only();
}

Task<void> VfsImpl::TakeNumbers() { (void)(co_await namespace_.AllocateInode()).ok(); }

Task<Errno> VfsImpl::Stop() {
  if (policy_.has_other_writers && store_.change_feed != nullptr) {
    store_.change_feed->SetChangeListener({});
  }
  if (client::LocalReplica* const replica = store_.local_replica) {
    client::LocalReplica::BaseFinder none;
    co_await replica->SetBaseFinder(std::move(none));
    replica->SetOpenFiles({});
    co_await on_demand_->Stop();
  }
  announcing_.Stop();
  conflict_jobs_.Interrupt();
  history_.Interrupt();
  files_->InterruptWork();  // after a broken network there may be minutes of it
  co_await background_.Drain();
  co_await sweep_.Stop();
  co_await orphan_holder_.Stop();
  co_await worker_.Stop();
  co_await background_.Drain();  // what the last job has announced
  co_await WriteAtimes();
  co_await AbandonUnnamed(/*is_stopping=*/true);
  co_await history_.Flush();
  const Errno drained = co_await files_->Drain(/*sync=*/true);
  co_await FlushQuotas();
  if (locks_ != nullptr) {
    co_await lock_renewer_.Stop();
    co_await locks_->Close();
    co_await fence_.Stop();
  }
  co_return drained;
}

env::BackgroundJob::Spec VfsImpl::OrphanSpec() {
  return {.kind = kHoldOrphansJob,
          .pass = [this] { return HoldOrphans(); },
          .pause_micros = options_.orphan_grace_micros / kHoldsPerGrace,
          .idle_micros = env::BackgroundJob::NeverRests,  // an open file is no event
          .priority = env::Priority::kBackground};
}

Task<env::PassResult> VfsImpl::HoldOrphans() {
  const Errno held = co_await files_->HoldOrphans(options_.orphan_grace_micros);
  co_return env::CheckedUnless(ToJobStatus(held));
}

Task<void> VfsImpl::FlushQuotas() {
  const Errno flushed = co_await quotas_.Flush();
  env::Job(options_.jobs, kQuotaJob).Report(ToJobStatus(flushed), options_.work_interval_micros);
}

Task<FsResult<bool>> VfsImpl::RunDueWork(bool is_forced) {
  if (is_read_only_member()) {  // the other members run the same jobs, and send the results
    co_return false;
  }
  Errno joined;
  if (client_->derives_tree()) {
    joined = co_await derive::JoinLogsOf(&announcing_, files_->contents(), options_.files.machine);
  }
  auto running = files_->RunDueWork([this, is_forced](std::vector<client::WorkItem> jobs) {
    return RunOtherJobs(std::move(jobs), is_forced);
  });
  const FsResult<bool> more = co_await running;
  co_return joined.ok() ? more : joined;
}

Task<FsResult<bool>> VfsImpl::RunOtherJobs(std::vector<client::WorkItem> jobs, bool is_forced) {
  if (client_->derives_tree()) {
    co_return co_await derive::RunCleanupJobs(client_, &jobs);
  }
  const FsResult<bool> resolved = co_await conflict_jobs_.Run(jobs, is_forced);
  if (!resolved.ok() || *resolved) {
    co_return resolved;
  }
  co_return co_await recounter_.Run(&jobs);
}

env::BackgroundJob::Spec VfsImpl::WorkSpec() {
  return {.kind = kFileWorkJob,
          .pass = [this] { return RunWork(); },
          .pause_micros = options_.work_interval_micros,
          .idle_micros =
              [this] { return std::min(until_history_micros_, TimeUntilWork(work_began_millis_)); },
          .priority = env::Priority::kBackground};
}

Task<env::PassResult> VfsImpl::RunWork() {
  constexpr int kMaxRounds = 64;  // then others get their turn
  work_began_millis_ = env_.clock->WallNanos() / 1'000'000;
  if (on_demand_ != nullptr) {
    on_demand_->RunUpkeep();
  }
  for (int round = 0; round < kMaxRounds; ++round) {
    auto more = co_await RunDueWork(/*is_forced=*/false);
    env::Job(options_.jobs, kFileWorkJob)
        .Report(ToJobStatus(more.ok() ? Errno() : more.error()), options_.work_interval_micros);
    if (!more.ok() || !*more) {
      break;
    }
    env::Wake(options_.jobs);
  }
  co_await WriteAtimes();
  co_await AbandonUnnamed(/*is_stopping=*/false);
  co_await FlushQuotas();
  if (trash_.is_on() && trash_.TakeExpiryTurn()) {
    const Errno expired = co_await trash_.Expire();
    env::Job(options_.jobs, kTrashJob).Report(ToJobStatus(expired), Trash::kExpiryPauseMicros);
  }
  if (options_.expires_history && !is_read_only_member()) {
    const Errno settled = co_await units_.Settle();
    env::Job(options_.jobs, kUnitsJob).Report(ToJobStatus(settled), options_.work_interval_micros);
    const Errno restored = co_await groups_.Run();
    env::Job(options_.jobs, kGroupsJob).Report(ToJobStatus(restored), options_.work_interval_micros);
    const Errno kept = co_await objects_.Run();
    env::Job(options_.jobs, kPrunedObjectsJob)
        .Report(ToJobStatus(kept), options_.work_interval_micros);
    const Errno shown = co_await pushes_.Settle();
    env::Job(options_.jobs, kHiddenPushesJob).Report(ToJobStatus(shown), options_.work_interval_micros);
    until_history_micros_ = co_await history_.RunUpkeep();
  }
  if (policy_.has_other_writers && !env::IsIdle(options_.jobs)) {
    co_await conflict_watch_.Poll();
    // The kernel has pages of what is open, and reads them without asking.
    if (store_.remote_hints != nullptr) {
      for (const InodeRef& ref : files_->Remembered()) {
        store_.remote_hints->KeepWatching(keys::DirectoryPk(ref.home));
      }
    }
  }
  co_return env::PassEnd::kUnreported;  // each part has a line of its own on the board
}

int64_t VfsImpl::TimeUntilWork(int64_t began_millis) {
  if (is_read_only_member()) {
    return env::kUntilWoken;
  }
  const int64_t now = env_.clock->WallNanos() / 1'000'000;
  int64_t micros = trash_.is_on() ? Trash::kExpiryPauseMicros : env::kUntilWoken;
  const Result<int64_t> next = client_->NextWorkDue(began_millis);
  const Result<int64_t> first = client_->NextWorkDue(0);
  // A job that waits for an absent machine is not retried: the machine's return is an event.
  const client::LocalReplica* const replica = store_.local_replica;
  const bool is_anyone_absent = replica != nullptr && replica->isolation() != 0;
  if (!next.ok() || !first.ok() || (*first <= began_millis && !is_anyone_absent) ||
      (replica != nullptr && replica->is_any_disk_full())) {
    micros = std::min(micros, env::BackOff(options_.jobs));
  }
  return next.ok() ? std::min(*next - now, micros / 1000) * 1000 : micros;
}

Task<Errno> VfsImpl::WhileStill(std::function<Task<Errno>()> work) {
  const Errno written = co_await WriteBackPages();
  const Errno published = co_await files_->PublishAll();
  if (!written.ok() || !published.ok()) {
    co_return written.ok() ? published : written;
  }
  co_await gate_.Close();
  const Errno done = co_await work();
  gate_.Open();
  co_return done;
}

Task<Errno> VfsImpl::WriteBack() {
  const Errno published = co_await files_->PublishAll();
  co_return files_->HasDirtyBytes() ? published : Errno();
}

Task<Errno> VfsImpl::RunWorkNow() {
  while (true) {
    auto more = co_await RunDueWork(/*is_forced=*/true);
    if (!more.ok()) {
      co_return more.error();
    }
    if (!*more) {
      co_return 0;
    }
  }
}

uint64_t VfsImpl::DirtyBytes(Ino ino) const { return files_->DirtyBytes(ino); }

Task<void> VfsImpl::WriteAtimes() {
  // Concurrent updates in one directory share a transaction.
  constexpr size_t kAtOnce = 48;
  std::vector<AtimeQueue::Touch> touches = atimes_.Pending();
  std::ranges::stable_sort(touches, {}, [](const auto& touch) { return touch.ref.home; });
  bool is_reachable = true;
  for (size_t first = 0; first < touches.size() && is_reachable; first += kAtOnce) {
    const auto batch = std::span(touches).subspan(first, std::min(kAtOnce, touches.size() - first));
    if (policy_.has_other_writers) {  // one read per directory fills the cache for all
      std::vector<InodeRef> refs;
      std::ranges::transform(batch, std::back_inserter(refs), &AtimeQueue::Touch::ref);
      const auto loaded = co_await LoadInodes(client_, std::move(refs), Freshness::kRecent);
      if (!loaded.ok() && loaded.error() == ETIMEDOUT) {
        break;
      }
    }
    std::vector<Task<Errno>> updates;
    for (const AtimeQueue::Touch& touch : batch) {
      updates.push_back(namespace_.TouchAtimeAt(touch.ref, touch.when));
    }
    for (Task<Errno>& update : updates) {
      // A failure costs an access time: the file may be gone, the store full.
      const Errno done = co_await update;
      is_reachable = is_reachable && done != ETIMEDOUT;
    }
  }
  atimes_.Finish(touches);
}

void VfsImpl::CountOperation() {
  operations_.fetch_add(1, std::memory_order_relaxed);
  if (!policy_.has_other_writers) {  // a node reports its commits itself, and reads must cause no
                                     // traffic
    env::Wake(options_.jobs);
  }
}

FsResult<InodeRef> VfsImpl::Ref(Ino ino) {
  CountOperation();
  auto ref = inodes_.Find(ino);
  if (!ref) {
    return Errno(ESTALE);
  }
  return ref->ino == ref->home ? inodes_.HeirOf(*ref) : *ref;
}

FsResult<NodeReply> VfsImpl::Tell(const EntryName& entry, const NodeInfo& node, ReadMark mark) {
  if (!kernel_.NoteEntry(entry, node.ref)) {
    return Errno(EIO);
  }
  late_replies_.NoteReply(entry, mark.changes);
  late_replies_.NoteReply(node.ref.ino, mark.changes);
  NodeReply reply{.attr = node.attr};
  OverlayBuffered(&reply.attr, mark);
  return reply;
}

Attr VfsImpl::TellChanged(Attr attr, ReadMark mark) {
  late_replies_.NoteReply(attr.ino, mark.changes);
  OverlayBuffered(&attr, mark);
  if (policy_.has_other_writers) {
    kernel_.NoteChanged(attr);
  }
  return attr;
}

FsResult<NodeReply> VfsImpl::TellMade(const EntryName& entry, const NodeInfo& node, ReadMark mark) {
  quotas_.Note(node.attr.project, ChargeOf(node.attr), 1);
  return Tell(entry, node, mark);
}

void VfsImpl::OverlayBuffered(Attr* attr, ReadMark mark, bool for_kernel) {
  if (policy_.has_other_writers && strong_.Note(*attr) && policy_.kernel_keeps_until_told &&
      !kernel_.names().NamesIn(attr->ino).empty()) {
    moves_.ExpireEntriesSoon(attr->ino);  // they were given for a day, before it became strong
  }
  files_->Overlay(attr, mark.released);
  atimes_.Overlay(attr);
  if (policy_.has_other_writers && S_ISDIR(attr->mode)) {
    attr->generation = inodes_.GenerationOf(attr->ino);
  }
  const auto ref = inodes_.Find(attr->ino);
  if (ref.has_value() && strong_.Has(ref->home)) {
    attr->is_settled = false;
  }
  if (for_kernel && ref.has_value() && ref->ino != ref->home) {
    kernel_.NoteSent(*attr);
  }
}

void VfsImpl::Forget(Ino ino, uint64_t count) {
  if (kernel_.NoteForgotten(ino, count)) {
    strong_.Remove(ino);
    ReclaimIfDue(ino);
  }
}

void VfsImpl::ReclaimIfDue(Ino ino) {
  // Its line in the work index is due, unless other mounts may have the file open for a while.
  if (open_set_.TakeOrphan(ino)) {
    env::Wake(options_.jobs);
    if (!policy_.has_other_writers) {
      worker_.RunNow();
    }
  }
}

Task<FsResult<FsSpace>> VfsImpl::StatFs() {
  auto space = co_await client_->Space();
  if (!space.ok()) {
    co_return ToErrno(space.error());
  }
  co_return FsSpace{.total_bytes = space->total_bytes,
                    .available_bytes = std::min(space->available_bytes, space->total_bytes)};
}

Vfs::Stats VfsImpl::GetStats() const {
  return {.files = files_->GetStats(),
          .remembered_inodes = inodes_.size(),
          .operations = operations_.load(std::memory_order_relaxed),
          .new_conflicts = conflict_watch_.count()};
}

}  // namespace kvfs::fs
