#include "fs/cache/loss_check.h"

#include <algorithm>

#include "fs/model/keys.h"
#include "fs/names/paths.h"
#include "kvcore/api/local_replica.h"

namespace kvfs::fs {
namespace {

constexpr env::JobKind kLossJob{"content-check", "find the content of all files"};
constexpr size_t kMaxLostFiles = 100'000;
constexpr int64_t kMinLossPauseMicros = 200'000;
constexpr int64_t kPausePerLostFileMicros = 1000;
constexpr int64_t kRetryLossMicros = 30'000'000;

// Fails with kNotFound if no machine has them. This one may have withheld them while the file was
// deleted.
Task<Status> LocateInlineBytes(client::Client* client, const LoadedInode* file) {
  if (!HasInlineBytes(file->record)) {
    co_return Status::Ok();
  }
  std::vector<client::ItemKey> wanted;
  wanted.emplace_back(keys::DirectoryPk(file->ref.home), keys::Inline(file->ref.ino));
  KVFS_CO_ASSIGN_OR_RETURN(const auto items, co_await client->GetMany(std::move(wanted)));
  co_return items.front().has_value() ? Status::Ok() : Status::NotFound("no machine has the bytes");
}

}  // namespace

LossCheck::LossCheck(client::Client* client, env::Env env, env::JobBoard* jobs, PinSet* state)
    : client_(client),
      replica_(client->local_replica()),
      env_(env),
      jobs_(jobs),
      state_(state),
      running_(env.scheduler),
      job_(env.scheduler, jobs,
           {.kind = kLossJob,
            .pass = [this] { return RunPass(); },
            .pause_micros = kRetryLossMicros,
            .begin = env::BackgroundJob::Begin::kOnRequest}) {}

void LossCheck::Start() {
  const pb::Pins stored = state_->Get();
  const client::ContentCache::Keepers keepers = replica_->cache()->keepers();
  const std::lock_guard lock(mutex_);
  for (const pb::LostFile& file : stored.lost()) {
    lost_[file.ino()].home = file.home();
  }
  lost_count_ = lost_.size();
  // Among full machines a change arrives with its content. That does not hold for the changes that
  // a new store has from a damaged one.
  const bool has_doubt = keepers.has_thin || !lost_.empty() || stored.checked_keepers() == 0;
  checked_ = has_doubt ? stored.checked_keepers() : keepers.digest;
}

void LossCheck::Check(InodeRef file) {
  const std::lock_guard lock(mutex_);
  if (suspects_.size() < kMaxLostFiles) {
    suspects_.emplace(file.ino, file.home);
  }
  stuck_at_ = 0;
  Schedule();
}

void LossCheck::CheckAll() {
  const std::lock_guard lock(mutex_);
  checked_ = stuck_at_ = 0;
  Schedule();
}

void LossCheck::Resume() {
  const std::lock_guard lock(mutex_);
  Schedule();
}

bool LossCheck::NeedsWalk() const {
  const client::ContentCache::Keepers keepers = replica_->cache()->keepers();
  return !replica_->cache()->is_on() && !keepers.is_fetching && lost_count_ < kMaxLostFiles &&
         checked_ != keepers.digest;
}

void LossCheck::Schedule() {
  const uint64_t connectivity = replica_->connectivity();
  if (connectivity == 0 || (connectivity == stuck_at_ && lost_count_ == 0 &&
                            env_.clock->MonotonicMicros() < retry_micros_)) {
    return;
  }
  if (has_failed_ || lost_count_ > 0 || !suspects_.empty() || NeedsWalk()) {
    job_.RunIn(std::max(pause_micros_, kMinLossPauseMicros));
  }
}

Task<env::PassResult> LossCheck::RunPass() {
  constexpr int64_t kPausePerPass = 20;
  const auto guard = co_await running_.Lock();
  const int64_t began = env_.clock->MonotonicMicros();
  const uint64_t connectivity = replica_->connectivity();
  std::map<Ino, Ino> suspects;
  bool may_walk = false;
  {
    const std::lock_guard lock(mutex_);
    suspects.swap(suspects_);
    may_walk = connectivity != 0 && (connectivity != stuck_at_ || began >= retry_micros_);
  }
  Status outcome = co_await Recheck(suspects);
  const int64_t rechecked = env_.clock->MonotonicMicros();
  if (may_walk) {
    const Status walked = co_await Walk();
    env::KeepWorst(&outcome, walked);
  }
  const Status saved = co_await Save();
  env::KeepWorst(&outcome, saved);
  // An absent machine is normal, and its return changes the connectivity.
  const bool has_failed = !outcome.ok() && outcome.code() != Code::kUnavailable;
  Status problem = has_failed ? outcome : Status::Ok();
  if (!lost_.empty()) {
    problem = co_await Describe();
  }
  env::Job(jobs_, kLossJob).Report(problem, kRetryLossMicros);

  const int64_t now = env_.clock->MonotonicMicros();
  const std::lock_guard lock(mutex_);
  lost_count_ = lost_.size();
  // A pass that has waited for other machines has cost little, unless it has looked at many files.
  const int64_t longest = std::max(kRetryLossMicros, kPausePerLostFileMicros * std::ssize(lost_));
  pause_micros_ =
      has_failed ? kRetryLossMicros : std::min(longest, kPausePerPass * (rechecked - began));
  if (!outcome.ok()) {
    suspects_.merge(suspects);
  }
  has_failed_ = has_failed;
  if (has_failed) {
    Schedule();
  } else if (!outcome.ok() && may_walk) {
    stuck_at_ = connectivity;
    retry_micros_ = now + kRetryLossMicros + kPausePerPass * (now - began);
  }
  co_return env::PassEnd::kUnreported;  // reported above, since List() calls this too
}

Task<Status> LossCheck::Recheck(std::map<Ino, Ino> suspects) {
  for (const auto& [ino, loss] : lost_) {
    suspects.emplace(ino, loss.home);
  }
  Status worst;
  for (auto at = suspects.begin(); at != suspects.end() && !job_.is_stopping(); ++at) {
    const InodeRef ref{at->first, at->second};
    const auto file = co_await LoadInode(client_, ref);
    if (file.ok() && file->record.nlink() > 0) {
      const Status examined = co_await Examine(&*file);
      env::KeepWorst(&worst, examined);
    } else if (file.ok() || file.error() == Errno(ENOENT)) {
      lost_.erase(ref.ino);
    } else {
      env::KeepWorst(&worst, ToJobStatus(file.error()));
    }
  }
  co_return worst;
}

Task<Status> LossCheck::Walk() {
  {
    const std::lock_guard lock(mutex_);
    lost_count_ = lost_.size();
    if (!NeedsWalk()) {
      co_return Status::Ok();
    }
    checked_ = replica_->cache()->keepers().digest;  // now, so that a CheckAll() meanwhile counts
  }
  const FileVisitor examine_all = [&](const std::vector<LoadedInode>* files) -> Task<Status> {
    for (const LoadedInode& file : *files) {
      const Status examined = co_await Examine(&file);
      KVFS_CO_RETURN_IF_ERROR(examined);
    }
    co_await env::SleepFor(env_.scheduler, 1);  // lets other tasks have the thread
    co_return lost_.size() < kMaxLostFiles ? Status::Ok() : Status::Busy("the list is full");
  };
  std::vector<InodeRef> roots(1, RootOf(client_));
  const Status walked = co_await VisitFiles(client_, std::move(roots), &examine_all, job_.stop());
  if (!walked.ok()) {
    const std::lock_guard lock(mutex_);
    checked_ = 0;
  }
  co_return lost_.size() < kMaxLostFiles ? walked : Status::Ok();
}

Task<Status> LossCheck::Examine(const LoadedInode* file) {
  constexpr int64_t kAwaitDeletionMicros = 5'000'000;
  Loss loss{file->ref.home, file->version, replica_->connectivity()};
  const auto known = lost_.find(file->ref.ino);
  if (known != lost_.end() && known->second.version == loss.version &&
      known->second.connectivity == loss.connectivity && !replica_->HasChunk(known->second.chunk)) {
    co_return Status::Ok();
  }
  const ChunkVisitor locate_all = [&](const std::vector<FileChunk>* chunks) -> Task<Status> {
    for (const FileChunk& chunk : *chunks) {
      if (job_.is_stopping()) {
        co_return Status::Unavailable("the mount is stopping");
      }
      if (!replica_->HasChunk(chunk.id)) {
        loss.chunk = chunk.id;
        const Status located = co_await replica_->cache()->Locate(chunk.id);
        KVFS_CO_RETURN_IF_ERROR(located);
      }
    }
    co_return Status::Ok();
  };
  Status located = co_await LocateInlineBytes(client_, file);
  if (located.ok()) {
    located = co_await VisitChunks(client_, file, 0, &locate_all, AbsentNodes::kRead);
  }
  const bool is_only_on_absent = located.code() == Code::kUnavailable && !job_.is_stopping() &&
                                 replica_->cache()->keepers().awaits_absent;
  if (located.code() != Code::kNotFound && !is_only_on_absent) {
    if (located.ok()) {
      lost_.erase(file->ref.ino);
    }
    co_return located;
  }
  // Another machine may have dropped the chunk because it has replaced or deleted the file.
  const bool is_current = co_await replica_->AwaitIncoming(kAwaitDeletionMicros);
  const auto now = co_await LoadInode(client_, file->ref);
  if (!is_current) {
    co_return Status::Unavailable("changes are still arriving");
  }
  if (!now.ok()) {
    co_return now.error() == Errno(ENOENT) ? Status::Ok() : ToJobStatus(now.error());
  }
  if (now->version != file->version) {
    Check(file->ref);
  } else if (known != lost_.end() || lost_.size() < kMaxLostFiles) {
    lost_[file->ref.ino] = loss;
  }
  co_return Status::Ok();
}

Task<Status> LossCheck::Save() {
  const pb::Pins stored = state_->Get();
  uint64_t checked = stored.checked_keepers();
  if (replica_->cache()->keepers().has_thin || !lost_.empty()) {  // else Start() ignores it
    const std::lock_guard lock(mutex_);
    checked = checked_;
  }
  if (checked == stored.checked_keepers() &&
      std::ranges::equal(stored.lost(), lost_, {}, &pb::LostFile::ino,
                         &std::pair<const Ino, Loss>::first)) {
    co_return Status::Ok();
  }
  const std::function<void(pb::Pins*)> note = [&](pb::Pins* state) {
    state->set_checked_keepers(checked);
    state->clear_lost();
    for (const auto& [ino, loss] : lost_) {
      pb::LostFile* const file = state->add_lost();
      file->set_ino(ino);
      file->set_home(loss.home);
    }
  };
  co_return co_await state_->Update(note);
}

Task<std::string> LossCheck::PathOf(InodeRef file) {
  const auto inode = co_await LoadInode(client_, file);
  if (!inode.ok() || !inode->record.has_sole_link()) {
    co_return "inode " + std::to_string(file.ino);
  }
  const auto path = co_await PathOfDirectory(client_, inode->record.sole_link().parent());
  co_return (path.ok() ? *path : "?") + "/" + inode->record.sole_link().name();
}

Task<Result<LossCheck::Listing>> LossCheck::List() {
  if (replica_->cache()->keepers().is_fetching) {
    co_return Status::Busy(
        "this machine is still fetching content; run `kvfs status` to follow it");
  }
  (void)(co_await RunPass()).ok();
  const auto guard = co_await running_.Lock();
  Listing listing{.paths = {}, .has_more = lost_.size() == kMaxLostFiles};
  for (const auto& [ino, loss] : lost_) {
    const InodeRef file{ino, loss.home};
    std::string path = co_await PathOf(file);
    listing.paths.push_back(std::move(path));
  }
  std::ranges::sort(listing.paths);
  co_return listing;
}

Task<Status> LossCheck::Describe() {
  const InodeRef first{lost_.begin()->first, lost_.begin()->second.home};
  const std::string example = co_await PathOf(first);
  const size_t others = lost_.size() - 1;
  co_return Status::Corruption(
      std::string(replica_->isolation() == 0 ? "no machine" : "no reachable machine") +
      " has the content of " + example +
      (others == 0 ? ""
                   : std::string(lost_.size() == kMaxLostFiles ? " and at least " : " and ") +
                         std::to_string(others) + (others == 1 ? " other file" : " other files")) +
      "; `kvfs missing` on that machine lists such files");
}

}  // namespace kvfs::fs
