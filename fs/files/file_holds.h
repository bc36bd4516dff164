// FileHolds: the files whose changes a local-first mount keeps from the other machines while they
// are being written, and until when (doc/design/content.md). Owned by the FileManager. Thread-safe;
// it takes no file's lock.
#pragma once

#include <atomic>
#include <map>
#include <mutex>
#include <optional>
#include <vector>

#include "fs/files/file_manager.h"

namespace kvfs::fs {

// A hold, and when its file was last being written in earnest. Pure.
struct FileHold {
  // A file that grows by less before it has rested is a log, which must show.
  static constexpr uint64_t kEarnestBytes = 1 << 20;

  void NoteWrite(uint64_t bytes, int64_t now_micros);

  HoldKind kind = HoldKind::kNewFile;
  int64_t active_micros = 0;
  uint64_t bytes_since = 0;
};

class FileHolds {
 public:
  explicit FileHolds(client::Client* client) : client_(client) {}

  // As in LocalReplica. A file that is held already gets the new kind.
  Task<Errno> Begin(InodeRef file, FileHold hold, std::optional<client::ItemKey> entry);
  void End(Ino ino);
  void NoteWrite(Ino ino, uint64_t bytes, int64_t now_micros);

  bool empty() const { return !has_any_; }
  std::optional<HoldKind> KindOf(Ino ino) const;
  // Returns the files that were last active at that time or before.
  std::vector<Ino> RestingSince(int64_t micros) const;

 private:
  client::Client* const client_;
  std::atomic<bool> has_any_{false};
  mutable std::mutex mutex_;  // guards the next
  std::map<Ino, FileHold> holds_;
};

}  // namespace kvfs::fs
