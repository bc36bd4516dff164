#include "kvcore/journal/local_first_client.h"

#include <algorithm>

#include "kvcore/journal/exact_item.h"
#include "kvcore/journal/state/majority.h"
#include "kvcore/model/store_items.h"

namespace kvfs::journal {
namespace {

// As Journal::ReadTree(), but fails with kBusy between the parts of a record.
template <typename Read>
std::invoke_result_t<Read> ReadWholeTree(Journal* journal, Read read) {
  return journal->ReadTree([&]() -> std::invoke_result_t<Read> {
    if (journal->is_unfinished()) {
      return Status::Busy("this machine is applying a large change");
    }
    return read();
  });
}

}  // namespace

LocalFirstClient::LocalFirstClient(const LocalFirstOptions& options, Replicator* replicator,
                                   std::unique_ptr<Trunk::Session> trunk)
    : ForwardingClient(trunk->client()),
      options_(options),
      replicator_(replicator),
      shared_(replicator->shared()),
      trunk_(std::move(trunk)),
      committer_({.sync_majority = options.sync_majority,
                  .timeout_micros = options.cluster.timeout_micros},
                 {.replicator = replicator,
                  .trunk = trunk_.get(),
                  .exact = &exact_,
                  .unsent = &unsent_,
                  .chunks = this}) {}

Task<Result<std::unique_ptr<LocalFirstClient>>> LocalFirstClient::Open(
    LocalFirstOptions options, Bytes cluster_id, Replicator* replicator,
    Trunk::Session::Parts parts) {
  const Status enabled = co_await replicator->EnableCluster();
  KVFS_CO_RETURN_IF_ERROR(enabled);
  co_await replicator->AwaitFirstTree();
  KVFS_CO_ASSIGN_OR_RETURN(auto trunk,
                           co_await Trunk::Session::Open(replicator->trunk(), options.cluster,
                                                         std::move(cluster_id), parts));
  const Status converted = co_await replicator->AwaitConversion();
  if (!converted.ok()) {
    co_await trunk->Close();
    co_return converted;
  }
  const Shared& shared = replicator->shared();
  const std::function<bool()> is_warm = [&] { return shared.mode() != Mode::kCatchingUp; };
  (void)co_await shared.changed->Await(is_warm, options.warm_up_micros);
  // The first inode number takes round trips, or a second offline. No program should wait for it.
  if (options.takes_inodes && !shared.is_read_only() &&
      (parts.reserve != nullptr || shared.progress->ReachesMajority())) {
    (void)(co_await trunk->client()->AllocateInode()).ok();  // the first create tries again
  }
  co_return std::make_unique<LocalFirstClient>(options, replicator, std::move(trunk));
}

Task<void> LocalFirstClient::Close() {
  constexpr int64_t kLingerMicros = 2'000'000;
  replicator_->SetListener(0, {});
  shared_.journal->EndHolds();
  // If it fails, the next start finds the commits, and reports what is wrong.
  (void)(co_await replicator_->Flush()).ok();
  // Peers fetch the last records within a round trip, but only while this node runs.
  const Progress& progress = *shared_.progress;
  const Frontier records = progress.Own(Stage::kDurable);
  const std::function<bool()> is_sent = [&] { return progress.AllReachableHold(records); };
  (void)co_await shared_.changed->Await(is_sent, kLingerMicros);
  co_await trunk_->Close();
}

void LocalFirstClient::SetChangeListener(client::ChangeListener listener) {
  replicator_->SetListener(info().storage_epoch, std::move(listener));
}

// ---- Where a call is served ----

bool LocalFirstClient::IsAtHand(ByteView pk) const {
  if (!has_tree() || may_be_behind()) {
    return false;
  }
  const Result<bool> is_strong = shared_.journal->IsStrong(pk);
  return is_strong.ok() && !*is_strong;
}

Task<Result<LocalFirstClient::Server>> LocalFirstClient::FindServer() {
  client::TreeClient* const server = trunk_->server();
  if (!has_tree()) {
    if (shared_.journal->has_unsealed()) {  // the other member must get all that this mount wrote
      shared_.journal->EndHolds();
      const Status flushed = co_await replicator_->Flush();
      KVFS_CO_RETURN_IF_ERROR(flushed);
    }
    env::Wake(shared_.jobs);
    ++begun_calls_;
    const Journal::Extent extent = shared_.journal->extent();
    server->NoteSeen(Ahead(extent.applied, extent.floor));
    co_return Server(server, [this](client::TreeClient* /*borrowed*/) { ++ended_calls_; });
  }
  // A mount never goes back, so this tree must first have all that another member has shown it.
  if (may_be_behind()) {
    const uint64_t ended = ended_calls_;  // first, so that the next has all that they have shown
    const Frontier seen = server->seen();
    const std::function<bool()> has_seen = [&] { return shared_.journal->HasApplied(seen); };
    const bool is_current =
        co_await shared_.changed->Await(has_seen, options_.cluster.timeout_micros);
    if (!is_current) {
      co_return CopyingError();
    }
    covered_calls_ = ended;
  }
  co_return Server();
}

Task<Status> LocalFirstClient::ConfirmIfStrong(Bytes pk) {
  KVFS_CO_RETURN_IF_ERROR(replication::CheckUserPk(pk));
  KVFS_CO_ASSIGN_OR_RETURN(const bool is_strong, shared_.journal->IsStrong(pk));
  const Attempt confirm = [this]() -> Task<Status> {
    co_return (co_await exact_.Confirm(Deadline())).status();
  };
  if (!is_strong) {
    co_return Status::Ok();
  }
  co_return co_await WithMajority(&shared_, Deadline(), confirm);
}

// ---- Reads ----

Result<std::optional<client::Item>> LocalFirstClient::GetLocked(const client::ItemKey& key) {
  KVFS_RETURN_IF_ERROR(replication::CheckUserPk(key.pk));
  KVFS_RETURN_IF_ERROR(replication::CheckUserCk(key.ck));
  if (!tree().rules()->IsExact(key.pk, key.ck)) {
    return shown().Get(key.pk, key.ck);
  }
  KVFS_ASSIGN_OR_RETURN(const ExactItem item, ExactItem::Read(*replicator_->trunk(), tree(), key));
  return item.Shown();
}

Result<std::vector<std::optional<client::Item>>> LocalFirstClient::ReadItems(
    const std::vector<client::ItemKey>& keys) {
  return ReadWholeTree(shared_.journal, [&]() -> Result<std::vector<std::optional<client::Item>>> {
    std::vector<std::optional<client::Item>> items;
    for (const client::ItemKey& key : keys) {
      KVFS_ASSIGN_OR_RETURN(items.emplace_back(), GetLocked(key));
    }
    return items;
  });
}

Result<client::ScanPage> LocalFirstClient::ReadRange(ByteView pk, ByteView begin, ByteView end,
                                                     uint32_t limit) {
  KVFS_RETURN_IF_ERROR(replication::CheckUserPk(pk));
  return ReadWholeTree(shared_.journal, [&] { return shown().Scan(pk, begin, end, limit); });
}

// It does not wait for the write lock, because the cache's evictor reads while it holds that.
Task<Status> LocalFirstClient::AwaitWholeTree() {
  const Journal* const journal = shared_.journal;
  const std::function<bool()> is_whole = [journal] { return !journal->is_unfinished(); };
  while (!is_whole()) {
    const uint64_t parts = journal->part_count();
    (void)co_await shared_.changed->Await(is_whole, options_.cluster.timeout_micros);
    // A large record takes its time, so only a standstill is an error.
    if (!is_whole() && (journal->part_count() == parts || shared_.is_closing())) {
      co_return Status::Unavailable("this machine has applied only a part of a large change");
    }
  }
  co_return Status::Ok();
}

Task<Result<std::vector<std::optional<client::Item>>>> LocalFirstClient::ReadWhenWhole(
    const std::vector<client::ItemKey>* keys) {
  while (true) {
    const Status whole = co_await AwaitWholeTree();
    KVFS_CO_RETURN_IF_ERROR(whole);
    if (auto items = ReadItems(*keys); items.status().code() != Code::kBusy) {
      co_return items;
    }
  }
}

Task<Result<std::optional<client::Item>>> LocalFirstClient::Get(client::ItemKey key) {
  if (IsAtHand(key.pk)) {
    auto item = ReadWholeTree(shared_.journal, [&] { return GetLocked(key); });
    if (item.status().code() != Code::kBusy) {
      co_return item;
    }
  }
  std::vector<client::ItemKey> keys;
  keys.push_back(std::move(key));
  KVFS_CO_ASSIGN_OR_RETURN(auto items, co_await GetMany(std::move(keys)));
  co_return std::move(items[0]);
}

Task<Result<std::vector<std::optional<client::Item>>>> LocalFirstClient::GetMany(
    std::vector<client::ItemKey> keys) {
  const auto is_at_hand = [this](const client::ItemKey& key) { return IsAtHand(key.pk); };
  if (!std::ranges::all_of(keys, is_at_hand)) {
    KVFS_CO_ASSIGN_OR_RETURN(const Server server, co_await FindServer());
    if (server != nullptr) {
      co_return co_await server->Get(std::move(keys), client::Level::kQuorum);
    }
    if (const auto other = std::ranges::find_if_not(keys, is_at_hand); other != keys.end()) {
      const Status confirmed = co_await ConfirmIfStrong(other->pk);
      KVFS_CO_RETURN_IF_ERROR(confirmed);
    }
  }
  auto items = ReadItems(keys);
  if (items.status().code() == Code::kBusy) {
    items = co_await ReadWhenWhole(&keys);
  }
  KVFS_CO_RETURN_IF_ERROR(items.status());
  KVFS_CO_ASSIGN_OR_RETURN(std::vector<client::ChunkRef> withheld, FindWithheld(keys, *items));
  if (withheld.empty()) {
    co_return items;
  }
  co_return co_await ReadRestored(std::move(keys), std::move(withheld));
}

Result<std::vector<client::ChunkRef>> LocalFirstClient::FindWithheld(
    const std::vector<client::ItemKey>& keys,
    const std::vector<std::optional<client::Item>>& items) {
  std::vector<client::ChunkRef> files;
  for (size_t i = 0; i < keys.size(); ++i) {
    const std::optional<client::ChunkRef> file =
        items[i].has_value() ? std::nullopt : tree().rules()->FileOfBytes(keys[i].pk, keys[i].ck);
    if (!file.has_value()) {
      continue;
    }
    const auto lock = shared_.journal->LockTree();
    KVFS_ASSIGN_OR_RETURN(const bool lacks_bytes, tree().LacksBytes(*file));
    // They may have arrived since the items were read.
    KVFS_ASSIGN_OR_RETURN(const std::optional<client::Item> item, GetLocked(keys[i]));
    if (lacks_bytes || item.has_value()) {
      files.push_back(*file);
    }
  }
  return files;
}

Task<Result<std::vector<std::optional<client::Item>>>> LocalFirstClient::ReadRestored(
    std::vector<client::ItemKey> keys, std::vector<client::ChunkRef> files) {
  // A stashed record may replace or delete the version.
  (void)co_await replicator_->AwaitStash(options_.cluster.timeout_micros);
  for (const client::ChunkRef& file : files) {
    const Status fetched = co_await replicator_->inline_fetcher()->Fetch(file);
    if (fetched.code() != Code::kNotFound) {
      KVFS_CO_RETURN_IF_ERROR(fetched);
    } else if (!shared_.progress->ReachesAll()) {
      co_return Status::Unavailable("the content of inode " + std::to_string(file.ino) +
                                    " is only on unreachable nodes");
    }
  }
  // An item that is still absent is lost, which the caller reports.
  co_return co_await ReadWhenWhole(&keys);
}

Task<Result<client::ScanPage>> LocalFirstClient::Scan(Bytes pk, Bytes begin, Bytes end,
                                                      uint32_t limit) {
  if (!IsAtHand(pk)) {
    KVFS_CO_ASSIGN_OR_RETURN(const Server server, co_await FindServer());
    if (server != nullptr) {
      co_return co_await server->Scan(pk, begin, end, limit, client::Level::kQuorum);
    }
    const Status confirmed = co_await ConfirmIfStrong(pk);
    KVFS_CO_RETURN_IF_ERROR(confirmed);
  }
  Result<client::ScanPage> page = ReadRange(pk, begin, end, limit);
  while (page.status().code() == Code::kBusy) {
    const Status whole = co_await AwaitWholeTree();
    KVFS_CO_RETURN_IF_ERROR(whole);
    page = ReadRange(pk, begin, end, limit);
  }
  co_return page;
}

Task<Result<Bytes>> LocalFirstClient::ReadChunk(client::ChunkId id, uint64_t offset,
                                                uint64_t size) {
  Result<Bytes> bytes =
      shared_.journal->store()->GetRange(replication::ChunkDataKey(id), offset, size);
  if (bytes.ok()) {
    co_return bytes;
  }
  const bool was_unstashing = co_await replicator_->AwaitStash(options_.cluster.timeout_micros);
  if (was_unstashing) {
    co_return bytes;  // a later record has dropped it, which the caller finds when it reads again
  }
  if (!is_remote() && shared_.members->Get()->has_partial_copies()) {
    KVFS_CO_ASSIGN_OR_RETURN(const Bytes whole,
                             co_await replicator_->cache()->full_members()->Read(id));
    co_return whole.substr(std::min<uint64_t>(offset, whole.size()), size);
  }
  if (!is_remote() && shared_.progress->ReachableMembers().size() < 2) {
    // A chunk is not lost while a member that may have it is absent.
    if (bytes.status().code() == Code::kNotFound && !shared_.progress->ReachesAll()) {
      co_return Status::Unavailable("chunk " + ToHex(AsBytes(id)) +
                                    " is only on unreachable nodes");
    }
    co_return bytes.status();
  }
  co_return co_await trunk_->client()->ReadChunk(id, offset, size);
}

Task<Result<client::ChunkInfo>> LocalFirstClient::GetChunkInfo(client::ChunkId id) {
  const auto members = shared_.members->Get();
  if ((shared_.caches() || members->IsListed(shared_.self())) && replica_.HasChunk(id)) {
    co_return replication::StoreItems(shared_.journal->store()).GetChunkInfo(id);
  }
  if (shared_.caches() && shared_.progress->ReachableMembers().size() < 2) {
    co_return Status::Unavailable("no machine with all content is reachable");
  }
  co_return co_await trunk_->client()->GetChunkInfo(id);
}

Task<bool> LocalFirstClient::IsInReach(Bytes pk) {
  if (!is_remote()) {
    co_return true;
  }
  co_return co_await trunk_->client()->IsInReach(std::move(pk));
}

Task<Result<client::SpaceInfo>> LocalFirstClient::Space() {
  if (is_remote()) {
    co_return co_await trunk_->client()->Space();
  }
  KVFS_CO_ASSIGN_OR_RETURN(const auto space, shared_.journal->store()->GetSpace());
  co_return client::SpaceInfo{space.total_bytes, space.available_bytes};
}

Task<Result<Bytes>> LocalFirstClient::AskHistory(uint64_t node, Bytes request) {
  if (node != 0 && node != shared_.self()) {
    co_return co_await trunk_->server()->AskHistory(node, std::move(request));
  }
  const Status sealed = co_await shared_.journal->Seal();
  KVFS_CO_RETURN_IF_ERROR(sealed);
  co_return co_await shared_.journal->history()->Serve(std::move(request),
                                                       /*joined_wall_micros=*/0);
}

// ---- Jobs ----

Task<Result<std::vector<client::WorkItem>>> LocalFirstClient::DueWork(int64_t now_millis,
                                                                      uint32_t limit) {
  if (!has_tree()) {
    co_return co_await trunk_->server()->DueWork(now_millis, limit);
  }
  const Status sealed = co_await shared_.journal->SealJobs();
  KVFS_CO_RETURN_IF_ERROR(sealed);
  co_return replicator_->job_index()->Due(now_millis, limit);
}

Result<int64_t> LocalFirstClient::NextWorkDue(int64_t after_millis) {
  return has_tree() ? tree().NextWorkDue(after_millis) : after_millis;
}

Task<Result<bool>> LocalFirstClient::IsWhole(Bytes /*pk*/) {
  if (!has_tree()) {
    co_return co_await trunk_->server()->IsWhole();
  }
  const Progress& progress = *shared_.progress;
  if (!progress.ReachesAll()) {
    co_return false;
  }
  const Status sealed = co_await shared_.journal->Seal();
  KVFS_CO_RETURN_IF_ERROR(sealed);
  const int64_t deadline = shared_.Now() + options_.cluster.merge_micros;
  const Status caught_up = co_await replicator_->CatchUp(deadline);
  const Frontier records = shared_.journal->extent().applied;
  const std::function<bool()> is_shared = [&] {
    return !shared_.awaits_bases() && progress.AllReachableHold(records);
  };
  const bool is_held = co_await shared_.changed->Await(is_shared, deadline - shared_.Now());
  const bool is_whole = caught_up.ok() && is_held && progress.ReachesAll();
  co_return is_whole;
}

// ---- Commits ----

Task<Result<uint64_t>> LocalFirstClient::AllocateInode() {
  if (shared_.is_read_only()) {
    co_return ReadOnlyMemberError();
  }
  Result<uint64_t> ino = co_await trunk_->client()->AllocateInode();
  if (ino.ok() && shared_.mode() == Mode::kLocal) {
    unsent_.Add(*ino);
  }
  co_return ino;
}

Task<client::CommitResult> LocalFirstClient::Submit(client::Commit commit) {
  if (shared_.is_read_only()) {
    co_return FailedCommit(ReadOnlyMemberError());
  }
  client::CommitResult result = co_await Route(&commit);
  if (result.status.ok() && shared_.caches()) {
    co_await replicator_->cache()->NoteCommit(&commit);
  }
  co_return result;
}

Task<client::CommitResult> LocalFirstClient::Route(client::Commit* commit) {
  if (!has_tree() || may_be_behind()) {
    const Result<Server> server = co_await FindServer();
    if (!server.ok()) {
      co_return FailedCommit(server.status());
    }
    if (*server != nullptr) {
      unsent_.Clear();
      co_return co_await (*server)->Submit(commit);
    }
  }
  co_return co_await committer_.Submit(commit, {}, Committer::Order::kExactIfStrong);
}

Task<Status> LocalFirstClient::Sync() {
  if (shared_.mode() != Mode::kLocal && !shared_.is_read_only()) {
    const Status synced = co_await trunk_->client()->Sync();
    KVFS_CO_RETURN_IF_ERROR(synced);
  }
  const Status synced = co_await replicator_->Sync();
  KVFS_CO_RETURN_IF_ERROR(synced);
  co_return co_await committer_.AwaitPeers();
}

}  // namespace kvfs::journal
