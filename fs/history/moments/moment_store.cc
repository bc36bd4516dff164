#include "fs/history/moments/moment_store.h"

#include <algorithm>

#include "fs/history/moments/changed_directories.h"
#include "fs/history/moments/largest_versions.h"
#include "fs/history/moments/purge_orders.h"
#include "fs/history/moments/schedule.h"
#include "fs/history/moments/step_listing.h"
#include "fs/history/moments/undo_planner.h"
#include "fs/history/moments/versions.h"

namespace kvfs::fs::moments {

Status MomentStore::Start() {
  KVFS_RETURN_IF_ERROR(log_.Load());
  if (log_.is_on() || log_.garbage_bytes() > 0) {
    collector_.RunIn(history::kSecond);
  }
  return Status::Ok();
}

Task<void> MomentStore::Close() {
  co_await collector_.Close();
  env::Job(host_.jobs, kMomentsJob).Report(log_.Save(), 0);
}

Result<replication::Position> MomentStore::Apply(Writes writes,
                                                 const replication::ApplyOptions& options,
                                                 const replication::TreeChange& change) {
  KVFS_ASSIGN_OR_RETURN(const auto applied, log_.Apply(std::move(writes), options, change));
  if (applied.has_work) {
    collector_.RunIn(0);
  } else if (applied.has_grown) {
    collector_.NoteGrowth();
  }
  return applied.position;
}

Status MomentStore::Reload() {
  KVFS_RETURN_IF_ERROR(log_.ReadSetting());
  if (log_.garbage_bytes() > 0) {
    collector_.RunIn(0);
  }
  return Status::Ok();
}

Status MomentStore::Reset() {
  KVFS_RETURN_IF_ERROR(log_.DropAll());
  return Reload();
}

Status MomentStore::Describe(int64_t joined, pb::MomentReply* reply) const {
  constexpr int kMaxListedPurges = 10;
  const int64_t now = log_.clock().Now();
  const pb::Moment oldest = log_.List().front();
  const int64_t expired = std::max<int64_t>(now - log_.keep_micros() - oldest.since(), 0);
  reply->set_wall_reach(std::max(WallSince(oldest, now, log_.clock().Wall()) + expired, joined));
  reply->set_has_first(oldest.is_first() && expired == 0 && reply->wall_reach() > joined);
  *reply->mutable_usage() = log_.Usage();
  reply->set_keep_micros(log_.keep_micros());
  KVFS_ASSIGN_OR_RETURN(const auto orders, ReadPurgeOrders(host_.store, now));
  for (const PurgeOrder& order : orders) {
    if (!order.is_due && log_.is_on() && reply->held_purges_size() < kMaxListedPurges) {
      reply->add_held_purges(PathText(order.path));
    }
  }
  return Status::Ok();
}

bool MomentStore::WasShownSince(int64_t tag, int64_t joined) const {
  const std::vector<pb::Moment> moments = log_.List();
  const int64_t now = log_.clock().Now();
  const size_t first = ChooseMoment(moments, joined, now, log_.clock().Wall());
  // Thinning may have dropped the moment of the join, and the one before it ended too early.
  const pb::Moment& moment = moments[first];
  const int64_t ended =
      WallSince(moment, now, log_.clock().Wall()) + moment.until() - moment.since();
  return tag > moment.tag() || (tag == moment.tag() && (ended >= joined || tag == kPresent));
}

Status MomentStore::Read(const pb::MomentRequest::Read& request, pb::MomentReply* reply) const {
  const int64_t tag = request.view().tag();
  if (tag <= 0) {
    return Status::InvalidArgument("invalid request for history: no moment");
  }
  for (const pb::MomentRequest::Read::Key& key : request.keys()) {
    const int64_t key_tag = key.tag() > 0 ? key.tag() : tag;
    if (request.limit() != 0) {
      KVFS_RETURN_IF_ERROR(
          rows_.ScanAt(key.home(), key.ck(), request.end(), request.limit(), key_tag, reply));
      break;
    }
    KVFS_ASSIGN_OR_RETURN(auto value, rows_.At(key.home(), key.ck(), key_tag));
    pb::MomentReply::Item* const item = reply->add_items();
    item->set_ck(key.ck());
    if (value.has_value()) {
      item->set_value(std::move(*value));
    }
  }
  // Afterwards, so that nothing that was read can have been missing.
  const uint64_t sweep = request.view().sweep();
  const auto has_moment = [this](const pb::MomentRequest::Read::Key& key) {
    return key.tag() == 0 || log_.Has(key.tag());
  };
  const bool is_intact = (sweep != 0 ? sweep == collector_.sweep() + 1 : log_.Has(tag)) &&
                         std::ranges::all_of(request.keys(), has_moment);
  return is_intact ? Status::Ok() : Status::Unavailable("that moment has just left the history");
}

Status MomentStore::AnswerAboutChanges(const pb::MomentRequest& request, pb::MomentReply* reply) {
  if (request.has_changes()) {
    StepIndex index(&rows_, log_.List(), request.changes().filter());
    KVFS_RETURN_IF_ERROR(index.Load());
    if (request.changes().max_created() > 0) {
      return ListCreated(&index, request.changes().max_created(), reply);
    }
    return ListSteps(&index, request.changes(), log_.ListRecentSteps(), reply);
  }
  if (request.has_undo()) {
    return PlanUndo(&rows_, &log_, request.undo(), reply);
  }
  return ListLargestVersions(rows_, request.largest(), reply);
}

Task<Status> MomentStore::Answer(const pb::MomentRequest* request, int64_t joined,
                                 pb::MomentReply* reply) {
  using Request = pb::MomentRequest;
  if (request->has_read()) {
    // A new member must not read what was deleted before it joined.
    const auto has_own_tag = [](const Request::Read::Key& key) { return key.tag() != 0; };
    if (joined != 0 && (!WasShownSince(request->read().view().tag(), joined) ||
                        std::ranges::any_of(request->read().keys(), has_own_tag))) {
      co_return Status::NotFound("that moment is from before the asking machine joined");
    }
    co_return Read(request->read(), reply);
  }
  if (request->request_case() == Request::kMark) {
    KVFS_CO_ASSIGN_OR_RETURN(const int64_t mark, log_.Mark());
    reply->set_wall_mark(mark);
    co_return Status::Ok();
  }
  if (request->request_case() == Request::kHold) {
    KVFS_CO_ASSIGN_OR_RETURN(const uint64_t lacking, collector_.LackingBytes(0));
    if (lacking > 0) {  // the next write would take the moment away
      co_return Status::Ok();
    }
    KVFS_CO_ASSIGN_OR_RETURN(const int64_t tag, log_.Protect(kPresent));
    reply->mutable_view()->set_tag(tag);
    co_return Status::Ok();
  }
  if (request->request_case() == Request::kMakeRoom) {
    KVFS_CO_ASSIGN_OR_RETURN(const bool is_freeing,
                             co_await collector_.MakeRoom(request->make_room()));
    reply->set_is_freeing(is_freeing);
    co_return Status::Ok();
  }
  if (request->has_changes() || request->has_undo() || request->has_largest() ||
      request->recent()) {
    if (joined != 0) {  // the answers would reach back to before it joined
      co_return Status::InvalidArgument("invalid request for history: only for the own machine");
    }
    if (request->recent()) {
      for (pb::RecentStep& step : log_.ListRecentSteps()) {
        *reply->add_recent() = std::move(step);
      }
      co_return Status::Ok();
    }
    KVFS_CO_ASSIGN_OR_RETURN(const auto guard, co_await collector_.Settle());
    co_return AnswerAboutChanges(*request, reply);
  }
  if (request->has_list() || request->has_choose()) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto guard, co_await collector_.Settle());
    const Versions versions(&rows_, &log_, collector_.sweep() + 1);
    if (request->has_list()) {
      KVFS_CO_RETURN_IF_ERROR(versions.List(request->list(), joined, reply));
    } else {
      KVFS_CO_RETURN_IF_ERROR(versions.Choose(request->choose(), reply));
    }
    if (request->choose().lists_changed()) {
      KVFS_CO_ASSIGN_OR_RETURN(const auto changed, ChangedDirectories(rows_, reply->view().tag()));
      if (changed.has_value()) {
        reply->mutable_changed()->mutable_inodes()->Assign(changed->begin(), changed->end());
      }
    }
  }
  co_return Describe(joined, reply);
}

Task<Result<Bytes>> MomentStore::Serve(Bytes request, int64_t joined_wall_micros) {
  pb::MomentRequest parsed;
  if (!parsed.ParseFromString(request)) {
    co_return Status::InvalidArgument("invalid request for history: cannot be parsed");
  }
  if (parsed.has_choose()) {
    parsed.mutable_choose()->set_wall_at(std::max(parsed.choose().wall_at(), joined_wall_micros));
  }
  pb::MomentReply reply;
  reply.set_node(host_.node);
  const Status answered = co_await Answer(&parsed, joined_wall_micros, &reply);
  KVFS_CO_RETURN_IF_ERROR(answered);
  co_return reply.SerializeAsString();
}

bool MomentStore::IsChange(ByteView request) const {
  using Request = pb::MomentRequest;
  Request parsed;
  if (!parsed.ParseFromString(Bytes(request))) {
    return true;
  }
  switch (parsed.request_case()) {
    case Request::REQUEST_NOT_SET:
    case Request::kRead:
    case Request::kList:
    case Request::kChanges:
    case Request::kLargest:
    case Request::kRecent:
      return false;
    case Request::kChoose:
      return parsed.choose().protects();
    default:  // also a request that is added later
      return true;
  }
}

}  // namespace kvfs::fs::moments
