#include "kvcore/journal/content/reference_keeper.h"

#include "kvcore/journal/log/keys.h"
#include "kvcore/journal/log/record_plan.h"
#include "kvcore/model/pk_items.h"

namespace kvfs::journal {
namespace {

using Kept = client::TreeRules::Kept;

constexpr size_t kContentJobsPerPage = 256;
constexpr size_t kFilesAtOnce = 16;
constexpr size_t kChunksAtOnce = 4;
constexpr int64_t kAskMicros = 100'000;  // at most, for a file that no reachable member has

// No trunk orders puts and drops here, so all puts have one stamp.
constexpr replication::PkState kPutStamp{.epoch = {}, .seq = 1};

}  // namespace

Result<ReferenceKeeper::Chunks> ReferenceKeeper::ChunksBelow(const client::ChunkDrop& node) const {
  KVFS_ASSIGN_OR_RETURN(const Bytes bytes,
                        shared_.journal->store()->Get(replication::ChunkDataKey(node.id)));
  return shared_.journal->tree()->rules()->ChunksBelow(node, bytes);
}

Result<ReferenceKeeper::Need> ReferenceKeeper::Find(const client::ChunkDrop& wanted,
                                                    const Chunks& tops) const {
  const client::TreeRules* const rules = shared_.journal->tree()->rules();
  Need need = Need::kNone;
  for (const client::ChunkDrop& chunk : tops) {
    if (chunk.ref == wanted.ref && chunk.id == wanted.id) {
      return Need::kNamed;
    }
    if (!rules->IsAbove(chunk.ref, wanted.ref)) {
      continue;
    }
    const Result<Chunks> below = ChunksBelow(chunk);
    if (below.status().code() == Code::kNotFound) {
      need = Need::kUnknown;
      continue;
    }
    KVFS_RETURN_IF_ERROR(below.status());
    KVFS_ASSIGN_OR_RETURN(const Need found, Find(wanted, *below));
    if (found == Need::kNamed) {
      return found;
    }
    need = std::max(need, found);
  }
  return need;
}

Result<ReferenceKeeper::Need> ReferenceKeeper::NeedOf(const pb::PendingDrop& drop) const {
  if (adopted_at_ != shared_.journal->content_job_count() || !shared_.journal->has_tree()) {
    return Need::kUnknown;  // a new copy may have no reference of its own yet
  }
  if (shared_.journal->has_salvage()) {
    return Need::kUnknown;  // a file that is about to be stated again may name it
  }
  const client::ChunkDrop chunk{IdOf(drop.reference()), RefOf(drop.reference())};
  // A mount that frees a deleted file ahead of its facts guards the drops.
  const Kept kept = drop.has_guard() ? Kept::kUnlessDeleted : Kept::kWithAncestor;
  KVFS_ASSIGN_OR_RETURN(Chunks tops, shared_.journal->tree()->TopChunks(chunk.ref, kept));
  if (drop.has_guard() && !tops.empty()) {  // it has come back, so its deleted content may show
    KVFS_ASSIGN_OR_RETURN(tops, shared_.journal->tree()->TopChunks(chunk.ref, Kept::kAll));
  }
  return Find(chunk, tops);
}

Result<bool> ReferenceKeeper::MayName(const client::ChunkDrop& chunk) const {
  KVFS_ASSIGN_OR_RETURN(const Chunks tops,
                        shared_.journal->tree()->TopChunks(chunk.ref, Kept::kWithAncestor));
  KVFS_ASSIGN_OR_RETURN(const Need need, Find(chunk, tops));
  return need != Need::kNone;
}

Task<Status> ReferenceKeeper::Refer(client::ChunkDrop chunk, Fetches fetches) {
  KVFS_CO_ASSIGN_OR_RETURN(const bool is_there, shared_.journal->store()->Contains(
                                                    replication::ChunkRefKey(chunk.id, chunk.ref)));
  if (is_there) {
    co_return Status::Ok();
  }
  pb::PendingDrop wanted;
  *wanted.mutable_reference() = ToReference(chunk);
  *wanted.mutable_stamp() = replication::ToProto(kPutStamp);
  KVFS_CO_ASSIGN_OR_RETURN(const bool is_here,
                           shared_.journal->store()->Contains(replication::ChunkDataKey(chunk.id)));
  if (!is_here) {
    const Fetches needed = chunk.ref.level > 0 ? Fetches::kTreeNodes : Fetches::kAll;
    if (fetches < needed) {
      co_return Status::Ok();
    }
    co_return co_await fetcher_->FetchFromAny(std::move(wanted));
  }
  replication::pb::PutChunkRequest put;
  put.set_id(wanted.reference().id());
  *put.add_refs() = wanted.reference().ref();
  *put.mutable_stamp() = wanted.stamp();
  co_return (co_await shared_.chunks->Put(std::move(put))).status();
}

Task<Result<bool>> ReferenceKeeper::Adopt(Chunks tops, Fetches fetches) {
  Status worst;
  bool has_all = true;
  for (std::vector<Chunks> open{std::move(tops)}; !open.empty() && !shared_.is_closing();) {
    const Chunks chunks = std::move(open.back());
    open.pop_back();
    std::vector<Status> outcomes(chunks.size());
    const std::function<Task<Status>(size_t)> refer = [&](size_t i) -> Task<Status> {
      outcomes[i] = co_await Refer(chunks[i], fetches);
      co_return Status::Ok();  // the other chunks may be within reach
    };
    (void)(co_await ForEachConcurrently(chunks.size(), kChunksAtOnce, refer)).ok();
    for (size_t i = 0; i < chunks.size(); ++i) {
      if (outcomes[i].code() == Code::kNotFound) {
        has_all = false;
      } else {
        env::KeepWorst(&worst, outcomes[i]);
      }
      Result<Chunks> below = chunks[i].ref.level > 0 ? ChunksBelow(chunks[i]) : Chunks();
      if (below.ok() && !below->empty()) {
        open.push_back(std::move(*below));
      } else if (below.status().code() != Code::kNotFound) {
        env::KeepWorst(&worst, below.status());
      }
    }
  }
  if (shared_.is_closing()) {
    co_return Status::Unavailable("the node is stopping");
  }
  KVFS_CO_RETURN_IF_ERROR(worst);
  co_return has_all;
}

Task<Result<bool>> ReferenceKeeper::AdoptAll(const pb::ContentJob* job, bool fetches) {
  const client::ChunkRef file{.home = job->home(), .ino = job->ino()};
  const TreeStore* const tree = shared_.journal->tree();
  KVFS_CO_ASSIGN_OR_RETURN(Chunks all, tree->TopChunks(file, Kept::kAll));
  if (!fetches) {
    co_return co_await Adopt(std::move(all), Fetches::kNothing);
  }
  KVFS_CO_ASSIGN_OR_RETURN(Chunks needed, tree->TopChunks(file, Kept::kUnlessDeleted));
  if (needed.size() < all.size()) {  // the others may have freed these, so none is missed
    const Result<bool> adopted = co_await Adopt(std::move(all), Fetches::kTreeNodes);
    KVFS_CO_RETURN_IF_ERROR(adopted.status());
  }
  const Fetches kinds = shared_.caches() ? Fetches::kTreeNodes : Fetches::kAll;
  KVFS_CO_ASSIGN_OR_RETURN(const bool has_chunks, co_await Adopt(std::move(needed), kinds));
  const Status restored = co_await inline_fetcher_->Fetch(file);
  if (restored.code() == Code::kNotFound) {
    co_return false;
  }
  KVFS_CO_RETURN_IF_ERROR(restored);
  co_return has_chunks;
}

// What a content still names is left out with all below it, so the cost follows the difference.
Task<Status> ReferenceKeeper::Release(const pb::ContentJob* job) {
  Chunks open;
  for (const pb::Reference& reference : job->released()) {
    KVFS_CO_RETURN_IF_ERROR(CheckReference(reference));
    open.push_back({IdOf(reference), RefOf(reference)});
  }
  const client::ChunkRef file{.home = job->home(), .ino = job->ino()};
  while (!open.empty()) {
    constexpr size_t kDropsPerBatch = 1024;
    const auto guard = co_await shared_.journal->LockWrites();
    KVFS_CO_ASSIGN_OR_RETURN(const Chunks tops,
                             shared_.journal->tree()->TopChunks(file, Kept::kAll));
    const Journal::Extent extent = shared_.journal->extent();
    const Counts unsettled = Ahead(extent.applied, extent.floor);
    std::vector<replication::StoreWrite> writes;
    replication::TreeChange change;
    while (!open.empty() && writes.size() < kDropsPerBatch) {
      const client::ChunkDrop chunk = open.back();
      open.pop_back();
      // References are added from the top down, so a version that came and went has none.
      KVFS_CO_ASSIGN_OR_RETURN(
          const bool is_there,
          shared_.journal->store()->Contains(replication::ChunkRefKey(chunk.id, chunk.ref)));
      if (!is_there) {
        continue;
      }
      KVFS_CO_ASSIGN_OR_RETURN(const Need need, Find(chunk, tops));
      if (need == Need::kNamed) {
        continue;
      }
      const Result<Chunks> below = chunk.ref.level > 0 ? ChunksBelow(chunk) : Chunks();
      if (below.ok()) {
        open.insert(open.end(), below->begin(), below->end());
      } else if (below.status().code() != Code::kNotFound) {
        co_return below.status();
      }
      change.drops.push_back(chunk);
      pb::PendingDrop drop;
      *drop.mutable_reference() = ToReference(chunk);
      drop.set_actor(job->actor());
      drop.set_counter(job->counter());
      writes.push_back(QueueDrop(std::move(drop), unsettled));
    }
    KVFS_CO_RETURN_IF_ERROR(
        shared_.journal->history()->Apply(std::move(writes), {}, change).status());
    shared_.journal->NoteDrops();
  }
  co_return Status::Ok();
}

Task<Result<bool>> ReferenceKeeper::RunJobs(bool fetches) {
  replication::LocalStore* const store = shared_.journal->store();
  const Bytes prefix = TablePrefix(Table::kContentJob);
  Status worst;
  bool has_jobs = false;
  for (Bytes next = prefix; !next.empty();) {
    std::vector<std::pair<Bytes, pb::ContentJob>> jobs;
    {
      const auto rows = store->Scan(next, replication::PrefixEnd(prefix));
      for (; rows->Valid() && jobs.size() < kContentJobsPerPage; rows->Next()) {
        if (waiting_.contains(Bytes(rows->key()))) {
          continue;
        }
        KVFS_CO_ASSIGN_OR_RETURN(pb::ContentJob job,
                                 ParseMessage<pb::ContentJob>(Bytes(rows->value())));
        jobs.emplace_back(rows->key(), std::move(job));
      }
      KVFS_CO_RETURN_IF_ERROR(rows->status());
      next = rows->Valid() ? Bytes(rows->key()) : Bytes();
    }
    has_jobs |= !jobs.empty();
    std::vector<Status> outcomes(jobs.size());
    std::vector<uint8_t> waits(jobs.size());
    const std::function<Task<Status>(size_t)> run = [&](size_t i) -> Task<Status> {
      auto& [key, job] = jobs[i];
      // All jobs of a file add the same references, and the first has done so.
      const bool is_repeated = !fetches && i > 0 && jobs[i - 1].second.ino() == job.ino();
      if (!is_repeated) {
        const Result<bool> has_all = co_await AdoptAll(&job, fetches);
        outcomes[i] = has_all.status();
        waits[i] = has_all.ok() && !*has_all ? 1 : 0;
      }
      if (!outcomes[i].ok() || (!fetches && job.released().empty())) {
        co_return Status::Ok();
      }
      outcomes[i] = co_await Release(&job);
      job.clear_released();
      // A job that lacks a chunk stays, in case a machine that has it comes back.
      const bool is_over = fetches && waits[i] == 0;
      std::vector<replication::StoreWrite> writes(
          1, replication::WriteOf(key,
                                  is_over ? std::nullopt : std::optional(job.SerializeAsString())));
      co_return outcomes[i].ok() ? store->Apply(std::move(writes), {}).status() : Status::Ok();
    };
    const Status ran = co_await ForEachConcurrently(jobs.size(), kFilesAtOnce, run);
    KVFS_CO_RETURN_IF_ERROR(ran);
    for (size_t i = 0; i < jobs.size(); ++i) {
      env::KeepWorst(&worst, outcomes[i]);
      if (waits[i] != 0 && outcomes[i].ok()) {
        waiting_.insert(std::move(jobs[i].first));
      }
    }
  }
  KVFS_CO_RETURN_IF_ERROR(worst);
  co_return has_jobs;
}

Task<Status> ReferenceKeeper::AddJobsForAllFiles() {
  replication::LocalStore* const store = shared_.journal->store();
  const Bytes prefix = TablePrefix(Table::kTreeRow);
  const auto rows = store->Scan(prefix, replication::PrefixEnd(prefix));
  const Dot fill{shared_.journal->actor(), 0};
  while (rows->Valid()) {
    std::vector<replication::StoreWrite> writes;
    for (size_t i = 0; rows->Valid() && i < kContentJobsPerPage; ++i, rows->Next()) {
      for (const client::ChunkRef& file : shared_.journal->tree()->rules()->FilesWithChunks(
               rows->key().substr(prefix.size()), rows->value())) {
        writes.push_back(ContentJobWrite(file.ino, {.home = file.home}, fill));
      }
    }
    const Status admitted = co_await store->Admit(64 * writes.size());
    KVFS_CO_RETURN_IF_ERROR(admitted);
    KVFS_CO_RETURN_IF_ERROR(store->Apply(std::move(writes), {}).status());
    const bool goes_on = co_await shared_.Sleep(1);  // lets other tasks have the thread
    if (!goes_on) {
      co_return Status::Unavailable("the node is stopping");
    }
  }
  shared_.journal->NoteContentJobs();
  co_return rows->status();
}

Fill ReferenceKeeper::fill() const {
  if (idle_at_ != shared_.journal->content_job_count()) {
    return Fill::kFetching;
  }
  if (!awaits_absent_) {
    return Fill::kDone;
  }
  // A member that has come since then has not been asked yet.
  return waiting_since_ == shared_.progress->connectivity() ? Fill::kAwaitsAbsent : Fill::kFetching;
}

void ReferenceKeeper::ResumeWaiting() {
  const uint64_t connectivity = shared_.progress->connectivity();
  const bool has_moved = waiting_since_.exchange(connectivity) != connectivity;
  const std::vector<env::NodeId> members = shared_.members->Get()->nodes;
  const bool has_changed = std::exchange(waiting_among_, members) != members;
  // The time covers a file that was replaced just when its chunks were asked for.
  if (!waiting_.empty() && (has_moved || has_changed || shared_.Now() >= resume_micros_)) {
    waiting_.clear();
    shared_.journal->NoteContentJobs();
  }
}

// The first pass needs no other machine, so a chunk that is out of reach holds up no drop.
Task<Result<bool>> ReferenceKeeper::Process() {
  constexpr int64_t kPausePerPass = 100;
  constexpr int64_t kMinPauseMicros = 2'000'000;
  const bool is_first_pass = std::exchange(is_first_pass_, false);
  ResumeWaiting();
  const uint64_t count = shared_.journal->content_job_count();
  bool has_worked = false;
  if (idle_at_ != count && shared_.journal->has_tree()) {
    if (adopted_at_ != count) {
      const Result<bool> adopted = co_await RunJobs(/*fetches=*/false);
      KVFS_CO_RETURN_IF_ERROR(adopted.status());
      adopted_at_ = count;
      shared_.journal->NoteDrops();
    }
    const bool had_waiting = !waiting_.empty();
    const int64_t began = shared_.Now();
    KVFS_CO_ASSIGN_OR_RETURN(has_worked, co_await RunJobs(/*fetches=*/true));
    if (is_first_pass && !waiting_.empty()) {  // it runs before the members are connected
      waiting_.clear();
      co_return false;
    }
    if (!had_waiting) {
      // A first copy that has left a few files must not wait for a multiple of its whole time.
      const int64_t took = std::min(shared_.Now() - began, kAskMicros * std::ssize(waiting_));
      resume_micros_ = shared_.Now() + std::max(kMinPauseMicros, kPausePerPass * took);
    }
    awaits_absent_ = !waiting_.empty() && (!shared_.progress->ReachesAll() ||
                                           waiting_since_ != shared_.progress->connectivity());
    idle_at_ = count;
    shared_.journal->NoteDrops();
  }
  if (awaits_absent_) {
    co_return Status::Unavailable("the machines that have the rest of the content are unreachable");
  }
  const bool has_completed_jobs = has_worked && waiting_.empty();
  co_return has_completed_jobs;
}

}  // namespace kvfs::journal
