// The leases under which mounts hold locks (doc/design/filesystem.md). Pure: the
// caller passes the time, in microseconds of this machine's monotonic clock.
#pragma once

#include <cstdint>
#include <map>
#include <optional>

#include "fs/locks/lock_record.h"

namespace kvfs::fs {

// What must stay the same for a local-first mount to be sure that it hears of requests for its
// locks.
struct Presence {
  uint64_t connectivity = 0;  // see LocalReplica
  int64_t awake_since = 0;
  bool operator==(const Presence&) const = default;
};

// This mount's lease on the locks of one file.
class OwnLease {
 public:
  explicit OwnLease(int64_t length) : length_(length) {}

  // Records a write of the lock record that started at `began`. `holds_locks`: before that write.
  void Renew(int64_t began, bool has_majority, bool holds_locks) {
    renewed_ = began;
    rests_in_.reset();
    resumed_.reset();
    is_overdue_ = false;
    is_broken_ = !has_majority || (is_broken_ && holds_locks);
  }
  // Records that another mount may have granted the same locks.
  void Break() { is_broken_ = true; }
  // Records that programs go on using their locks without waiting for the next renewal.
  void GiveUpWaiting() { is_overdue_ = is_broken_ = true; }
  // A broken lease waits too: the renewal is what finds a revocation.
  bool MustAwaitRenewal(int64_t now) const { return !IsCurrent(now) && !is_overdue_; }

  // A *resting* lease is not renewed. Other mounts must ask for kept locks before they revoke them,
  // so it is *presumed* to hold while no such request can have been missed.
  void Rest(const Presence& presence) { rests_in_ = presence; }
  bool is_resting() const { return rests_in_.has_value() && !resumed_.has_value(); }
  // Ends the rest. The presumption lasts long enough for a renewal.
  void Resume(int64_t now) { resumed_ = now; }
  bool IsPresumed(int64_t now, const Presence& presence) const {
    return rests_in_ == presence && now - resumed_.value_or(now) < length_ / 2;
  }

  bool IsRenewalDue(int64_t now) const {
    return resumed_.has_value() || now - renewed_ >= length_ / 6;
  }
  // Other mounts wait for a whole lease. The second half is a margin for commits in flight.
  bool IsCurrent(int64_t now) const { return now - renewed_ < length_ / 2; }
  bool IsOver(int64_t now) const { return now - renewed_ >= length_; }
  // Whether the present locks were at some time held without a majority, so that the other side of
  // a network partition may have granted them too. Later renewals cannot rule that out.
  bool is_broken() const { return is_broken_; }

 private:
  int64_t length_;
  int64_t renewed_ = 0;
  std::optional<Presence> rests_in_;
  std::optional<int64_t> resumed_;
  bool is_broken_ = false;
  bool is_overdue_ = false;
};

// The leases in one file's lock record, as this mount has observed them.
class ObservedLeases {
 public:
  // Restarts the lease of each session that is new or has renewed.
  void Observe(const std::map<uint64_t, LockSession>& sessions, int64_t now);
  void Clear() { seen_.clear(); }
  // Returns when the lease ends, counting no time before `awake_since`; nullopt if it is unknown.
  std::optional<int64_t> EndOf(uint64_t session, int64_t awake_since) const;

 private:
  struct Seen {
    LockSession state;
    int64_t since = 0;  // when `state` was first observed
  };
  std::map<uint64_t, Seen> seen_;
};

// Detects that this process was suspended or stopped, from a gap between periodic ticks.
class PauseDetector {
 public:
  PauseDetector(int64_t longest_gap, int64_t now)
      : longest_gap_(longest_gap), ticked_(now), awake_(now) {}

  void Tick(int64_t now) {
    awake_ = AwakeSince(now);
    ticked_ = now;
  }
  int64_t AwakeSince(int64_t now) const { return now - ticked_ > longest_gap_ ? now : awake_; }

 private:
  int64_t longest_gap_;
  int64_t ticked_;
  int64_t awake_;
};

}  // namespace kvfs::fs
