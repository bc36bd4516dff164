#include "fs/meta/moments/moment_store.h"

#include <algorithm>

#include "fs/meta/moments/schedule.h"
#include "fs/meta/moments/versions.h"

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

void MomentStore::Describe(pb::MomentReply* reply) const {
  const int64_t now = log_.clock().Now();
  const pb::Moment oldest = log_.List().front();
  const int64_t expired = std::max<int64_t>(now - log_.keep_micros() - oldest.since(), 0);
  reply->set_wall_reach(WallSince(oldest, now, log_.clock().Wall()) + expired);
  reply->set_has_first(oldest.is_first() && expired == 0);
  *reply->mutable_usage() = log_.Usage();
}

Status MomentStore::Read(const pb::MomentRequest::Read& request, pb::MomentReply* reply) const {
  const int64_t tag = request.view().tag();
  if (tag <= 0) {
    return Status::InvalidArgument("invalid request for history: no moment");
  }
  for (const pb::MomentRequest::Read::Key& key : request.keys()) {
    if (request.limit() != 0) {
      KVFS_RETURN_IF_ERROR(
          rows_.ScanAt(key.home(), key.ck(), request.end(), request.limit(), tag, reply));
      break;
    }
    KVFS_ASSIGN_OR_RETURN(auto value, rows_.At(key.home(), key.ck(), tag));
    pb::MomentReply::Item* const item = reply->add_items();
    item->set_ck(key.ck());
    if (value.has_value()) {
      item->set_value(std::move(*value));
    }
  }
  // Afterwards, so that nothing that was read can have been missing.
  const uint64_t sweep = request.view().sweep();
  return (sweep != 0 ? sweep == collector_.sweep() + 1 : log_.Has(tag))
             ? Status::Ok()
             : Status::Unavailable("that moment has just left the history");
}

Task<Status> MomentStore::Answer(const pb::MomentRequest* request, pb::MomentReply* reply) {
  using Request = pb::MomentRequest;
  if (request->has_read()) {
    co_return Read(request->read(), reply);
  }
  if (request->request_case() == Request::kMark) {
    KVFS_CO_ASSIGN_OR_RETURN(const int64_t mark, log_.Mark());
    reply->set_wall_mark(mark);
    co_return Status::Ok();
  }
  if (request->request_case() == Request::kMakeRoom) {
    KVFS_CO_ASSIGN_OR_RETURN(const bool is_freeing,
                             co_await collector_.MakeRoom(request->make_room()));
    reply->set_is_freeing(is_freeing);
    co_return Status::Ok();
  }
  if (request->has_list() || request->has_choose()) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto guard, co_await collector_.Settle());
    const Versions versions(&rows_, &log_, collector_.sweep() + 1);
    KVFS_CO_RETURN_IF_ERROR(request->has_list() ? versions.List(request->list(), reply)
                                                : versions.Choose(request->choose(), reply));
  }
  Describe(reply);
  co_return Status::Ok();
}

Task<Result<Bytes>> MomentStore::Serve(Bytes request) {
  pb::MomentRequest parsed;
  if (!parsed.ParseFromString(request)) {
    co_return Status::InvalidArgument("invalid request for history: cannot be parsed");
  }
  pb::MomentReply reply;
  reply.set_node(host_.node);
  const Status answered = co_await Answer(&parsed, &reply);
  KVFS_CO_RETURN_IF_ERROR(answered);
  co_return reply.SerializeAsString();
}

}  // namespace kvfs::fs::moments
