#include "kvcore/journal/state/progress.h"

#include <algorithm>
#include <cassert>

#include "kvcore/model/messages.h"

namespace kvfs::journal {
namespace {

constexpr auto kDurableStage = static_cast<size_t>(Stage::kDurable);
constexpr auto kMergedStage = static_cast<size_t>(Stage::kMerged);
constexpr auto kFloorStage = static_cast<size_t>(Stage::kFloor);

// Returns the part of a report that is about its sender's own disk. The rest would let a read-only
// member settle records, count them as merged, or speak for other members.
pb::ProgressReport OwnPartOf(const pb::ProgressReport& report) {
  pb::ProgressReport own;
  own.set_session(report.session());
  own.set_base(report.base());
  own.set_version(report.version());
  own.set_known_session(report.known_session());
  own.set_known_version(report.known_version());
  own.set_lacks_content(report.lacks_content());
  for (const pb::ActorProgress& row : report.actors()) {
    pb::ActorProgress* const kept = own.add_actors();
    kept->set_actor(row.actor());
    kept->set_durable(row.durable());
  }
  return own;
}

}  // namespace

Frontier Progress::Own(Stage stage) const {
  const std::lock_guard lock(mutex_);
  return own_[static_cast<size_t>(stage)];
}

bool Progress::AdvanceLocked(Stage stage, uint64_t actor, uint64_t counter) {
  if (!Raise(&own_[static_cast<size_t>(stage)], actor, counter)) {
    return false;
  }
  changes_.erase(std::exchange(changed_in_[actor], ++version_));
  changes_[version_] = actor;
  return true;
}

void Progress::ShareBase(Stages* stages) const {
  for (Frontier& frontier : *stages) {
    frontier.ShareBaseOf(own_[kFloorStage]);
  }
}

void Progress::Advance(Stage stage, const Frontier& frontier, uint64_t order) {
  if (stage == Stage::kDurable) {
    CheckContent();  // first, so that no report has the records without what they lack
  }
  bool has_changed = false;
  {
    const std::lock_guard lock(mutex_);
    order_ = std::max(order_, order);
    for (const auto& [actor, counter] : Ahead(frontier, own_[static_cast<size_t>(stage)])) {
      has_changed |= AdvanceLocked(stage, actor, counter);
    }
    if (stage == Stage::kFloor) {
      own_[kFloorStage].ShareBaseOf(frontier);
      ShareBase(&own_);
      for (auto& [node, peer] : peers_) {
        ShareBase(&peer.stages);
      }
    }
  }
  if (has_changed) {
    on_change_();
  }
}

void Progress::CheckContent() {
  {
    const std::lock_guard checking(checking_);
    const bool lacks_content = check_content_();
    const std::lock_guard lock(mutex_);
    if (std::exchange(lacks_content_, lacks_content) == lacks_content) {
      return;
    }
    ++version_;
  }
  on_change_();
}

// ---- Exchange ----

pb::ProgressReport Progress::ReportFor(env::NodeId peer) {
  pb::ProgressReport report;
  pb::ProgressReport::Links* const links = report.mutable_links();
  const auto members = members_->Get();
  for (const env::NodeId node : members->Receivers()) {
    if (node != self_ && node != peer && !IsConnected(node)) {
      links->add_unreachable(node);
    }
  }
  const std::lock_guard lock(mutex_);
  const Peer& known = peers_[peer];
  report.set_session(session_);
  // An absent peer is probed often, and the table grows with every start. So a long one is sent
  // only when the peer has answered.
  constexpr size_t kMaxUnaskedRows = 32;
  report.set_base(known.session == 0 && changes_.size() > kMaxUnaskedRows ? version_
                                                                          : known.acknowledged);
  report.set_version(version_);
  report.set_order(order_);
  report.set_lacks_content(lacks_content_);
  if (known.acknowledged == 0) {
    report.set_store_id(store_id_);
  }
  report.set_known_session(known.session);
  report.set_known_version(known.version);
  for (auto change = changes_.upper_bound(report.base()); change != changes_.end(); ++change) {
    const uint64_t actor = change->second;
    pb::ActorProgress* const row = report.add_actors();
    row->set_actor(actor);
    row->set_durable(CountOf(own_[kDurableStage], actor));
    row->set_merged(CountOf(own_[kMergedStage], actor));
    row->set_floor(CountOf(own_[kFloorStage], actor));
  }
  for (const auto& [node, records] : acknowledged_) {
    if (acknowledged_in_ > report.base() && std::ranges::contains(links->unreachable(), node)) {
      if (const Counts above = Ahead(records, own_[kFloorStage]); !above.empty()) {
        pb::ProgressReport::Acknowledgement* const passed = report.add_acknowledgements();
        passed->set_node(node);
        replication::ToProto(above, passed->mutable_records());
      }
    }
  }
  return report;
}

bool Progress::Take(env::NodeId peer, const pb::ProgressReport& told) {
  const bool is_reader = members_->Get()->IsReadOnly(peer);
  const pb::ProgressReport own_part = is_reader ? OwnPartOf(told) : pb::ProgressReport();
  const pb::ProgressReport& report = is_reader ? own_part : told;
  bool has_changed = false;
  bool is_whole = false;
  {
    const std::lock_guard lock(mutex_);
    Peer& known = peers_[peer];
    if (known.session != report.session()) {
      // A restarted peer may have lost its disk, so nothing that it said before counts.
      known = Peer{.session = report.session(), .is_reachable = known.is_reachable};
      has_changed = true;
    }
    known.acknowledged = report.known_session() == session_ ? report.known_version() : 0;
    known.store_id = std::max(known.store_id, report.store_id());
    known.reported_millis = clock_->WallNanos() / 1'000'000;
    if (!is_reader) {
      contact_micros_ = clock_->MonotonicMicros();
      const auto& unreachable = report.links().unreachable();
      has_changed |= links_.Take(peer, {unreachable.begin(), unreachable.end()});
    }
    // A report is a delta, and is of use only if this node has the version that it builds on.
    is_whole = report.base() <= known.version;
    if (is_whole && report.version() > known.version) {
      known.version = report.version();
      known.lacks_content = report.lacks_content();
      has_changed = true;
      for (const pb::ActorProgress& row : report.actors()) {
        Raise(&known.stages[kDurableStage], row.actor(), row.durable());
        Raise(&known.stages[kFloorStage], row.actor(), row.floor());
        AdvanceLocked(Stage::kMerged, row.actor(), row.merged());
      }
      ShareBase(&known.stages);
      for (const auto& passed : report.acknowledgements()) {
        known.passed_on[passed.node()] = replication::FromProto(passed.records());
      }
    }
  }
  if (has_changed) {
    on_change_();
  }
  return is_whole;
}

bool Progress::HasNewsFor(env::NodeId peer) const {
  const std::lock_guard lock(mutex_);
  const auto found = peers_.find(peer);
  return found == peers_.end() || found->second.acknowledged < version_;
}

uint64_t Progress::CountRequest(env::NodeId peer) {
  const std::lock_guard lock(mutex_);
  return ++requests_[peer];
}

uint64_t Progress::RequestsOf(env::NodeId peer) const {
  const std::lock_guard lock(mutex_);
  const auto found = requests_.find(peer);
  return found == requests_.end() ? 0 : found->second;
}

void Progress::Remember(env::NodeId peer, Frontier durable) {
  const std::lock_guard lock(mutex_);
  peers_[peer].stages[kDurableStage] = std::move(durable);
}

void Progress::PassOn(Acknowledgements acknowledged) {
  std::unique_lock lock(mutex_);
  const bool has_news = std::ranges::any_of(acknowledged, [this](const auto& member) {
    const auto peer = peers_.find(member.first);
    return (peer == peers_.end() || !peer->second.is_reachable) &&
           !CoversAll(acknowledged_[member.first], member.second);
  });
  acknowledged_ = std::move(acknowledged);
  if (has_news) {
    acknowledged_in_ = ++version_;
    lock.unlock();
    on_change_();
  }
}

Acknowledgements Progress::acknowledged() const {
  const std::lock_guard lock(mutex_);
  return acknowledged_;
}

void Progress::TakeStored(env::NodeId peer, StoredReport report) {
  {
    const std::lock_guard lock(mutex_);
    StoredReport& known = stored_[peer];
    if (report.millis <= known.millis) {
      return;
    }
    known = std::move(report);
  }
  on_change_();
}

void Progress::NoteContact() {
  const std::lock_guard lock(mutex_);
  contact_micros_ = std::max(contact_micros_ + 1, clock_->MonotonicMicros());
}

// ---- Peers ----

std::optional<StoredReport> Progress::StoredBy(env::NodeId peer) const {
  const std::lock_guard lock(mutex_);
  const auto found = stored_.find(peer);
  return found == stored_.end() ? std::nullopt : std::optional(found->second);
}

Acknowledgements Progress::PassedOnBy(env::NodeId peer) const {
  const std::lock_guard lock(mutex_);
  const auto found = peers_.find(peer);
  return found == peers_.end() ? Acknowledgements() : found->second.passed_on;
}

Frontier Progress::OfPeer(env::NodeId peer, Stage stage) const {
  const std::lock_guard lock(mutex_);
  const auto found = peers_.find(peer);
  return found == peers_.end() ? Frontier() : found->second.stages[static_cast<size_t>(stage)];
}

bool Progress::LacksContent(env::NodeId peer) const {
  const std::lock_guard lock(mutex_);
  const auto found = peers_.find(peer);
  const bool is_known = found != peers_.end();
  const auto stored = stored_.find(peer);
  if (stored != stored_.end() &&
      (!is_known ||
       (!found->second.is_reachable && stored->second.millis > found->second.reported_millis))) {
    return stored->second.lacks_content;
  }
  return is_known && found->second.lacks_content;
}

void Progress::SetReachable(env::NodeId peer, bool is_reachable) {
  const bool is_reader = members_->Get()->IsReadOnly(peer);
  {
    const std::lock_guard lock(mutex_);
    if (std::exchange(peers_[peer].is_reachable, is_reachable) == is_reachable) {
      return;
    }
    acknowledged_in_ = ++version_;  // the other peers also choose primaries by it
    if (!is_reader) {
      ++connectivity_;
      contact_micros_ = clock_->MonotonicMicros();
    }
  }
  on_change_();
}

void Progress::SetStalled(env::NodeId peer, bool is_stalled) {
  std::unique_lock lock(mutex_);
  if (std::exchange(peers_[peer].is_stalled, is_stalled) != is_stalled) {
    lock.unlock();
    on_change_();
  }
}

bool Progress::IsStalled(env::NodeId peer) const {
  const std::lock_guard lock(mutex_);
  const auto found = peers_.find(peer);
  return found != peers_.end() && found->second.is_stalled;
}

void Progress::SetMayForward(env::NodeId peer, bool may_forward) {
  const std::lock_guard lock(mutex_);
  peers_[peer].may_forward = may_forward;
}

bool Progress::MayForward(env::NodeId peer) const {
  const std::lock_guard lock(mutex_);
  const auto found = peers_.find(peer);
  return found != peers_.end() && found->second.may_forward && found->second.is_reachable &&
         !found->second.is_stalled;
}

void Progress::SetForwarder(env::NodeId peer, env::NodeId forwarder) {
  const std::lock_guard lock(mutex_);
  peers_[peer].forwarder = forwarder;
}

void Progress::SetFull(env::NodeId node, bool is_full) {
  {
    const std::lock_guard lock(mutex_);
    const bool has_changed = is_full ? full_.insert(node).second : full_.erase(node) > 0;
    if (!has_changed) {
      return;
    }
  }
  on_change_();
}

bool Progress::IsFull(env::NodeId node) const {
  const std::lock_guard lock(mutex_);
  return full_.contains(node) && StagesOf(node) != nullptr;
}

bool Progress::IsAnyFull() const {
  return std::ranges::any_of(ReachableMembers(), [this](env::NodeId node) { return IsFull(node); });
}

bool Progress::MajorityReceives() const {
  return members_->Get()->voters.HasMajority(
      [this](env::NodeId node) { return node == self_ || (IsReachable(node) && !IsFull(node)); });
}

const Progress::Stages* Progress::StagesOf(env::NodeId node) const {
  if (node == self_) {
    return &own_;
  }
  const auto found = peers_.find(node);
  if (found == peers_.end() || !found->second.is_reachable) {
    return nullptr;
  }
  const auto members = members_->Get();
  const auto is_relay = [&](const auto& peer) {
    return peer.second.is_reachable && members->content.Includes(peer.first);
  };
  // A thin member takes records only from full ones, so two thin ones need one between them.
  if (members->Caches(self_) && members->Caches(node) && std::ranges::none_of(peers_, is_relay)) {
    return nullptr;
  }
  return &found->second.stages;
}

bool Progress::IsConnected(env::NodeId peer) const {
  const std::lock_guard lock(mutex_);
  const auto found = peers_.find(peer);
  return found != peers_.end() && found->second.is_reachable;
}

uint64_t Progress::StoreIdOf(env::NodeId peer) const {
  const std::lock_guard lock(mutex_);
  const auto found = peers_.find(peer);
  return found == peers_.end() ? 0 : found->second.store_id;
}

bool Progress::IsReachable(env::NodeId node) const {
  const std::lock_guard lock(mutex_);
  return StagesOf(node) != nullptr;
}

bool Progress::IsHeardOf(env::NodeId node) const {
  const bool is_member = members_->Get()->Includes(node);  // reports leave out all others
  const std::lock_guard lock(mutex_);
  const auto reaches_it = [&](const auto& peer) {
    return peer.second.is_reachable && links_.Reaches(peer.first, node);
  };
  return StagesOf(node) != nullptr || (is_member && std::ranges::any_of(peers_, reaches_it));
}

std::vector<env::NodeId> Progress::ReachableMembers() const {
  std::vector<env::NodeId> nodes = members_->Get()->nodes;
  std::erase_if(nodes, [this](env::NodeId node) { return !IsReachable(node); });
  return nodes;
}

bool Progress::ReachesMajority() const { return MajorityHolds({}); }

bool Progress::ReachesAll() const {
  const auto members = members_->Get();
  return std::ranges::all_of(members->nodes,
                             [this](env::NodeId node) { return IsReachable(node); });
}

std::optional<int64_t> Progress::AloneSince() const {
  if (ReachesMajority()) {
    return std::nullopt;
  }
  const auto members = members_->Get();
  const std::lock_guard lock(mutex_);
  const bool has_peer = std::ranges::any_of(peers_, [&members](const auto& peer) {
    return peer.second.is_reachable && !members->IsReadOnly(peer.first);
  });
  return has_peer ? std::nullopt : std::optional(contact_micros_);
}

std::vector<env::NodeId> Progress::HubsFirst(std::vector<env::NodeId> members) const {
  const std::lock_guard lock(mutex_);
  std::set<env::NodeId> connected;
  for (const env::NodeId node : members) {
    if (const auto peer = peers_.find(node); peer != peers_.end() && peer->second.is_reachable) {
      connected.insert(node);
    }
  }
  links_.PutHubsFirst(self_, connected, &members);
  return members;
}

int64_t Progress::LastReportOf(env::NodeId peer) const {
  const std::lock_guard lock(mutex_);
  const auto found = peers_.find(peer);
  return found == peers_.end() ? 0 : found->second.reported_millis;
}

uint64_t Progress::ActorOf(env::NodeId peer) const {
  const std::lock_guard lock(mutex_);
  const auto found = peers_.find(peer);
  return found != peers_.end() ? found->second.session : 0;
}

std::vector<uint64_t> Progress::LiveActors(env::NodeId except) const {
  const std::lock_guard lock(mutex_);
  const auto members = members_->Get();
  std::vector<uint64_t> actors;
  for (const auto& [node, peer] : peers_) {
    if (node != except && peer.is_reachable && !peer.is_stalled && peer.forwarder != except &&
        !members->IsReadOnly(node) && !(members->Caches(self_) && members->Caches(node))) {
      actors.push_back(peer.session);
    }
  }
  return actors;
}

uint64_t Progress::connectivity() const {
  const std::lock_guard lock(mutex_);
  return connectivity_;
}

bool Progress::Holds(env::NodeId node, const Frontier& records) const {
  const std::lock_guard lock(mutex_);
  const Stages* const stages = StagesOf(node);
  return stages != nullptr && CoversAll((*stages)[kDurableStage], records);
}

bool Progress::MajorityHolds(const Frontier& records) const {
  return members_->Get()->voters.HasMajority(
      [&](env::NodeId node) { return Holds(node, records); });
}

bool Progress::AllReachableHold(const Frontier& records) const {
  return std::ranges::all_of(ReachableMembers(), [&](env::NodeId node) {
    return Holds(node, records) || (node != self_ && IsFull(node));
  });
}

Frontier Progress::HeldByMajority() const {
  const auto members = members_->Get();
  const std::lock_guard lock(mutex_);
  Frontier held;
  for (const auto& [actor, own] : Ahead(own_[kDurableStage], own_[kMergedStage])) {
    uint64_t counter = own;
    // During a layout change there are two sets of voters, and a record needs a majority of each.
    for (const std::vector<env::NodeId>& set : members->voters.sets) {
      assert(!set.empty() && "the median below needs a voter");
      std::vector<uint64_t> counters;
      for (const env::NodeId node : set) {
        const Stages* const stages = StagesOf(node);
        counters.push_back(stages == nullptr ? 0 : CountOf((*stages)[kDurableStage], actor));
      }
      std::ranges::sort(counters, std::greater());
      counter = std::min(counter, counters[set.size() / 2]);
    }
    Raise(&held, actor, counter);
  }
  return held;
}

}  // namespace kvfs::journal
