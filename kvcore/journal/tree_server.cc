#include "kvcore/journal/tree_server.h"

#include <algorithm>

#include "kvcore/base/coding.h"
#include "kvcore/journal/log/keys.h"
#include "kvcore/journal/log/record.h"
#include "kvcore/model/messages.h"
#include "kvcore/model/store_items.h"
#include "kvcore/versioning/merge.h"

namespace kvfs::journal {
namespace {

using replication::Level;
using replication::Method;
using replication::pb::TreeCommitReply;
using replication::pb::TreeCommitRequest;
using replication::pb::TreeReadReply;
using replication::pb::TreeReadRequest;
using replication::pb::TreeService;
using replication::pb::TreeTerms;

// The client then tries another member.
constexpr int64_t kAwaitTreeMicros = 1'000'000;
// A majority that returns within this time, as after a restart, causes no conflict.
constexpr int64_t kBeforeDegradingMicros = 2'000'000;
constexpr int64_t kServeMicros = 10'000'000;
constexpr uint32_t kMaxServedItems = 10'000;
constexpr size_t kMaxServedBytes = 4U << 20;

Level LevelOf(const TreeTerms& terms) {
  return static_cast<Level>(std::min(terms.level(), static_cast<uint32_t>(Level::kAll)));
}

void AddItem(ByteView ck, const client::Item* item, TreeReadReply* reply) {
  replication::pb::Entry* const entry = reply->add_items();
  entry->set_ck(Bytes(ck));
  if (item == nullptr) {
    return;
  }
  versioning::VersionedValue value{.siblings = item->siblings, .context = {}};
  for (const client::Sibling& one : value.siblings) {
    value.context = versioning::Join(value.context, {one.dot});
  }
  versioning::Encode(value, entry->mutable_value());
}

Status CheckReadable(replication::LocalStore* store, const TreeReadRequest& request,
                     const replication::Realm& realm) {
  replication::StoreItems items(store);
  replication::pb::ReadRequest read;
  // The last round checks the scan.
  for (int i = 0; i <= request.keys_size() && !realm.is_everything(); ++i) {
    read.set_pk(i < request.keys_size() ? request.keys(i).pk() : request.scan().pk());
    if (!read.pk().empty()) {
      KVFS_RETURN_IF_ERROR(CheckRead(&items, read, realm));
    }
  }
  return Status::Ok();
}

// The chunks borrow from `request`.
Result<client::Commit> CommitOf(replication::LocalStore* store, const TreeCommitRequest& request,
                                const replication::Realm& realm) {
  client::Commit commit;
  commit.sync = request.sync();
  commit.may_use_reserve = request.may_use_reserve();
  replication::StoreItems items(store);
  for (const Bytes& body : request.txns()) {
    KVFS_ASSIGN_OR_RETURN(const auto txn, replication::Parse<replication::pb::SubmitRequest>(body));
    commit.txns.push_back(replication::TxnOf(txn));
    if (!realm.is_everything()) {
      KVFS_RETURN_IF_ERROR(CheckChange(&items, commit.txns.back(), realm));
    }
  }
  for (const auto* chunks : {&request.puts(), &request.drops()}) {
    for (const TreeCommitRequest::Chunk& chunk : *chunks) {
      pb::Reference reference;
      reference.set_id(chunk.id());
      *reference.mutable_ref() = chunk.ref();
      if (!CheckReference(reference).ok() ||
          (chunk.has_data() && Sha256(chunk.data()) != IdOf(reference))) {
        return Status::InvalidArgument("invalid message from a peer: malformed chunk");
      }
      if (chunks == &request.drops()) {
        commit.drops.push_back({IdOf(reference), RefOf(reference)});
      } else {
        commit.chunks.push_back(
            {IdOf(reference), RefOf(reference),
             chunk.has_data() ? std::optional<ByteView>(chunk.data()) : std::nullopt});
      }
    }
  }
  return commit;
}

// Returns the transaction that records the operation, so that no member carries it out again, and
// forgets the session's finished ones. An operation 0 only does the latter.
Result<client::Txn> RecordOperation(LocalFirstClient* client, const TreeCommitRequest& request) {
  const auto ck_of = [](uint64_t sequence) {
    Bytes ck(1, replication::kFirstUserCk);
    PutBigEndian64(&ck, sequence);
    return ck;
  };
  client::Txn txn;
  txn.pk = kOperationsPk;
  PutBigEndian64(&txn.pk, request.op().session());
  KVFS_ASSIGN_OR_RETURN(const client::ScanPage finished,
                        client->ReadRange(txn.pk, {}, ck_of(request.finished()), kMaxServedItems));
  for (const client::Item& item : finished.items) {
    txn.writes.push_back({client::Write::Kind::kErase, item.ck, {}});
  }
  if (request.op().sequence() != 0) {
    txn.asserts.push_back({client::Assert::Kind::kAbsent, ck_of(request.op().sequence()), {}});
    txn.writes.push_back({client::Write::Kind::kPut, ck_of(request.op().sequence()), {}});
  }
  return txn;
}

void AddOutcomes(const client::CommitResult& result, size_t txns, TreeCommitReply* reply) {
  for (size_t i = 0; i < txns; ++i) {
    replication::pb::Outcome* const outcome = reply->add_outcomes();
    if (!result.status.ok() && i == result.failed_txn) {
      outcome->set_conflict(true);
      outcome->set_failed_assert(static_cast<uint32_t>(result.failed_assert));
      return;
    }
    const client::VersionId version =
        i < result.versions.size() ? result.versions[i] : kOutdatedVersion;
    outcome->set_version_high(version.high);
    outcome->set_version_low(version.low);
  }
}

}  // namespace

bool TreeServer::Serves(Method method) {
  return method == Method::kTreeRead || method == Method::kTreeCommit;
}

bool TreeServer::ChangesHistory(const Bytes& body) const {
  const replication::TreeHistory* const history = shared_.journal->history();
  TreeReadRequest request;
  return history != nullptr && request.ParseFromString(body) && request.has_history() &&
         history->IsChange(request.history());
}

int64_t TreeServer::Deadline() const { return shared_.Now() + kServeMicros; }

Task<Result<Bytes>> TreeServer::Handle(Method method, Bytes body, replication::Realm realm,
                                       int64_t joined_millis) {
  const Result<Bytes> message = std::move(body);
  if (method == Method::kTreeRead) {
    KVFS_CO_ASSIGN_OR_RETURN(auto request, ParseMessage<TreeReadRequest>(message));
    if (request.has_history()) {
      TreeReadReply reply;
      KVFS_CO_ASSIGN_OR_RETURN(*reply.mutable_history(),
                               co_await AskHistory(&request, realm, joined_millis));
      co_return reply.SerializeAsString();
    }
    KVFS_CO_ASSIGN_OR_RETURN(const auto reply, co_await Read(std::move(request), realm));
    co_return reply.SerializeAsString();
  }
  KVFS_CO_ASSIGN_OR_RETURN(auto request, ParseMessage<TreeCommitRequest>(message));
  KVFS_CO_ASSIGN_OR_RETURN(const auto reply, co_await Commit(std::move(request), realm));
  co_return reply.SerializeAsString();
}

Task<void> TreeServer::Close() {
  if (client_ != nullptr) {
    co_await client_->Close();
  }
}

// ---- Terms ----

// Opening enables the journal, so it waits until some node derives its tree.
Task<Result<LocalFirstClient*>> TreeServer::OpenClient() {
  if (!shared_.unwatched_peers->derives_tree() || !shared_.is_member() ||
      replicator_->is_converting() || shared_.is_closing()) {
    co_return Status::Unavailable("this node has no derived tree");
  }
  const auto guard = co_await open_lock_.Lock();
  if (client_ == nullptr) {
    LocalFirstOptions options;
    options.warm_up_micros = 0;
    options.takes_inodes = false;
    options.cluster.timeout_micros = kServeMicros;
    Task<Result<std::unique_ptr<LocalFirstClient>>> opening = open_(options);
    Result<std::unique_ptr<LocalFirstClient>> opened = co_await opening;
    if (!opened.ok()) {
      co_return Status::Unavailable(opened.status().message());
    }
    client_ = std::move(*opened);
  }
  co_return client_.get();
}

Task<bool> TreeServer::HasMajority() {
  const Progress& progress = *shared_.progress;
  if (progress.ReachesMajority()) {
    co_return true;
  }
  int64_t since = 0;
  {
    const std::lock_guard lock(mutex_);
    if (const uint64_t now = progress.connectivity(); cut_since_.connectivity != now) {
      cut_since_ = {.connectivity = now, .micros = shared_.Now()};
    }
    since = cut_since_.micros;
  }
  const std::function<bool()> reaches = [&] { return progress.ReachesMajority(); };
  co_return co_await shared_.changed->Await(reaches,
                                            since + kBeforeDegradingMicros - shared_.Now());
}

bool TreeServer::MeetsLevel(const TreeTerms& terms, const Frontier& records) const {
  const Progress& progress = *shared_.progress;
  return !IsWide(LevelOf(terms)) ||
         ElectorateAt(LevelOf(terms), {}, shared_.members->placement()->ElectorateOf(0))
             .HasMajority([&](env::NodeId node) { return progress.Holds(node, records); });
}

Task<Status> TreeServer::AwaitLevel(const TreeTerms* terms) {
  const Frontier records = shared_.journal->extent().applied;
  const std::function<bool()> is_met = [&] { return MeetsLevel(*terms, records); };
  const bool is_held = co_await shared_.changed->Await(is_met, kServeMicros);
  co_return is_held ? Status::Ok()
                    : Status::Unavailable("not all replicas that the level needs have answered");
}

Task<Result<LocalFirstClient*>> TreeServer::Admit(const TreeTerms* terms, TreeService* served) {
  KVFS_CO_ASSIGN_OR_RETURN(LocalFirstClient* const client, co_await OpenClient());
  // The client must never go back, also when it changes the member.
  const Frontier seen = replication::FromProto(terms->seen());
  const std::function<bool()> is_current = [&] {
    return client->has_tree() && shared_.journal->HasApplied(seen);
  };
  const bool can_serve = co_await shared_.changed->Await(is_current, kAwaitTreeMicros);
  if (!can_serve) {
    co_return Status::Unavailable("this replica lacks changes that the client has seen");
  }
  const bool has_majority = co_await HasMajority();
  if (!MeetsLevel(*terms, {})) {
    co_return Status::Unavailable("not all replicas that the level needs are reachable");
  }
  served->set_lacks_majority(!has_majority && !terms->is_degraded());
  served->set_is_degraded(!has_majority && terms->is_degraded());
  co_return client;
}

Task<Status> TreeServer::TellSeen(const TreeTerms* terms, TreeService* served) {
  // The client may have read the burst of this node's mount, and must find that on any member.
  const Status sealed = co_await shared_.journal->Seal();
  KVFS_CO_RETURN_IF_ERROR(sealed);
  const Journal::Extent extent = shared_.journal->extent();
  replication::ToProto(Ahead(extent.applied, extent.floor), served->mutable_seen());
  for (const replication::pb::BranchCount& seen : terms->seen()) {
    if (Has(extent.floor, {seen.actor(), seen.count()})) {
      *served->add_settled() = seen;
    }
  }
  // The client will refuse every member that lacks these records, and no majority holds them. If a
  // power loss took them from this node, none could serve it again.
  if (served->is_degraded() && !CoversAll(shared_.progress->Own(Stage::kDurable), extent.applied)) {
    co_return co_await replicator_->Sync();
  }
  co_return Status::Ok();
}

// ---- Reads ----

Task<Status> TreeServer::BringUpToDate(LocalFirstClient* client, const TreeReadRequest* request,
                                       bool is_degraded) {
  std::set<Bytes> pks;
  std::set<Bytes> with_locks;
  for (const TreeReadRequest::Key& key : request->keys()) {
    pks.insert(key.pk());
    if (shared_.journal->tree()->rules()->IsExact(key.pk(), key.ck())) {
      with_locks.insert(key.pk());
    }
  }
  pks.insert(request->scan().pk());
  bool has_strong = false;
  for (const Bytes& pk : pks) {
    KVFS_CO_ASSIGN_OR_RETURN(const bool is_strong, shared_.journal->IsStrong(pk));
    has_strong |= is_strong;
  }
  if (is_degraded) {
    co_return has_strong ? replication::StrongRefusal() : Status::Ok();
  }
  if (has_strong || !IsWeak(LevelOf(request->terms()))) {
    const Result<client::VersionId> confirmed = co_await client->exact()->Confirm(Deadline());
    KVFS_CO_RETURN_IF_ERROR(confirmed.status());
  }
  for (const Bytes& pk : with_locks) {
    const Status refreshed = co_await client->local_replica()->RefreshLocks(pk);
    KVFS_CO_RETURN_IF_ERROR(refreshed);
  }
  co_return Status::Ok();
}

Task<Status> TreeServer::ListJobs(LocalFirstClient* client, const TreeReadRequest::Jobs* wanted,
                                  replication::Realm realm, TreeReadReply* reply) {
  constexpr uint32_t kMaxJobs = 100'000;
  const uint32_t limit = std::min(wanted->limit(), kMaxJobs);
  // The jobs of other realms are left out below, and must not use up the limit.
  const uint32_t listed = realm.is_everything() ? limit : kMaxJobs;
  KVFS_CO_ASSIGN_OR_RETURN(const std::vector<client::WorkItem> jobs,
                           co_await client->DueWork(wanted->now_millis(), listed));
  replication::StoreItems items(shared_.journal->store());
  for (const client::WorkItem& job : jobs) {
    ByteView id = job.key.id;
    if (uint64_t home = 0; !realm.is_everything()) {
      GetBigEndian64(&id, &home);
      KVFS_CO_ASSIGN_OR_RETURN(const bool is_theirs,
                               IsOfRealm(&items, replication::PkOfHome(realm.pk_tag, home), realm));
      if (!is_theirs || static_cast<uint32_t>(reply->jobs_size()) == limit) {
        continue;
      }
    }
    TreeReadReply::Job* const added = reply->add_jobs();
    added->set_ck(replication::WorkCk(job.key));
    added->set_value(job.value);
    added->set_is_settled(job.visits == replication::Visits::kComplete);
  }
  co_return Status::Ok();
}

// It needs no majority, because the history is this node's own.
Task<Result<Bytes>> TreeServer::AskHistory(const TreeReadRequest* request, replication::Realm realm,
                                           int64_t joined_millis) {
  if (!realm.is_everything()) {
    co_return Status::ReadOnly("the client's key is restricted to a subtree, and history is not");
  }
  const Frontier seen = replication::FromProto(request->terms().seen());
  const std::function<bool()> is_current = [&] {
    return shared_.mode() == Mode::kLocal && shared_.journal->HasApplied(seen);
  };
  const bool can_serve = co_await shared_.changed->Await(is_current, kAwaitTreeMicros);
  if (!can_serve) {
    co_return Status::Unavailable("this replica lacks changes that the client has seen");
  }
  co_return co_await shared_.journal->history()->Serve(request->history(), joined_millis * 1000);
}

Task<Result<TreeReadReply>> TreeServer::Read(TreeReadRequest request, replication::Realm realm) {
  TreeReadReply reply;
  TreeService* const served = reply.mutable_served();
  KVFS_CO_ASSIGN_OR_RETURN(LocalFirstClient* const client,
                           co_await Admit(&request.terms(), served));
  if (served->lacks_majority()) {
    co_return reply;
  }
  Status status = co_await BringUpToDate(client, &request, served->is_degraded());
  KVFS_CO_RETURN_IF_ERROR(status);
  status = co_await client->AwaitWholeTree();
  KVFS_CO_RETURN_IF_ERROR(status);
  KVFS_CO_RETURN_IF_ERROR(CheckReadable(shared_.journal->store(), request, realm));
  std::vector<client::ItemKey> keys;
  for (const TreeReadRequest::Key& key : request.keys()) {
    keys.emplace_back(key.pk(), key.ck());
  }
  KVFS_CO_ASSIGN_OR_RETURN(const auto items, client->ReadItems(keys));
  for (const std::optional<client::Item>& item : items) {
    AddItem({}, item.has_value() ? &*item : nullptr, &reply);
  }
  if (const replication::pb::Range& range = request.scan().range(); request.has_scan()) {
    KVFS_CO_ASSIGN_OR_RETURN(const client::ScanPage page,
                             client->ReadRange(request.scan().pk(), range.begin(), range.end(),
                                               std::clamp(range.limit(), 1U, kMaxServedItems)));
    auto item = page.items.begin();
    for (size_t bytes = 0; item != page.items.end() && bytes < kMaxServedBytes; ++item) {
      AddItem(item->ck, &*item, &reply);
      bytes += reply.items().rbegin()->ByteSizeLong();
    }
    reply.set_more(page.more || item != page.items.end());
  }
  if (request.has_jobs()) {
    status = co_await ListJobs(client, &request.jobs(), realm, &reply);
    KVFS_CO_RETURN_IF_ERROR(status);
  }
  if (request.asks_if_whole()) {
    KVFS_CO_ASSIGN_OR_RETURN(const bool is_whole, co_await client->IsWhole(Bytes()));
    reply.set_is_whole(is_whole);
  }
  status = co_await TellSeen(&request.terms(), served);
  KVFS_CO_RETURN_IF_ERROR(status);
  // What one client has read must not depend on this node's disk alone, or the next would miss it.
  if (!served->is_degraded()) {
    status = co_await replicator_->Publish(Deadline());
    KVFS_CO_RETURN_IF_ERROR(status);
  }
  co_return reply;
}

// ---- Commits ----

Task<Result<TreeCommitReply>> TreeServer::Commit(TreeCommitRequest request,
                                                 replication::Realm realm) {
  TreeCommitReply reply;
  TreeService* const served = reply.mutable_served();
  // Operation 0 only ends a session. It is not recorded, so a repeated one could be applied twice.
  const bool ends_session = request.op().sequence() == 0;
  if (request.op().session() == 0 || (ends_session && !request.txns().empty())) {
    co_return Status::InvalidArgument("invalid message from a peer: operation without an id");
  }
  KVFS_CO_ASSIGN_OR_RETURN(LocalFirstClient* const client,
                           co_await Admit(&request.terms(), served));
  if (served->lacks_majority()) {
    co_return reply;
  }
  KVFS_CO_ASSIGN_OR_RETURN(client::Commit commit,
                           CommitOf(shared_.journal->store(), request, realm));
  const size_t txns = commit.txns.size();
  const client::TreeRules* const rules = shared_.journal->tree()->rules();
  const bool is_lock = txns == 1 && commit.txns[0].writes.size() == 1 &&
                       rules->IsExact(commit.txns[0].pk, commit.txns[0].writes[0].ck);
  for (const client::Txn& txn : commit.txns) {
    KVFS_CO_ASSIGN_OR_RETURN(const bool is_strong, shared_.journal->IsStrong(txn.pk));
    if (served->is_degraded() && (is_strong || txn.set_strong.has_value())) {
      co_return replication::StrongRefusal();
    }
  }
  // A lock's own precondition keeps it from being changed twice.
  const bool is_recorded = !is_lock && (txns > 0 || ends_session);
  if (is_recorded) {
    KVFS_CO_ASSIGN_OR_RETURN(commit.txns.emplace_back(), RecordOperation(client, request));
  }
  const Author author{.session = request.op().session(), .realm = realm};
  client::CommitResult result = co_await client->committer()->Submit(
      &commit, author,
      served->is_degraded() ? Committer::Order::kExactIfStrong : Committer::Order::kExact);
  // A repeated request may have failed only because it has succeeded before, on this or another
  // member.
  if (result.status.code() == Code::kConflict && is_recorded && !ends_session) {
    const client::Txn& recording = commit.txns.back();
    KVFS_CO_ASSIGN_OR_RETURN(const auto earlier,
                             client->ReadItems({{recording.pk, recording.writes.back().ck}}));
    if (earlier[0].has_value()) {
      result = {};
    }
  }
  if (!result.status.ok() && result.status.code() != Code::kConflict) {
    co_return result.status;
  }
  AddOutcomes(result, txns, &reply);
  const Status told = co_await TellSeen(&request.terms(), served);
  // The commit may be applied by now, so no error may say that it has failed.
  if (!told.ok()) {
    co_return Status(Code::kOutcomeUnknown, told.message());
  }
  if (result.status.ok()) {
    const Status held = co_await AwaitLevel(&request.terms());
    if (!held.ok()) {
      co_return Status(Code::kOutcomeUnknown, held.message());
    }
  }
  co_return reply;
}

}  // namespace kvfs::journal
