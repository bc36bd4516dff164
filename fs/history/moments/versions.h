// Versions: lists the versions below a path, and chooses what a rewind of it restores. No moment
// may go while it exists, and no row may await a sweep. Borrows its arguments.
#pragma once

#include "fs/history/moments/moment_log.h"

namespace kvfs::fs::moments {

class Versions {
 public:
  // `sweep` is as in pb::MomentView.
  Versions(const Rows* rows, MomentLog* log, uint64_t sweep)
      : rows_(rows), log_(log), sweep_(sweep), moments_(log->List()) {}

  // Leaves out the versions that ended before `wall_since`.
  Status List(const pb::MomentRequest::List& request, int64_t wall_since,
              pb::MomentReply* reply) const;
  Status Choose(const pb::MomentRequest::Choose& request, pb::MomentReply* reply) const;

 private:
  struct Version {
    pb::MomentReply::Version listed;
    int64_t tag = 0;  // at which it can be read
  };

  // Calls `take` in no particular order. Returns whether the path exists or has versions.
  // `count` is as in VersionWalk::CountDeletions().
  Result<bool> Find(const pb::MomentPath& path, bool descends,
                    const std::function<void(Version)>& take,
                    const std::function<bool(int64_t)>& count = {}) const;
  Result<std::optional<Version>> VersionOf(ByteView subject, const std::vector<Row>& rows,
                                           size_t index) const;
  // Returns the tag of the last moment in (after, until], or 0.
  int64_t LastMomentIn(int64_t after, int64_t until) const;

  const Rows* const rows_;
  MomentLog* const log_;
  const uint64_t sweep_;
  const std::vector<pb::Moment> moments_;
};

}  // namespace kvfs::fs::moments
