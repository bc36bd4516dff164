// PendingRequests: the requests that a shared mount has read and not finished, and the rules for
// abandoning one (doc/design/filesystem.md).
//
// An abandoned request has been answered with an error to free its caller, while its handler runs
// on. The kernel then no longer orders other requests behind it, so those that could overtake it
// are held here until it finishes.
//
// A state machine: it is told the time and does no I/O. Not thread-safe.
#pragma once

#include <cstdint>
#include <deque>
#include <limits>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "fs/fuse/caller/caller_state.h"
#include "fs/fuse/kernel/request_summary.h"

namespace kvfs::fs {

class PendingRequests {
 public:
  static constexpr int64_t kNever = std::numeric_limits<int64_t>::max();

  // A request whose caller should be looked up in /proc now.
  struct Check {
    uint64_t unique = 0;
    uint32_t opcode = 0;
    uint32_t tid = 0;
  };
  struct Abandoned {
    int error = 0;                          // the errno to reply with
    std::optional<RequestSummary> dropped;  // set if the request was held and will never run
  };

  // Registers a request; `number` is its env::RequestScope. Returns true if the request may run
  // now; otherwise keeps a copy of `raw` for TakeRunnable.
  bool Admit(RequestSummary summary, ByteView raw, uint64_t number, int64_t now_micros);
  // Records FUSE_INTERRUPT, which may arrive before the request is admitted.
  void Interrupt(uint64_t unique, int64_t now_micros);
  // Returns false if the request was abandoned; otherwise it can no longer be.
  bool Claim(uint64_t number);
  // Removes a request whose handler replies. Returns its summary if it was abandoned.
  std::optional<RequestSummary> Finish(uint64_t unique);

  // Returns the oldest held request that may run now.
  std::optional<Bytes> TakeRunnable();
  // Returns the checks that are due, and schedules the next ones.
  std::vector<Check> TakeDueChecks(int64_t now_micros);
  // Abandons the request if the state of its caller calls for it.
  std::optional<Abandoned> Judge(uint64_t unique, CallerState caller, int64_t now_micros);
  // TakeDueChecks returns nothing before this time.
  int64_t next_check_micros() const { return next_check_micros_; }

 private:
  struct Entry {
    RequestSummary summary;
    uint64_t number = 0;
    int64_t since_micros = 0;  // when it was interrupted, or else admitted
    int64_t check_micros = kNever;
    bool is_interrupted = false;
    bool is_claimed = false;
  };

  void StartChecking(Entry* entry, int64_t now_micros);
  bool MustWait(const RequestSummary& request) const;
  bool WasFreed(uint32_t tid, int64_t now_micros) const;
  bool ShouldAbandon(const Entry& entry, CallerState caller, int64_t now_micros) const;

  std::map<uint64_t, Entry> entries_;  // by `unique`, which grows with each request
  std::map<uint64_t, Bytes> held_;     // raw requests, of entries that have not started
  std::set<uint64_t> abandoned_;       // entries that the kernel no longer waits for
  std::deque<uint64_t> unmatched_interrupts_;
  std::map<uint32_t, int64_t> freed_until_micros_;  // by thread id
  int64_t next_check_micros_ = kNever;
};

}  // namespace kvfs::fs
