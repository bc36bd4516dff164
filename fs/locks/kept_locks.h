// KeptLocks: whether this mount keeps the locks of one file, and so grants them from memory
// (doc/design/filesystem.md). Pure: the caller passes the time, in microseconds.
#pragma once

#include <cstdint>

#include "fs/locks/lock_record.h"

namespace kvfs::fs {

bool IsKeptByOthers(const LockRecord& record, uint64_t session);
bool HasOtherSessions(const LockRecord& record, uint64_t session);

class KeptLocks {
 public:
  // A file is not kept for this long after another mount has asked for its locks.
  static constexpr int64_t kContestedMicros = 10'000'000;

  KeptLocks(uint64_t session, int64_t keep_micros) : session_(session), keep_micros_(keep_micros) {}

  void NoteUse(int64_t now) { used_ = now; }
  void NoteRecordRead(const LockRecord& record, int64_t now);
  void NoteRecordWritten(bool keeps);
  void NoteContentRead() { has_content_ = is_kept_; }

  // Decides whether the record that replaces `record` says that this mount keeps the locks.
  bool ShouldKeep(const LockRecord& record, bool holds_locks, int64_t now) const;
  bool is_kept() const { return is_kept_; }
  // Whether it would still keep them after reading `record`. Only a write begins the keeping.
  bool StaysKept(const LockRecord& record) const;
  // Whether the file's content was refreshed since this mount began to keep the locks.
  bool has_content() const { return has_content_; }
  int64_t IdleTime(int64_t now) const { return now - used_; }

 private:
  uint64_t session_;
  int64_t keep_micros_;
  int64_t used_ = 0;
  int64_t contested_until_ = 0;
  bool is_kept_ = false;
  bool has_content_ = false;
};

}  // namespace kvfs::fs
