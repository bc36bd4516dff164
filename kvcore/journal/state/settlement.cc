#include "kvcore/journal/state/settlement.h"

#include <algorithm>
#include "kvcore/journal/log/keys.h"
#include "kvcore/journal/log/record_cursor.h"
#include "kvcore/model/pk_items.h"
#include "kvcore/model/store_items.h"

namespace kvfs::journal {
namespace {

// No node has an id with the top bit.
Bytes AcknowledgedKey(env::NodeId node) {
  return NumberKey(Table::kPeer, node | uint64_t{1} << 63);
}

}  // namespace

Status Settlement::Load() {
  const auto members = shared_.members->Get();
  for (const env::NodeId node : members->Receivers()) {
    KVFS_ASSIGN_OR_RETURN(members_[node].acknowledged,
                          ReadFrontier(shared_.journal->store(), AcknowledgedKey(node)));
  }
  PassOn();
  return Status::Ok();
}

void Settlement::PassOn() const {
  Acknowledgements all;
  for (const auto& [node, member] : members_) {
    if (node != shared_.self()) {
      all[node] = member.acknowledged;
    }
  }
  shared_.progress->PassOn(std::move(all));
}

void Settlement::Acknowledge(env::NodeId node, const Frontier& records) {
  Member& member = members_[node];
  for (const auto& [actor, counter] : Ahead(records, shared_.progress->Own(Stage::kFloor))) {
    if (Raise(&member.acknowledged, actor, counter) && node != shared_.self()) {
      member.is_saved = false;
    }
  }
}

// A node's own earlier records are durable when a received one is, so `held` is read last.
std::optional<Settlement::Report> Settlement::ReportOf(env::NodeId node) const {
  const Progress& progress = *shared_.progress;
  if (node == shared_.self()) {
    return Report{.session = 0,
                  .durable = progress.Own(Stage::kDurable),
                  .floor = {},
                  .held = shared_.journal->extent().applied};
  }
  const uint64_t session = progress.ActorOf(node);
  const Acknowledgements passed_on = progress.PassedOnBy(node);
  const Frontier floor = progress.OfPeer(node, Stage::kFloor);
  const Frontier durable = progress.OfPeer(node, Stage::kDurable);
  // If the member has restarted between these reads, they are a mixture of two reports.
  if (session == 0 || session != progress.ActorOf(node)) {
    return std::nullopt;
  }
  // A read-only member writes nothing, so no record is to be awaited from it.
  if (shared_.members->Get()->IsReadOnly(node)) {
    return Report{.session = session,
                  .durable = Meet(durable, progress.Own(Stage::kDurable)),
                  .floor = {},
                  .held = {}};
  }
  return Report{.session = session,
                .durable = durable,
                .floor = floor,
                .held = durable,
                .passed_on = passed_on};
}

// A report counts only when this node has all that the member had then. Until then, a change that
// is concurrent with the reported records may still arrive.
bool Settlement::Accept(env::NodeId node, const Report& report) {
  if (!CoversAll(shared_.progress->Own(Stage::kDurable), report.held)) {
    return false;
  }
  Acknowledge(node, report.durable);
  for (const auto& [other, records] : report.passed_on) {
    if (other != shared_.self()) {
      Acknowledge(other, records);
    }
  }
  JoinInto(&adopted_, Ahead(report.floor, shared_.progress->Own(Stage::kFloor)));
  return true;
}

void Settlement::TryAccept(env::NodeId node, Member* member) {
  if (member->awaited.has_value() && Accept(node, *member->awaited)) {
    member->awaited.reset();
  }
}

Counts Settlement::Update() {
  const Frontier floor = shared_.progress->Own(Stage::kFloor);
  const auto members = shared_.members->Get();
  std::vector<env::NodeId> nodes = members->Receivers();
  if (!members->Includes(shared_.self())) {
    nodes.push_back(shared_.self());
  }
  Frontier settled = Ahead(shared_.progress->Own(Stage::kDurable), floor);
  for (const env::NodeId node : nodes) {
    Member& member = members_[node];
    TryAccept(node, &member);
    if (const std::optional<StoredReport> stored = shared_.progress->StoredBy(node)) {
      Accept(node, {0, stored->durable, stored->floor, stored->durable, stored->passed_on});
    }
    std::optional<Report> report = ReportOf(node);
    // A member that has restarted may have lost the records of its earlier report.
    if (report.has_value() &&
        (!member.awaited.has_value() || member.awaited->session != report->session)) {
      member.awaited = std::move(report);
      TryAccept(node, &member);
    }
  }
  for (const env::NodeId node : nodes) {
    Member& member = members_[node];
    member.acknowledged = Ahead(member.acknowledged, floor);
    settled = Meet(settled, member.acknowledged);
  }
  // A report that has just arrived may have brought a new member, which its sender counts already.
  if (shared_.members->Get()->Receivers() != members->Receivers()) {
    return {};
  }
  adopted_ = Ahead(adopted_, floor);
  // What another member has settled needs no reports of the rest, but this node must have it.
  JoinInto(&settled, Meet(adopted_, members_[shared_.self()].acknowledged));
  return settled.ToCounts();
}

bool Settlement::has_unsaved() const {
  return std::ranges::any_of(members_, [](const auto& member) { return !member.second.is_saved; });
}

Status Settlement::Save() {
  for (auto& [node, member] : members_) {
    if (!member.is_saved) {
      std::vector<replication::StoreWrite> writes(
          1, replication::WriteOf(AcknowledgedKey(node),
                                  replication::EncodeCounts(member.acknowledged.ToCounts())));
      KVFS_RETURN_IF_ERROR(shared_.journal->store()->Apply(std::move(writes), {}).status());
      member.is_saved = true;
    }
  }
  PassOn();
  return Status::Ok();
}

}  // namespace kvfs::journal
