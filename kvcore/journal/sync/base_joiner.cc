#include "kvcore/journal/sync/base_joiner.h"

#include "kvcore/journal/convert/base_item.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/messages.h"

namespace kvfs::journal {

Status BaseJoiner::Note(env::NodeId peer, const pb::BaseState& state) {
  {
    const std::lock_guard lock(mutex_);
    peers_[peer].reported = state.digest();
  }
  KVFS_ASSIGN_OR_RETURN(const bool is_news, shared_.base->NoteDigest(peer, state.digest()));
  if (is_news || (state.is_retired() && !shared_.base->is_retired())) {
    shared_.changed->Notify();
    env::Wake(shared_.jobs);  // an idle stream would not ask
  }
  return Status::Ok();
}

bool BaseJoiner::HasMet(env::NodeId peer) const {
  if (shared_.base->IsSharedWith(peer)) {
    return true;
  }
  const std::lock_guard lock(mutex_);
  const auto found = peers_.find(peer);
  return found != peers_.end() && found->second.met == found->second.reported;
}

Task<Status> BaseJoiner::Meet(env::NodeId peer, pb::BaseState state, uint64_t order) {
  if (state.is_retired()) {
    co_return co_await CopyOrRetire(peer, state.digest(), order);
  }
  if (!shared_.journal->has_tree()) {
    co_return CopyingError();
  }
  if (shared_.base->is_retired() || shared_.base->state().digest() == state.digest()) {
    co_return Status::Ok();
  }
  if (const std::lock_guard lock(mutex_); peers_[peer].met == state.digest()) {
    co_return Status::Ok();
  }
  // The peer's base comes before its records. Otherwise a record could replace a value that arrives
  // later, which would then stay as a conflict.
  const Status joined = co_await Join(peer, order);
  KVFS_CO_RETURN_IF_ERROR(joined);
  {
    const std::lock_guard lock(mutex_);
    peers_[peer].met = state.digest();
  }
  shared_.changed->Notify();
  env::Wake(shared_.jobs);
  co_return Status::Ok();
}

// A node with another base was no member when the others agreed, so it needs their tree.
Task<Status> BaseJoiner::CopyOrRetire(env::NodeId peer, uint64_t digest, uint64_t order) {
  Journal* const journal = shared_.journal;
  BaseStore* const base = shared_.base;
  if (!base->is_retired()) {
    const auto guard = co_await journal->LockWrites();
    if (base->state().digest() == digest) {
      KVFS_CO_RETURN_IF_ERROR(base->Retire(digest));
      shared_.changed->Notify();
    }
  }
  const Frontier floor = shared_.progress->OfPeer(peer, Stage::kFloor);
  if (base->is_retired() && journal->has_tree() && journal->HasApplied(floor)) {
    co_return Status::Ok();
  }
  const Status copied = co_await copier_->CopyIfNeeded(peer, floor, order, digest);
  KVFS_CO_RETURN_IF_ERROR(copied);
  shared_.progress->Advance(Stage::kFloor, floor, order);
  shared_.changed->Notify();
  co_return co_await syncer_->SyncNow();
}

Task<Result<pb::BasePage>> BaseJoiner::AskFor(env::NodeId peer, Bytes pk, Bytes after) {
  constexpr int64_t kBasePageMicros = 30'000'000;
  pb::FetchRequest request;
  request.mutable_base_page()->set_pk(std::move(pk));
  request.mutable_base_page()->set_after(std::move(after));
  Bytes body = request.SerializeAsString();
  const Result<Bytes> answer = co_await shared_.peers->Call(
      peer, replication::Method::kJournalFetch, std::move(body), kBasePageMicros);
  co_return ParseMessage<pb::BasePage>(answer);
}

Task<Result<BasePart>> BaseJoiner::FetchKey(env::NodeId peer, Bytes pk) {
  KVFS_CO_RETURN_IF_ERROR(replication::CheckUserPk(pk));
  BasePart part{.pk = pk, .key = {}};
  for (bool has_more = true; has_more;) {
    const Bytes after = part.items.empty() ? Bytes() : part.items.rbegin()->first;
    KVFS_CO_ASSIGN_OR_RETURN(pb::BasePage page, co_await AskFor(peer, pk, after));
    // The pages of one key must all be of one state.
    if (page.keys_size() != 1 || (!after.empty() && HasNewsFor(page.keys(0).known(), part.key))) {
      co_return Status::Busy("the peer's files from before the conversion have just changed");
    }
    part.key = page.keys(0).known();
    for (pb::BasePage::Item& item : *page.mutable_items()) {
      if (item.ck() != replication::kStrongCk) {
        KVFS_CO_RETURN_IF_ERROR(replication::CheckBranchCk(item.ck()));
      }
      part.items[item.ck()] = std::move(*item.mutable_values());
    }
    has_more = page.more() && !page.items().empty();
  }
  co_return part;
}

// Unless they are very large, all keys change in one batch, so no move is seen half done.
Task<Status> BaseJoiner::JoinKeys(env::NodeId peer, const std::vector<Bytes>* pks) {
  constexpr size_t kKeysAtOnce = 32;
  constexpr uint64_t kBytesPerBatch = 8U << 20;
  std::vector<BasePart> parts;
  uint64_t bytes = 0;
  for (size_t first = 0; first < pks->size(); first += kKeysAtOnce) {
    std::vector<BasePart> fetched(std::min(kKeysAtOnce, pks->size() - first));
    const std::function<Task<Status>(size_t)> fetch = [&](size_t i) -> Task<Status> {
      KVFS_CO_ASSIGN_OR_RETURN(fetched[i], co_await FetchKey(peer, (*pks)[first + i]));
      co_return Status::Ok();
    };
    const Status status = co_await ForEachConcurrently(fetched.size(), kKeysAtOnce, fetch);
    KVFS_CO_RETURN_IF_ERROR(status);
    bytes += BytesIn(fetched);
    std::ranges::move(fetched, std::back_inserter(parts));
    if (bytes >= kBytesPerBatch || first + kKeysAtOnce >= pks->size()) {
      const Status admitted = co_await shared_.journal->store()->Admit(std::exchange(bytes, 0));
      KVFS_CO_RETURN_IF_ERROR(admitted);
      const auto guard = co_await shared_.journal->LockWrites();
      const Status sealed = co_await shared_.journal->SealLocked();
      KVFS_CO_RETURN_IF_ERROR(sealed);
      KVFS_CO_RETURN_IF_ERROR(shared_.base->Join(std::exchange(parts, {})));
    }
  }
  co_return Status::Ok();
}

Task<Status> BaseJoiner::Join(env::NodeId peer, uint64_t order) {
  Frontier old_records;
  std::vector<Bytes> newer;
  Bytes after;
  for (bool has_more = true; has_more;) {
    KVFS_CO_ASSIGN_OR_RETURN(const pb::BasePage page, co_await AskFor(peer, Bytes(), after));
    JoinInto(&old_records, replication::FromProto(page.floor()));
    for (const pb::BasePage::Key& key : page.keys()) {
      KVFS_CO_ASSIGN_OR_RETURN(const pb::BaseKey own, shared_.base->KeyOf(key.pk()));
      if (key.pk() > after && HasNewsFor(key.known(), own)) {
        newer.push_back(key.pk());
      }
      after = std::max(after, key.pk());
    }
    has_more = page.more() && !page.keys().empty();
  }
  const Status joined = co_await JoinKeys(peer, &newer);
  KVFS_CO_RETURN_IF_ERROR(joined);
  {
    const auto guard = co_await shared_.journal->LockWrites();
    if (shared_.base->is_retired()) {
      co_return Status::Ok();
    }
    KVFS_CO_RETURN_IF_ERROR(shared_.journal->SkipOldRecords(old_records, order));
  }
  shared_.progress->Advance(Stage::kMerged, old_records);
  shared_.progress->Advance(Stage::kFloor, old_records, order);
  co_return co_await syncer_->SyncNow();
}

}  // namespace kvfs::journal
