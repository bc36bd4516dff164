#include "fs/fuse/requests/pending_requests.h"

#include <linux/fuse.h>

#include <algorithm>
#include <cerrno>
#include <utility>

namespace kvfs::fs {
namespace {

// On a healthy mount a request finishes within this time, so its effect precedes the caller's exit.
constexpr int64_t kFirstCheckMicros = 200'000;
// Used instead while another request is abandoned: a killed program closes its files one by one,
// and killed programs queue behind each other in the kernel.
constexpr int64_t kFirstCheckWhileStuckMicros = 2'000;
constexpr int64_t kRecheckMicros = 50'000;
// How long a caller that will see the error waits for the real reply: the first time, and when the
// same thread has been freed before.
constexpr int64_t kPatienceMicros = 500'000;
constexpr int64_t kRepeatPatienceMicros = 100'000;
// A thread counts as freed at least this long: its abandoned request may finish before the thread
// gets to close its files.
constexpr int64_t kFreedMicros = 2'000'000;
// An interrupt overtakes its request only while another thread is about to admit that request.
constexpr size_t kMaxUnmatchedInterrupts = 64;

// Read-ahead, direct I/O and the close of an exiting process can block a dying program without
// FUSE_INTERRUPT being sent.
bool MayBlockWithoutInterrupt(uint32_t opcode) {
  return opcode == FUSE_READ || opcode == FUSE_WRITE || opcode == FUSE_FLUSH;
}

bool MustFollow(RequestKind later, RequestKind abandoned) {
  if (abandoned == RequestKind::kChange || later == RequestKind::kRelease) {
    return true;
  }
  // Nothing else may wait for a lock request, which itself waits for the kernel to drop pages.
  return later == RequestKind::kLock &&
         (abandoned == RequestKind::kLock || abandoned == RequestKind::kFlush);
}

// Programs take EINTR to mean that nothing happened and the call can be repeated.
bool IsSafeToRepeat(RequestKind kind) {
  return kind == RequestKind::kQuery || kind == RequestKind::kLock;
}

}  // namespace

bool PendingRequests::Admit(RequestSummary summary, ByteView raw, uint64_t number,
                            int64_t now_micros) {
  const uint64_t unique = summary.unique;
  Entry& entry = entries_[unique];
  entry.summary = std::move(summary);
  entry.number = number;
  entry.is_interrupted = std::erase(unmatched_interrupts_, unique) != 0;
  if (entry.is_interrupted ||
      (entry.summary.tid != 0 && MayBlockWithoutInterrupt(entry.summary.opcode))) {
    StartChecking(&entry, now_micros);
  }
  if (!MustWait(entry.summary)) {
    return true;
  }
  held_.emplace(unique, raw);
  return false;
}

void PendingRequests::Interrupt(uint64_t unique, int64_t now_micros) {
  const auto found = entries_.find(unique);
  if (found == entries_.end()) {
    unmatched_interrupts_.push_back(unique);
    if (unmatched_interrupts_.size() > kMaxUnmatchedInterrupts) {
      unmatched_interrupts_.pop_front();
    }
  } else if (!std::exchange(found->second.is_interrupted, true)) {
    StartChecking(&found->second, now_micros);
  }
}

void PendingRequests::StartChecking(Entry* entry, int64_t now_micros) {
  entry->since_micros = now_micros;
  entry->check_micros =
      now_micros + (abandoned_.empty() ? kFirstCheckMicros : kFirstCheckWhileStuckMicros);
  next_check_micros_ = std::min(next_check_micros_, entry->check_micros);
}

bool PendingRequests::Claim(uint64_t number) {
  // Newest first: the old entries are those that wait for locks.
  const auto found = std::find_if(entries_.rbegin(), entries_.rend(),
                                  [&](const auto& entry) { return entry.second.number == number; });
  if (found == entries_.rend()) {
    return true;
  }
  found->second.is_claimed = true;
  return !abandoned_.contains(found->first);
}

std::optional<RequestSummary> PendingRequests::Finish(uint64_t unique) {
  auto node = entries_.extract(unique);
  if (abandoned_.erase(unique) == 0) {
    return std::nullopt;
  }
  return std::move(node.mapped().summary);
}

bool PendingRequests::MustWait(const RequestSummary& request) const {
  return std::any_of(abandoned_.begin(), abandoned_.end(), [&](uint64_t unique) {
    const RequestSummary& earlier = entries_.at(unique).summary;
    const bool is_ahead = unique < request.unique || !held_.contains(unique);
    return is_ahead && MustFollow(request.kind, earlier.kind) &&
           (earlier.Touches(request.ino) || earlier.Touches(request.other_ino));
  });
}

std::optional<Bytes> PendingRequests::TakeRunnable() {
  for (auto at = held_.begin(); at != held_.end(); ++at) {
    if (!MustWait(entries_.at(at->first).summary)) {
      return std::move(held_.extract(at).mapped());
    }
  }
  return std::nullopt;
}

std::vector<PendingRequests::Check> PendingRequests::TakeDueChecks(int64_t now_micros) {
  std::vector<Check> due;
  if (now_micros < next_check_micros_) {
    return due;
  }
  next_check_micros_ = kNever;
  for (auto& [unique, entry] : entries_) {
    if (abandoned_.contains(unique)) {
      continue;
    }
    if (entry.check_micros <= now_micros) {
      due.push_back({.unique = unique, .opcode = entry.summary.opcode, .tid = entry.summary.tid});
      entry.check_micros = now_micros + kRecheckMicros;
    }
    next_check_micros_ = std::min(next_check_micros_, entry.check_micros);
  }
  return due;
}

bool PendingRequests::WasFreed(uint32_t tid, int64_t now_micros) const {
  const auto freed = freed_until_micros_.find(tid);
  return (freed != freed_until_micros_.end() && now_micros < freed->second) ||
         std::any_of(abandoned_.begin(), abandoned_.end(),
                     [&](uint64_t unique) { return entries_.at(unique).summary.tid == tid; });
}

bool PendingRequests::ShouldAbandon(const Entry& entry, CallerState caller,
                                    int64_t now_micros) const {
  const RequestSummary& request = entry.summary;
  const bool was_freed_before = request.tid != 0 && WasFreed(request.tid, now_micros);
  const bool has_waited = now_micros - entry.since_micros >=
                          (was_freed_before ? kRepeatPatienceMicros : kPatienceMicros);
  switch (caller) {
    case CallerState::kDying:
      return true;
    case CallerState::kAskedToEnd:
      return has_waited;
    case CallerState::kUndisturbed:
      // The program's handler has consumed the signal, and it closes its files on the way out.
      return has_waited && was_freed_before && request.kind == RequestKind::kFlush;
    case CallerState::kUnknown:
      // The signal may be harmless, and a READ may be for a page fault.
      return has_waited && entry.is_interrupted && IsSafeToRepeat(request.kind) &&
             request.opcode != FUSE_READ;
  }
  return false;
}

std::optional<PendingRequests::Abandoned> PendingRequests::Judge(uint64_t unique,
                                                                 CallerState caller,
                                                                 int64_t now_micros) {
  const auto found = entries_.find(unique);
  if (found == entries_.end() || found->second.is_claimed || abandoned_.contains(unique) ||
      found->second.summary.kind == RequestKind::kRelease ||
      !ShouldAbandon(found->second, caller, now_micros)) {
    return std::nullopt;
  }
  std::erase_if(freed_until_micros_, [&](const auto& freed) { return freed.second <= now_micros; });
  freed_until_micros_[found->second.summary.tid] = now_micros + kFreedMicros;
  const RequestKind kind = found->second.summary.kind;
  // A held FLUSH must still run: the descriptor is closed whatever the reply says.
  if (kind != RequestKind::kFlush && held_.erase(unique) != 0) {
    return Abandoned{.error = EINTR,
                     .dropped = std::move(entries_.extract(found).mapped().summary)};
  }
  abandoned_.insert(unique);
  return Abandoned{.error = IsSafeToRepeat(kind) ? EINTR : ETIMEDOUT, .dropped = std::nullopt};
}

}  // namespace kvfs::fs
