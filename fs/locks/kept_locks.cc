#include "fs/locks/kept_locks.h"

#include <algorithm>

namespace kvfs::fs {

bool IsKeptByOthers(const LockRecord& record, uint64_t session) {
  return std::ranges::any_of(record.sessions, [&](const auto& entry) {
    return entry.first != session && entry.second.keeps;
  });
}

bool HasOtherSessions(const LockRecord& record, uint64_t session) {
  return record.sessions.size() > record.sessions.count(session);
}

void KeptLocks::NoteRecordRead(const LockRecord& record, int64_t now) {
  if (record.wanted) {
    contested_until_ = now + kContestedMicros;
  }
  is_kept_ = StaysKept(record);
}

bool KeptLocks::StaysKept(const LockRecord& record) const {
  const auto own = record.sessions.find(session_);
  return is_kept_ && own != record.sessions.end() && own->second.keeps && !record.wanted &&
         !HasOtherSessions(record, session_);
}

void KeptLocks::NoteRecordWritten(bool keeps) {
  has_content_ = has_content_ && is_kept_ && keeps;
  is_kept_ = keeps;
}

bool KeptLocks::ShouldKeep(const LockRecord& record, bool holds_locks, int64_t now) const {
  return keep_micros_ > 0 && !HasOtherSessions(record, session_) && now >= contested_until_ &&
         (holds_locks || (is_kept_ && IdleTime(now) < keep_micros_));
}

}  // namespace kvfs::fs
