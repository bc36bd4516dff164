// MomentLog: the list of a node's moments. It takes a moment before a change when one is due, and
// has each batch save what it replaces. Borrows its arguments. Thread-safe.
#pragma once

#include <atomic>
#include <mutex>
#include <set>

#include "fs/history/moments/batch_saver.h"
#include "fs/history/moments/change_groups.h"
#include "fs/history/moments/steady_clock.h"

namespace kvfs::fs::moments {

inline constexpr env::JobKind kMomentsJob{"moments", "thin out the history"};

class MomentLog {
 public:
  MomentLog(const Host* host, const Rows* rows) : host_(host), rows_(rows), clock_(host->clock) {}

  Status Load();
  // Writes what Apply() has only counted.
  Status Save();
  // Follows the setting, but keeps the old period for as long again if another machine has
  // shortened it. Turning history off drops all moments.
  Status ReadSetting();
  bool is_on() const { return keep_micros_ > 0; }
  int64_t keep_micros() const { return keep_micros_; }
  const SteadyClock& clock() const { return clock_; }

  struct Applied {
    replication::Position position = 0;
    bool has_grown = false;  // by a moment, or by content
    bool has_work = false;   // a purge has come, or the setting has changed
  };
  // As TreeHistory::Apply().
  Result<Applied> Apply(Writes writes, const replication::ApplyOptions& options,
                        const replication::TreeChange& change);
  // Takes and protects a moment of the present, and returns the time that names it.
  Result<int64_t> Mark();
  // Keeps thinning away from the moment. The present becomes a moment for that, so that it stays
  // as it is. Returns the tag.
  Result<int64_t> Protect(int64_t tag);

  // Returns the moments, the oldest first, and then the present with the tag kPresent.
  std::vector<pb::Moment> List() const;
  bool Has(int64_t tag) const;
  std::vector<pb::RecentStep> ListRecentSteps() const;
  pb::MomentUsage Usage() const;
  uint64_t garbage_bytes() const;

  // The rows of these stay until a sweep. Protected moments go only if they are the oldest.
  Status Drop(const std::vector<int64_t>& tags);
  Status DropAll();
  // Says that rows were erased other than by a sweep.
  void NoteErased();
  // Replaces the counts that the moments had `before` a sweep with the ones that it has found.
  Status NoteSwept(const std::vector<pb::Moment>& before, uint64_t garbage_bytes,
                   const std::map<int64_t, pb::MomentUsage>& found);
  // Takes the hold off a chunk that has no row any more. Requires the chunk's lock.
  Status Release(const client::ChunkId& id);

 private:
  // All of these require mutex_.
  bool IsDue(int64_t at, bool merges, bool ends_pause, const BatchSaver& saver);
  bool BeginsStep(const replication::TreeChange& change) const;
  void NoteSteps(const replication::TreeChange& change, const BatchSaver& saver, int64_t now);
  pb::Moment& Take(int64_t at);
  Status ApplyOn(Writes writes, const replication::ApplyOptions& options,
                 const replication::TreeChange& change, Applied* applied);
  // Adds what purges and conflicts among the writes call for.
  Status NoteOtherItems(Writes* writes, const replication::TreeChange& change, Applied* applied);
  void ProtectSides(const pb::ConflictNote& note);
  void AddUnsaved(Writes* writes);
  Status SaveLocked();
  // `is_switch`: the setting has only just changed, so the entries lead up to the present.
  // `is_own`: this machine has changed it.
  Status ReadSettingLocked(bool is_switch, bool is_own = false);
  void DropLocked(const std::vector<int64_t>& tags);
  void BeginAnew();
  std::vector<pb::Moment> ListLocked() const;

  const Host* const host_;
  const Rows* const rows_;
  SteadyClock clock_;
  std::atomic<int64_t> keep_micros_{0};

  mutable std::mutex mutex_;  // guards the rest, and is held while a batch is applied
  pb::MomentState state_;
  std::map<int64_t, pb::Moment> moments_;
  std::set<int64_t> unsaved_;  // tags of the moments that have changed or gone
  int64_t last_tag_ = 0;
  ChangedItems changed_;
  AuthorPauses pauses_;
  RecentSteps recent_steps_;
  replication::Handovers handovers_;
  int64_t made_at_ = 0;          // of the latest change, by its author's clock
  bool is_current_ = false;      // the latest moment equals the present
  bool knows_changes_ = false;   // `changed_` has all that differs from it
  bool is_unfinished_ = false;   // as in the latest TreeChange
  bool has_own_change_ = false;  // since the last change by another machine
  int64_t foreign_at_ = 0;       // when that was
};

void AddUsage(const pb::MomentUsage& more, pb::MomentUsage* sum);

}  // namespace kvfs::fs::moments
