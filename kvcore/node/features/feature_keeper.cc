#include "kvcore/node/features/feature_keeper.h"

#include <algorithm>

#include "kvcore/base/hash.h"
#include "kvcore/node/access/access_list.h"

namespace kvfs::node {
namespace {

constexpr int64_t kExchangeMicros = 3'000'000;
constexpr int64_t kRetryExchangeMicros = 1'000'000;

}  // namespace

FeatureKeeper::FeatureKeeper(FeatureOptions options, Parts parts)
    : options_(std::move(options)),
      parts_(std::move(parts)),
      job_(parts_.jobs, {"feature-level", "record versions and feature levels"}),
      tasks_(parts_.scheduler) {}

Status FeatureKeeper::Open(const Identity& identity) {
  table_.level = identity.feature_level;  // of a store that was standalone
  if (identity.feature_table.has_value()) {
    KVFS_ASSIGN_OR_RETURN(table_, DecodeFeatureTable(*identity.feature_table));
  }
  return Update([](FeatureTable*) {});
}

Status FeatureKeeper::Require(FeatureLevel level) {
  return Update([level](FeatureTable* table) { table->Merge({.level = level}); });
}

void FeatureKeeper::OnLayoutChanged() {
  UpdateInBackground([](FeatureTable*) {});
}

Task<void> FeatureKeeper::Close() {
  {
    const std::lock_guard lock(mutex_);
    is_closing_ = true;
  }
  co_await tasks_.Drain();
}

FeatureTable FeatureKeeper::table() const {
  const std::lock_guard lock(mutex_);
  return table_;
}

FeatureLevel FeatureKeeper::LevelKnownBy(env::NodeId node) const {
  const std::lock_guard lock(mutex_);
  const auto found = known_levels_.find(node);
  return node == parts_.self            ? program().max_level
         : found != known_levels_.end() ? found->second
                                        : kBaseFeatureLevel;
}

std::set<env::NodeId> FeatureKeeper::Members() const {
  const auto view = parts_.placement->view();
  std::set<env::NodeId> members;
  for (const ring::Layout* const layout : {&view->current(), &view->newest()}) {
    for (const ring::Member& member : layout->members()) {
      members.insert(member.node);
    }
  }
  return members;
}

// ---- Changing the table ----

Status FeatureKeeper::Update(const Change& change) {
  const std::lock_guard lock(mutex_);
  FeatureTable next = table_;
  change(&next);
  next.Advance(parts_.self, program(), Members());
  assert(next.level >= table_.level && "the level never falls");
  if (next.level > program().max_level) {
    return Status::InvalidArgument(
        "the cluster is at feature level " + std::to_string(next.level) +
        ", which this version of kvfs does not know; install a newer one");
  }
  const Bytes encoded = EncodeFeatureTable(next);
  if (next != table_) {
    KVFS_RETURN_IF_ERROR(parts_.update_identity([&](Identity* identity) {
      identity->feature_table = encoded;
      identity->feature_level = next.nodes.at(parts_.self).consent;
    }));
    written_at_ = parts_.store->LastPosition();
  }
  if (next.level > table_.level && options_.log) {
    options_.log("the cluster is at feature level " + std::to_string(next.level));
  }
  table_ = std::move(next);
  parts_.rpc->RequireFeatureLevel(std::max(table_.level, kOldestClusterLevel));
  level_ = table_.level;
  digest_ = static_cast<uint32_t>(SipHash24({}, encoded)) | 1;
  return Status::Ok();
}

void FeatureKeeper::UpdateInBackground(const Change& change) { job_.Report(Update(change), 0); }

Status FeatureKeeper::MergeEncoded(const Bytes& encoded) {
  KVFS_ASSIGN_OR_RETURN(const FeatureTable other, DecodeFeatureTable(encoded));
  return Update([&other](FeatureTable* table) { table->Merge(other); });
}

Task<Result<Bytes>> FeatureKeeper::DurableTable() {
  Bytes encoded;
  replication::Position position = 0;
  {
    const std::lock_guard lock(mutex_);
    encoded = EncodeFeatureTable(table_);
    position = written_at_;
  }
  const Status synced = co_await parts_.store->Sync(position);
  KVFS_CO_RETURN_IF_ERROR(synced);
  co_return encoded;
}

Task<Status> FeatureKeeper::Upgrade() {
  KVFS_CO_RETURN_IF_ERROR(Update([this](FeatureTable* table) {
    table->target = std::max(table->target, program().max_level);
  }));
  std::set<env::NodeId> peers = Members();
  peers.erase(parts_.self);
  // The first round collects the consents, and the second announces the result.
  for (int round = 0; round < 2; ++round) {
    std::vector<Task<void>> exchanges;
    for (const env::NodeId peer : peers) {
      exchanges.push_back(ExchangeAndReport(peer));
    }
    for (Task<void>& exchange : exchanges) {
      co_await exchange;
    }
  }
  co_return (co_await DurableTable()).status();
}

// ---- Exchanging it ----

Task<Result<Bytes>> FeatureKeeper::Handle(Bytes body) {
  KVFS_CO_RETURN_IF_ERROR(MergeEncoded(body));
  co_return co_await DurableTable();
}

Task<Status> FeatureKeeper::Exchange(env::NodeId peer) {
  KVFS_CO_ASSIGN_OR_RETURN(Bytes own, co_await DurableTable());
  const Result<Bytes> answer = co_await parts_.rpc->Call(peer, replication::Method::kFeatures,
                                                         std::move(own), kExchangeMicros);
  co_return answer.ok() ? MergeEncoded(*answer)
                        : answer.status().Annotate("node " + std::to_string(peer));
}

Task<void> FeatureKeeper::ExchangeAndReport(env::NodeId peer) {
  const Status exchanged = co_await Exchange(peer);
  // `status` names the members that are away or too old.
  if (env::IsUnanswered(exchanged) || exchanged.code() == Code::kInvalidArgument) {
    job_.ReportIdle();
  } else {
    job_.Report(exchanged, kRetryExchangeMicros);
  }
  const std::lock_guard lock(mutex_);
  next_exchange_micros_[peer] =
      exchanged.ok() ? 0 : parts_.clock->MonotonicMicros() + kRetryExchangeMicros;
}

void FeatureKeeper::ExchangeSoon(env::NodeId peer) {
  const std::lock_guard lock(mutex_);
  int64_t& next = next_exchange_micros_[peer];
  if (!is_closing_ && next <= parts_.clock->MonotonicMicros()) {
    next = INT64_MAX;
    tasks_.Post(env::Priority::kForeground, [this, peer] { return ExchangeAndReport(peer); });
  }
}

// ---- Headers ----

void FeatureKeeper::OnSend(env::NodeId to, pb::RpcHeader* header) {
  header->set_feature_level(level_);
  if (!IsClient(to)) {
    header->set_feature_digest(digest_);
  }
}

bool FeatureKeeper::OnReceive(env::NodeId from, const pb::RpcHeader& header) {
  if (std::max(header.max_feature_level(), kBaseFeatureLevel) < level_ && options_.log) {
    const std::string sender = IsClient(from) ? "a client" : "node " + std::to_string(from);
    if (refusals_.Allow(sender, parts_.clock->MonotonicMicros())) {
      options_.log("refused " + sender + ": its version of kvfs is too old for feature level " +
                   std::to_string(level_));
    }
  }
  if (!IsClient(from) && header.is_reply()) {
    const std::lock_guard lock(mutex_);
    known_levels_[from] = header.max_feature_level();
  }
  // A node with another layout may have founded another cluster of the same name.
  const bool tells_of_tree = header.derives_tree() && !parts_.rpc->derives_tree();
  if (IsClient(from) || (header.feature_digest() == digest_ && !tells_of_tree) ||
      header.layout_hash() != parts_.placement->view()->newest().id().hash) {
    return true;
  }
  if (tells_of_tree) {
    parts_.rpc->NoteDerivedTree();
  }
  if (header.feature_level() > level_) {  // before this message can bring data of that level
    UpdateInBackground(
        [&header](FeatureTable* table) { table->Merge({.level = header.feature_level()}); });
  }
  if (header.feature_digest() != 0) {
    ExchangeSoon(from);
  }
  return true;
}

}  // namespace kvfs::node
