#include "kvcore/node/topology/roster_keeper.h"

namespace kvfs::node {
namespace {

constexpr env::JobKind kRosterJob{"voters", "give the vote to new machines, or take it away"};
constexpr int64_t kRosterLookMicros = 200'000;

}  // namespace

env::BackgroundJob::Spec RosterKeeper::JobSpec() {
  return {.kind = kRosterJob, .pass = [this] { return Look(); }, .pause_micros = kRosterLookMicros};
}

Task<env::PassResult> RosterKeeper::Look() {
  if (!parts_.journal->is_enabled()) {
    co_return env::PassEnd::kUnreported;
  }
  Result<bool> has_worked = co_await AnnounceFullCopy();
  if (has_worked.ok() && !*has_worked) {
    has_worked = co_await MoveVoters();
  }
  co_return env::WorkedIf(has_worked);
}

Task<Result<bool>> RosterKeeper::AnnounceFullCopy() {
  const journal::Shared& shared = parts_.journal->shared();
  if (shared.members->Get()->roster.StorageOf(shared.self()) != journal::Storage::kFilling ||
      shared.fill() != journal::Fill::kDone) {
    co_return false;
  }
  const Status listed = co_await parts_.access->SetStorage(shared.self(), journal::Storage::kFull);
  KVFS_CO_RETURN_IF_ERROR(listed);
  co_return true;
}

Result<std::optional<VoterStep>> RosterKeeper::Plan(std::set<env::NodeId> reachable) const {
  const journal::Shared& shared = parts_.journal->shared();
  const auto layouts = parts_.placement->view();
  const auto members = shared.members->Get();
  if (members->roster == journal::Roster() ||
      members->voters.version != layouts->stage().version()) {
    return std::optional<VoterStep>();
  }
  KVFS_ASSIGN_OR_RETURN(const bool has_exact_records, parts_.journal->trunk()->HasExactRecords());
  return PlanVoters(*layouts, *members,
                    {.self = shared.self(),
                     .reachable = std::move(reachable),
                     // After the loss of its disk, a voter lacks what it has voted for.
                     .may_force = parts_.has_roster() && shared.mode() == journal::Mode::kLocal,
                     .has_exact_records = has_exact_records,
                     .random = parts_.journal->NewActor()});
}

// Other voters may plan the same step, and one of them wins.
Task<Result<bool>> RosterKeeper::MoveVoters() {
  const std::vector<env::NodeId> believed = parts_.journal->shared().progress->ReachableMembers();
  KVFS_CO_ASSIGN_OR_RETURN(const auto wanted, Plan({believed.begin(), believed.end()}));
  if (!wanted.has_value()) {
    co_return false;
  }
  // A proposal that finds no majority can be decided later, when its reason has been undone.
  std::set<env::NodeId> heard = co_await parts_.journal->ExchangeProgress();
  KVFS_CO_ASSIGN_OR_RETURN(auto step, Plan(std::move(heard)));
  if (!step.has_value()) {
    co_return false;
  }
  auto next = std::make_shared<const ring::Layout>(std::move(step->next));
  Task<Status> deciding =
      step->is_forced ? parts_.layouts->Impose(next) : parts_.layouts->Propose(next);
  const Status decided = co_await deciding;
  const bool is_overtaken = parts_.placement->view()->newest().id().number >= next->id().number;
  KVFS_CO_RETURN_IF_ERROR(is_overtaken ? Status::Ok() : decided);
  co_return true;
}

}  // namespace kvfs::node
