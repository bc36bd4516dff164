#include "fs/cache/prefetcher.h"

#include "fs/model/item_pages.h"
#include "fs/model/keys.h"
#include "kvcore/api/local_replica.h"
#include "kvcore/env/concurrently.h"

namespace kvfs::fs {
namespace {

constexpr env::JobKind kPrefetchJob{"cache-fetch", "fetch pinned files"};
constexpr size_t kConcurrentPrefetches = 64;
constexpr int64_t kGatherChangesMicros = 200'000;
constexpr int64_t kRetryPrefetchMicros = 30'000'000;

}  // namespace

Prefetcher::Prefetcher(client::Client* client, env::Env env, env::JobBoard* jobs, PinSet* pins,
                       FileUses* uses, ReplacedDirectories* replaced)
    : client_(client),
      replica_(client->local_replica()),
      env_(env),
      pins_(pins),
      uses_(uses),
      replaced_(replaced),
      window_(env.clock, env.scheduler),
      job_(env.scheduler, jobs,
           {.kind = kPrefetchJob,
            .pass = [this] { return RunPass(); },
            .pause_micros = kRetryPrefetchMicros,
            .begin = env::BackgroundJob::Begin::kOnRequest}) {}

void Prefetcher::Add(Work work) {
  constexpr size_t kMaxQueued = 262'144;
  work_.inodes.merge(work.inodes);
  work_.homes.merge(work.homes);
  work_.has_pins |= work.has_pins;
  work_.has_pin_names |= work.has_pin_names;
  work_.has_all_trees |= work.has_all_trees;
  if (work_.inodes.size() + work_.homes.size() > kMaxQueued) {
    work_ = {.has_pins = true, .has_all_trees = true};
  }
  Schedule();
}

void Prefetcher::Schedule() {
  const bool has_work = work_.has_pins || work_.has_pin_names || work_.has_all_trees ||
                        !work_.inodes.empty() || !work_.homes.empty();
  if (begun_ > progress_.passes || !has_work) {
    return;
  }
  const uint64_t connectivity = replica_->connectivity();
  const int64_t pause =
      connectivity != connectivity_ ? 0 : next_micros_ - env_.clock->MonotonicMicros();
  // After a failure no timer runs, so that an offline machine rests.
  if (connectivity != 0 && (progress_.outcome.ok() || pause <= 0)) {
    job_.RunIn(std::max(pause, kGatherChangesMicros));
  }
}

void Prefetcher::Check(InodeRef ref) {
  const std::lock_guard lock(mutex_);
  Add({.inodes = {{ref.ino, ref.home}}});
}

void Prefetcher::CheckBornIn(Ino directory) {
  const std::lock_guard lock(mutex_);
  Add({.homes = {directory}, .has_pins = true});
}

void Prefetcher::CheckPinNames() {
  const std::lock_guard lock(mutex_);
  Add({.has_pin_names = true});
}

void Prefetcher::Resume() {
  const std::lock_guard lock(mutex_);
  Schedule();
}

uint64_t Prefetcher::Hurry() {
  const std::lock_guard lock(mutex_);
  work_.awaits_incoming = true;
  job_.RunNow();
  return begun_ + 1;
}

Prefetcher::Progress Prefetcher::progress() const {
  const std::lock_guard lock(mutex_);
  return progress_;
}

Task<env::PassResult> Prefetcher::RunPass() {
  // Passes that find nothing to fetch take at most this share of the time.
  constexpr int64_t kPausePerPass = 20;
  const int64_t began = env_.clock->MonotonicMicros();
  Work work;
  {
    const std::lock_guard lock(mutex_);
    std::swap(work, work_);
    ++begun_;
    has_fetched_ = false;
    connectivity_ = replica_->connectivity();
  }
  Status outcome;
  if (replica_->cache()->is_on()) {
    outcome = co_await Do(&work);
  }
  const int64_t now = env_.clock->MonotonicMicros();
  const std::lock_guard lock(mutex_);
  progress_ = {begun_, outcome, outcome.ok() ? 0 : progress_.missing_bytes};
  next_micros_ = now + (has_fetched_ ? 0 : kPausePerPass * (now - began)) +
                 (outcome.ok() ? 0 : kRetryPrefetchMicros);
  Add(outcome.ok() ? Work() : std::move(work));
  co_return env::CheckedUnless(outcome);
}

std::vector<InodeRef> Prefetcher::Roots() const {
  const pb::Pins pins = pins_->Get();
  std::vector<InodeRef> roots;
  for (const pb::Pin& pin : pins.pins()) {
    if (!pin.is_vacant()) {
      roots.push_back({pin.ino(), pin.home()});
    }
  }
  return roots;
}

Task<Status> Prefetcher::ListBornIn(Ino directory, std::vector<InodeRef>* files) {
  constexpr uint32_t kInodesPerPage = 1024;
  const Bytes prefix = keys::InodePrefix();
  for (ItemPages pages(client_, keys::DirectoryPk(directory), prefix, keys::PrefixEnd(prefix),
                       kInodesPerPage);
       pages.HasMore();) {
    const auto items = co_await pages.Next();
    if (!items.ok()) {
      co_return ToJobStatus(items.error());
    }
    for (const client::Item& item : *items) {
      KVFS_CO_ASSIGN_OR_RETURN(const pb::Inode record, DecodeInode(item.value()));
      if (record.content().tree_depth() > 0 || uses_->IsKept(record.ino())) {
        files->push_back({record.ino(), directory});
      }
    }
  }
  co_return Status::Ok();
}

Task<Status> Prefetcher::Do(Work* work) {
  work->has_pins |= work->awaits_incoming;
  for (bool has_arrived = !work->awaits_incoming ||
                          (pins_->empty() && replica_->cache()->KeptFiles().empty());
       !has_arrived && !job_.is_stopping() && !replica_->is_any_disk_full();) {
    has_arrived = co_await replica_->AwaitIncoming(5 * kGatherChangesMicros);
  }
  if (work->awaits_incoming) {  // the files that those changes have named
    const std::lock_guard lock(mutex_);
    work->inodes.merge(work_.inodes);
  }
  KVFS_CO_ASSIGN_OR_RETURN(const auto newly_kept, co_await replaced_->PassOn(job_.stop()));
  for (const InodeRef& file : newly_kept) {
    work->inodes.emplace(file.ino, file.home);
  }
  Status worst;
  if (work->has_pins || work->has_pin_names) {
    worst = co_await pins_->Reconcile();
  }
  const uint64_t repairs = pins_->repairs();
  work->has_pins |= std::exchange(pin_repairs_, repairs) != repairs;
  std::vector<InodeRef> pinned = work->has_pins ? Roots() : std::vector<InodeRef>();
  std::vector<InodeRef> others;
  for (const auto& [ino, home] : work->inodes) {
    const InodeRef ref{ino, home};
    KVFS_CO_ASSIGN_OR_RETURN(const bool is_pinned, co_await pins_->Covers(ref));
    if (is_pinned ? !work->has_pins : ino != home) {
      (is_pinned ? pinned : others).push_back(ref);
    }
  }
  Status fetched = co_await CountMissing(pinned);
  KVFS_CO_RETURN_IF_ERROR(fetched);
  fetched = co_await FetchBelow(std::move(pinned), /*is_pinned=*/true);
  env::KeepWorst(&worst, fetched);

  const bool is_first = !pins_->Get().has_trees();
  if (is_first || work->has_all_trees) {
    others.assign(1, RootOf(client_));
    work->homes.clear();
  }
  for (const Ino home : work->homes) {
    const Status listed = co_await ListBornIn(home, &others);
    env::KeepWorst(&worst, listed);
  }
  fetched = co_await FetchBelow(std::move(others), /*is_pinned=*/false);
  if (fetched.ok() && is_first) {
    const std::function<void(pb::Pins*)> note = [](pb::Pins* pins) { pins->set_has_trees(true); };
    fetched = co_await pins_->Update(note);
  }
  env::KeepWorst(&worst, fetched);
  co_return worst;
}

Task<Status> Prefetcher::CountMissing(std::vector<InodeRef> roots) {
  uint64_t missing = 0;
  const FileVisitor count = [&](const std::vector<LoadedInode>* files) -> Task<Status> {
    for (const LoadedInode& file : *files) {
      KVFS_CO_ASSIGN_OR_RETURN(const uint64_t absent, co_await AbsentBytes(client_, &file));
      missing += absent;
    }
    co_await env::SleepFor(env_.scheduler, 1);  // lets other tasks have the thread
    co_return Status::Ok();
  };
  const Status counted = co_await VisitFiles(client_, std::move(roots), &count, job_.stop());
  const std::lock_guard lock(mutex_);
  progress_.missing_bytes = missing;
  co_return counted;
}

Task<Status> Prefetcher::FetchBelow(std::vector<InodeRef> roots, bool is_pinned) {
  Status worst;
  const FileVisitor fetch_all = [&](const std::vector<LoadedInode>* files) -> Task<Status> {
    const std::function<Task<Status>(size_t)> fetch = [&](size_t i) -> Task<Status> {
      const Status fetched = co_await FetchFile(&(*files)[i], is_pinned);
      const std::lock_guard lock(mutex_);
      env::KeepWorst(&worst, fetched);
      co_return fetched.code() == Code::kNoSpace ? fetched
                                                 : Status::Ok();  // others may be in reach
    };
    co_await env::SleepFor(env_.scheduler, 1);
    co_return co_await env::ForEachConcurrently(files->size(), kConcurrentPrefetches, fetch);
  };
  const Status visited = co_await VisitFiles(client_, std::move(roots), &fetch_all, job_.stop());
  env::KeepWorst(&worst, visited);
  co_return worst;
}

Task<Status> Prefetcher::FetchFile(const LoadedInode* file, bool is_pinned) {
  const bool is_kept = !is_pinned && uses_->KeepsIfItFits(file->record);
  const ChunkVisitor fetch_all = [&](const std::vector<FileChunk>* chunks) -> Task<Status> {
    if (is_pinned) {  // the pin may have been removed meanwhile
      const Result<bool> is_covered = co_await pins_->Covers(file->ref);
      if (!is_covered.ok() || !*is_covered) {
        co_return is_covered.status();
      }
    }
    const std::function<Task<Status>(size_t)> fetch = [&](size_t i) -> Task<Status> {
      const FileChunk& chunk = (*chunks)[i];
      if (!is_pinned && chunk.ref.level == 0 && !uses_->IsKept(file->ref.ino)) {
        co_return Status::Ok();  // it is being evicted
      }
      co_return co_await FetchChunk(&chunk, is_pinned);
    };
    co_return co_await env::ForEachConcurrently(chunks->size(), kConcurrentPrefetches, fetch);
  };
  const uint8_t lowest_level = is_pinned || is_kept ? 0 : 1;
  const Status fetched = co_await VisitChunks(client_, file, lowest_level, &fetch_all);
  if (is_kept && (fetched.code() == Code::kNoSpace || fetched.code() == Code::kNotFound)) {
    const auto now = co_await LoadInode(client_, file->ref);
    if (now.ok() && now->version == file->version) {  // a cache promises nothing
      uses_->StopKeeping(file->ref.ino);
      Check(file->ref);  // for its tree nodes
    }
    co_return Status::Ok();
  }
  if (fetched.code() != Code::kNotFound) {
    co_return fetched;
  }
  const auto now = co_await LoadInode(client_, file->ref);
  const bool is_lost = is_pinned && now.ok() && now->version == file->version;
  co_return is_lost ? fetched.Annotate("file '" + file->record.sole_link().name() + "'")
                    : Status::Ok();
}

Task<Status> Prefetcher::FetchChunk(const FileChunk* chunk, bool is_pinned) {
  const std::function<Task<Status>()> keep = [&]() -> Task<Status> {
    if (job_.is_stopping()) {
      co_return Status::Unavailable("the mount is stopping");
    }
    KVFS_CO_ASSIGN_OR_RETURN(const uint64_t bytes,
                             co_await replica_->cache()->Keep(chunk->id, chunk->ref));
    const std::lock_guard lock(mutex_);
    has_fetched_ |= bytes > 0;
    progress_.missing_bytes -= std::min(progress_.missing_bytes, is_pinned ? bytes : 0);
    co_return Status::Ok();
  };
  // The window must measure only the link.
  Task<Status> keeping = replica_->HasChunk(chunk->id) ? keep() : window_.Run(keep);
  co_return co_await keeping;
}

}  // namespace kvfs::fs
