// Recorder: adds history entries to the commits that change names and files, and lists them in the
// index. Borrows its arguments. Thread-safe.
#pragma once

#include <atomic>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include "fs/history/entries/thinning.h"
#include "fs/model/change_set.h"

namespace kvfs::fs::history {

class Recorder {
 public:
  Recorder(client::Client* client, env::Clock* clock, const std::string& machine)
      : client_(client), clock_(clock), machine_(machine.substr(0, kMaxWriterBytes)) {}

  // Reads the setting; nullopt if history was never on. It is off until then.
  Task<FsResult<std::optional<pb::HistorySetting>>> LoadSetting();
  // Whether changes get entries, and whether history is on and consists of moments.
  bool is_on() const { return is_on_; }
  bool uses_moments() const { return uses_moments_ || holds_moments_; }
  // Says whether this machine still takes moments although another has turned history off.
  void set_holds_moments(bool holds) { holds_moments_ = holds; }
  // Returns the wall clock, but never the same time twice.
  int64_t Now();

  struct Change {
    Entry::Cause cause = Entry::DELETED;
    const LoadedInode* inode = nullptr;  // as it was before
    bool is_forced = false;              // never thinned out
    Ino directory = 0;                   // with the next, if a name changes
    ByteView name{};
  };
  // Returns the entry for a change, or nullopt if it is not recorded.
  std::optional<Entry> Draft(const Change& change);
  // Records the change of a name. Returns the due time for the orphan that it retains, or 0.
  Task<int64_t> RecordName(Change change, ChangeSet* changes);
  Task<void> RecordDirectory(Entry entry, const LoadedInode* directory, ChangeSet* changes);
  // Makes `copy` a retained orphan, as a version of `file`.
  Task<void> RecordCopy(Entry entry, InodeRef file, LoadedInode copy, ChangeSet* changes);

  // Writes the sizes of the open batches, and closes them. To be called every few seconds.
  Task<Errno> Flush();

 private:
  struct Batch {
    pb::HistoryBatch listed;
    // From before the batch. Each entry repeats it, because the commit of the first may fail.
    std::optional<TimeSpec> parent_mtime;
  };

  // Returns whether the entry is to be written, perhaps with another cause.
  bool Admit(const Change& change, Entry* entry);
  // Counts the entry in its directory's open batch. Returns false if there is none.
  bool TryJoinBatch(Ino directory, Entry* entry);
  Task<void> OpenBatch(Ino directory, Entry* entry);
  Task<void> Put(Ino directory, Bytes prefix, Entry entry, ChangeSet* changes);

  client::Client* const client_;
  env::Clock* const clock_;
  const std::string machine_;
  std::atomic<bool> is_on_{false};
  std::atomic<bool> uses_moments_{false};
  std::atomic<bool> holds_moments_{false};
  std::mutex mutex_;  // guards the rest
  int64_t last_time_ = 0;
  Replacements replacements_;
  std::map<Ino, Batch> open_;
  std::vector<client::Write> unwritten_;  // batches that are closed
};

}  // namespace kvfs::fs::history
