#include "fs/history/moments/versions.h"

#include <algorithm>

#include "fs/history/moments/schedule.h"
#include "fs/history/moments/sweep.h"
#include "fs/history/moments/version_walk.h"
#include "fs/model/posix.h"

namespace kvfs::fs::moments {

int64_t Versions::LastMomentIn(int64_t after, int64_t until) const {
  const auto next = std::ranges::upper_bound(moments_, until, {}, &pb::Moment::tag);
  return next != moments_.begin() && std::prev(next)->tag() > after ? std::prev(next)->tag() : 0;
}

Result<std::optional<Versions::Version>> Versions::VersionOf(ByteView subject,
                                                             const std::vector<Row>& rows,
                                                             size_t index) const {
  const Subject parsed = ParseSubject(subject);
  const Row& row = rows[index];
  std::optional<Version> version;
  if (!row.saved.has_value() || !IsVersion(parsed, *row.saved)) {
    return version;
  }
  version.emplace();
  version->tag = row.tag;
  InodeRef ref{parsed.owner, parsed.home};
  if (parsed.is_entry()) {
    KVFS_ASSIGN_OR_RETURN(const pb::Dentry named, DecodeDentry(row.saved->value()));
    ref = {named.ino(), named.home()};
    // Of the file's versions under this name, only those stay that a moment sees, and the last.
    const int64_t after = index > 0 ? rows[index - 1].tag : 0;
    version->tag = IsLastOfName(rows, index) ? row.tag : LastMomentIn(after, row.tag);
  }
  std::optional<pb::Inode> record;
  if (version->tag != 0) {
    KVFS_ASSIGN_OR_RETURN(record, rows_->ShownRecord(ref, version->tag));
  }
  if (!record.has_value()) {
    return std::optional<Version>();
  }
  if (parsed.is_entry() && row.saved->cause() != history::Entry::REPLACED) {
    KVFS_ASSIGN_OR_RETURN(const auto after, rows_->At(parsed.home, parsed.ck, row.tag + 1));
    version->listed.set_is_name_reused(after.has_value());
  }
  version->listed.set_author(row.saved->author());
  history::Entry& entry = *version->listed.mutable_entry();
  entry.set_cause(row.saved->cause());
  entry.set_until(row.saved->wall_until());
  entry.set_since(history::ChangedAt(*record));
  entry.set_ino(ref.ino);
  entry.set_home(ref.home);
  entry.set_mode(record->mode());
  entry.set_size(record->size());
  return version;
}

Result<bool> Versions::Find(const pb::MomentPath& path, bool descends,
                            const std::function<void(Version)>& take,
                            const std::function<bool(int64_t)>& count) const {
  const auto visit = [&](const VersionWalk::Found& found) {
    for (size_t i = 0; i < found.rows.size(); ++i) {
      if (found.rows[i].tag > found.after && found.rows[i].tag <= found.until) {
        KVFS_ASSIGN_OR_RETURN(auto version, VersionOf(found.subject, found.rows, i));
        if (version.has_value()) {
          version->listed.set_path(found.path);
          take(std::move(*version));
        }
      }
    }
    return Status::Ok();
  };
  VersionWalk walk(rows_, &path, descends, visit);
  walk.SkipUnchanged();
  walk.CountDeletions(count);
  return walk.Run();
}

Status Versions::List(const pb::MomentRequest::List& request, int64_t wall_since,
                      pb::MomentReply* reply) const {
  std::multimap<int64_t, pb::MomentReply::Version> newest;
  const auto take = [&](Version version) {
    const int64_t until = version.listed.entry().until();
    if (until < wall_since) {
      return;
    }
    newest.emplace(until, std::move(version.listed));
    reply->set_count(reply->count() + 1);
    if (newest.size() > request.limit()) {
      newest.erase(newest.begin());
    }
  };
  const auto count_if_unlisted = [&](int64_t until) {
    const bool is_unlisted = newest.size() == request.limit() && until >= wall_since &&
                             (newest.empty() || until < newest.begin()->first);
    reply->set_count(reply->count() + (is_unlisted ? 1 : 0));
    return is_unlisted;
  };
  KVFS_ASSIGN_OR_RETURN(const bool is_found,
                        Find(request.path(), /*descends=*/true, take, count_if_unlisted));
  reply->set_is_found(is_found);
  for (auto& [until, version] : newest) {
    *reply->add_versions() = std::move(version);
  }
  return Status::Ok();
}

Status Versions::Choose(const pb::MomentRequest::Choose& request, pb::MomentReply* reply) const {
  const int64_t at = request.wall_at();
  const int64_t now = log_->clock().Now();
  const int64_t wall_now = log_->clock().Wall();
  size_t index = ChooseMoment(moments_, at, now, wall_now);
  index = request.before_merge() ? BeforeMerge(moments_, index) : index;
  const pb::Moment& moment = moments_[index];
  reply->mutable_view()->set_tag(moment.tag());
  reply->set_wall_since(WallSince(moment, now, wall_now));
  reply->set_wall_until(reply->wall_since() + moment.until() - moment.since());
  reply->set_is_marked(moment.wall_mark() == at);
  if (request.protects()) {
    KVFS_ASSIGN_OR_RETURN(const int64_t tag, log_->Protect(moment.tag()));
    reply->mutable_view()->set_tag(tag);
  }
  if (reply->is_marked() || request.before_merge()) {
    return Status::Ok();
  }

  std::optional<Version> next;  // the first that ended after that time
  const auto take = [&](Version version) {
    const history::Entry& entry = version.listed.entry();
    if (entry.until() <= at) {
      reply->set_was_removed(reply->was_removed() || entry.cause() <= history::Entry::RENAMED);
    } else if (!next.has_value() || entry.until() < next->listed.entry().until()) {
      next = std::move(version);
    }
  };
  KVFS_RETURN_IF_ERROR(Find(request.path(), /*descends=*/false, take).status());
  if (!next.has_value() || next->tag == moment.tag() || next->listed.entry().since() > at) {
    return Status::Ok();
  }
  const history::Entry& entry = next->listed.entry();
  const InodeRef ref{entry.ino(), entry.home()};
  KVFS_ASSIGN_OR_RETURN(const auto at_moment, rows_->ShownRecord(ref, moment.tag()));
  if (at_moment.has_value() && history::ChangedAt(*at_moment) == entry.since()) {
    return Status::Ok();
  }
  // One file need not be as old as the moment. It can be a last version, or the one that a line of
  // the listing names. So can a directory that the moment lacks.
  const bool is_last = LastMomentIn(next->tag - 1, next->tag) == 0;
  const bool is_lacked = !at_moment.has_value() && entry.cause() == history::Entry::DELETED;
  const bool is_listed = entry.until() - at <= history::kSecond;
  if (S_ISDIR(entry.mode()) ? is_last && is_lacked : is_last || is_listed) {
    reply->mutable_view()->set_tag(next->tag);
    reply->mutable_view()->set_sweep(is_last ? sweep_ : 0);
    reply->set_ino(entry.ino());
    reply->set_home(entry.home());
    reply->set_wall_since(entry.since());
    reply->set_wall_until(entry.until());
  }
  return Status::Ok();
}

}  // namespace kvfs::fs::moments
