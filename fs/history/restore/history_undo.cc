// History: listing steps, and taking one back.
#include <algorithm>
#include <utility>

#include "fs/history/restore/history.h"
#include "fs/history/restore/restored_conflicts.h"
#include "fs/model/item_pages.h"
#include "fs/model/writers.h"

namespace kvfs::fs::history {
namespace {

Task<FsResult<std::set<Ino>>> FilesWrittenElsewhere(client::Client* client) {
  constexpr uint32_t kWritersPerPage = 256;
  std::set<Ino> files;
  const client::LocalReplica* const replica = client->local_replica();
  if (replica == nullptr) {
    co_return files;
  }
  ItemPages pages(client, writers::Pk(), writers::Prefix(), keys::PrefixEnd(writers::Prefix()),
                  kWritersPerPage);
  while (pages.HasMore()) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto items, co_await pages.Next());
    for (const client::Item& item : items) {
      const auto writer = writers::Parse(item.ck, item.value());
      if (writer.has_value() && writer->node != replica->node_id()) {
        files.insert(writer->file.ino);
      }
    }
  }
  co_return files;
}

// It reads no file, so it may name some that the undo then leaves because they have changed since.
void ReportFromPlan(const pb::UndoPlan& plan, const RewindRequest& request) {
  using Kind = RewindAction::Kind;
  std::vector<const pb::UndoPlan::Path*> paths;
  for (const pb::UndoPlan::Path& path : plan.paths()) {
    if (!path.is_new() || request.displacement == Displacement::kAny) {
      paths.push_back(&path);
    }
  }
  std::ranges::sort(paths, {}, &pb::UndoPlan::Path::path);
  for (const pb::UndoPlan::Path* const path : paths) {
    RewindAction action{.kind = path->is_new() ? Kind::kRemoved : Kind::kRestored,
                        .path = path->path(),
                        .is_new_directory = path->is_directory() && !path->keeps_name()};
    if (path->obstacle() != pb::UndoPlan::NONE) {
      action = {.kind = Kind::kFailed, .path = path->path(), .error = ErrorOf(path->obstacle())};
    }
    request.report(action);
  }
}

}  // namespace

pb::ChangeFilter FilterOf(ByteView path, const Credentials& reader) {
  pb::ChangeFilter filter;
  Bytes* const plain = filter.add_paths();
  for (const Bytes& name : SplitPath(path)) {
    *plain += "/" + name;
  }
  filter.set_uid(reader.uid);
  filter.set_gid(reader.gid);
  return filter;
}

Task<FsResult<pb::MomentReply>> History::Changes(pb::MomentRequest::Changes question) {
  if (!parts_.recorder->uses_moments()) {
    co_return pb::MomentReply();
  }
  // The latest step may still be in the buffers. If they cannot be written, a job says so.
  (void)co_await parts_.files->PublishAll();
  pb::MomentRequest request;
  *request.mutable_changes() = std::move(question);
  co_return co_await AskMoments(parts_.client, 0, &request);
}

Task<FsResult<pb::MomentReply>> History::RecentSteps() {
  if (!parts_.recorder->uses_moments()) {
    co_return pb::MomentReply();
  }
  pb::MomentRequest request;
  request.set_recent(true);
  co_return co_await AskMoments(parts_.client, 0, &request);
}

Task<Errno> History::Undo(RewindRequest request, pb::ChangeFilter filter, StepId step,
                          Rewound* outcome) {
  // A walk of more paths would keep the user waiting for the question.
  constexpr int kMaxPathsWalkedInPlan = 2000;
  KVFS_CO_RETURN_IF_ERROR(co_await BeginRewind(&request, outcome));
  pb::MomentRequest question;
  *question.mutable_undo()->mutable_filter() = std::move(filter);
  question.mutable_undo()->set_step(step);
  KVFS_CO_ASSIGN_OR_RETURN(const auto reply, co_await AskMoments(parts_.client, 0, &question));
  if (!reply.has_plan()) {
    co_return kNoSuchStep;
  }
  outcome->undone = reply.plan().step();
  if (request.is_dry_run && !request.planned_at.has_value() &&
      reply.plan().paths_size() > kMaxPathsWalkedInPlan) {
    ReportFromPlan(reply.plan(), request);
    co_return Errno();
  }
  request.path = "/";  // a move may lead out of the path that was named
  co_return co_await CarryOut(&reply.plan(), reply.node(), std::move(request), outcome);
}

Task<Errno> History::ContestUnits(const pb::UndoPlan* plan, const Past* past, RewindRequest request,
                                  Selection* selection) {
  std::set<Bytes> contested;
  request.is_dry_run = true;
  request.planned_at.reset();
  request.report = [&](const RewindAction& action) {
    for (const Bytes& unit : plan->touched_units()) {
      if (action.kind == RewindAction::Kind::kFailed && action.path.starts_with(unit + "/")) {
        contested.insert(unit);
      }
    }
  };
  Rewinder rewinder(&parts_, &request, past);
  KVFS_CO_RETURN_IF_ERROR(co_await rewinder.Run());
  for (const Bytes& unit : contested) {
    selection->Contest(unit);
  }
  co_return Errno();
}

Task<Errno> History::CarryOut(const pb::UndoPlan* plan, uint64_t node, RewindRequest request,
                              Rewound* outcome) {
  pb::MomentView left;
  left.set_tag(plan->after_tag());
  OpenPast after;
  OpenView(node, left, &after);
  OpenPast before;
  OpenView(node, plan->before(), &before);
  Selection selection(*plan);
  before.past.selection = &selection;
  before.past.after = &after.past;
  KVFS_CO_ASSIGN_OR_RETURN(before.past.written_elsewhere,
                           co_await FilesWrittenElsewhere(parts_.client));
  if (!plan->touched_units().empty()) {
    KVFS_CO_RETURN_IF_ERROR(co_await ContestUnits(plan, &before.past, request, &selection));
  }
  std::vector<std::pair<Bytes, pb::Inode>> copies;
  if (!request.is_dry_run && parts_.policy.prepares_merges) {
    request.report = [&copies, report = request.report](const RewindAction& action) {
      if (action.kind == RewindAction::Kind::kRestored &&
          IsRestoredCopy(action.path, action.version->source.record)) {
        copies.emplace_back(action.path, action.version->source.record);
      }
      report(action);
    };
  }
  KVFS_CO_RETURN_IF_ERROR(co_await RewindTo(before.past, &request, outcome));
  for (auto& [path, record] : copies) {
    KVFS_CO_RETURN_IF_ERROR(co_await NoteRestoredConflict(&parts_, &before.past, path, record));
  }
  co_return Errno();
}

}  // namespace kvfs::fs::history
