// History: what a mount offers of its filesystem's past (doc/design/history.md). Paths begin at the
// root, and times are wall-clock microseconds. Owned by the Vfs. Thread-safe.
#pragma once

#include <vector>
#include "fs/vfs/history/retention.h"
#include "fs/vfs/history/rewinder.h"

namespace kvfs::fs::history {

class History {
 public:
  explicit History(Parts parts) : parts_(std::move(parts)), retention_(&parts_) {}

  // ---- For the mount. These report their errors as a job's, because they must fail no call.
  Task<void> Reload();
  Task<void> BeforeChange(InodeRef ref, Entry::Cause cause);
  Task<void> MakeRoom(uint64_t bytes);
  // Returns how long an idle mount can do without it.
  Task<int64_t> RunUpkeep();
  void Interrupt() { retention_.Interrupt(); }
  Task<void> Flush();

  // ---- For commands
  // Returns the period, and in `since` the earliest time that can be restored now. Returns nullopt
  // if history was never on.
  Task<FsResult<std::optional<pb::HistorySetting>>> Reach();
  Task<FsResult<Usage>> Measure();
  // The store must be at feature level 2. 0 turns history off.
  Task<Errno> SetPeriod(int64_t keep_micros);

  struct Listing {
    std::vector<std::pair<Bytes, Entry>> newest;  // with their paths, the oldest first
    uint64_t count = 0;
  };
  Task<FsResult<Listing>> List(Bytes path, Credentials reader, size_t limit);
  // Returns the number of versions that it has erased.
  Task<FsResult<uint64_t>> Purge(Bytes path, Credentials reader);

  struct Piece {
    Bytes bytes;  // empty at the end
    int64_t since = 0;
    bool is_exact = true;
  };
  // Fails like PastTree, with ENOENT, or with EINVAL if the path was no regular file.
  Task<FsResult<Piece>> Read(Bytes path, Credentials reader, int64_t at, uint64_t offset);
  // Fails like Rewinder::Run(). Sets `began` to the time to which a rewind undoes this one.
  Task<Errno> Rewind(const RewindRequest* request, int64_t* began);

 private:
  void Report(Errno outcome) const;

  const Parts parts_;
  Retention retention_;
};

}  // namespace kvfs::fs::history
