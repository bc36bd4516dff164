// History: what a mount offers of its filesystem's past (doc/design/history.md). Paths begin at the
// root, and times are wall-clock microseconds. Owned by the Vfs. Thread-safe.
#pragma once

#include <memory>
#include <vector>
#include "fs/history/restore/databases_in_use.h"
#include "fs/history/restore/minor_changes.h"
#include "fs/history/restore/moment_client.h"
#include "fs/history/restore/past_directory.h"
#include "fs/history/restore/retention.h"

namespace kvfs::fs::history {

inline constexpr int64_t kDefaultPeriodMicros = int64_t{7} * 86'400'000'000;

class History {
 public:
  explicit History(Parts parts) : parts_(std::move(parts)), retention_(&parts_) {}

  // ---- For the mount. These report their errors as a job's, because they must fail no call.
  Task<void> Reload();
  // Turns history on, if it was never set and the filesystem is empty.
  Task<void> BeginIfNew(int64_t keep_micros);
  Task<void> BeforeChange(InodeRef ref, Entry::Cause cause);
  // Returns whether the buffered writes and `bytes` fit, as Retention::MakeRoom().
  Task<bool> MakeRoom(uint64_t bytes);
  // Returns how long an idle mount can do without it.
  Task<int64_t> RunUpkeep();
  void Interrupt() { retention_.Interrupt(); }
  Task<void> Flush();

  // ---- For commands
  // What other machines have asked for, and this one holds back.
  struct Held {
    std::optional<int64_t> keep_micros{};
    std::vector<Bytes> purges{};
  };
  // Returns the period that is in force, and in `since` the earliest time that can be restored now.
  // Returns nullopt if history was never on. `node` is as in RewindRequest. `held` may be null.
  Task<FsResult<std::optional<pb::HistorySetting>>> Reach(uint64_t node = 0, Held* held = nullptr);
  Task<FsResult<Usage>> Measure();
  // 0 turns history off.
  Task<Errno> SetPeriod(int64_t keep_micros);

  struct Listing {
    std::vector<pb::MomentReply::Version> newest;  // the oldest first
    uint64_t count = 0;
  };
  Task<FsResult<Listing>> List(Bytes path, Credentials reader, size_t limit);
  // These three ask as pb::MomentRequest says. Their replies are empty if the store takes no
  // moments.
  Task<FsResult<pb::MomentReply>> Changes(pb::MomentRequest::Changes question);
  Task<FsResult<pb::MomentReply>> RecentSteps();
  Task<FsResult<pb::MomentReply>> Largest(Credentials reader, uint32_t limit);
  Task<MinorChange> Classify(const pb::StepSummary* step, Bytes named) {
    return ClassifyStep(&parts_, step, std::move(named));
  }
  // Takes a moment, and returns its tag. Returns 0 if the store takes none or has no room.
  Task<FsResult<int64_t>> HoldPresent();
  // Returns the number of versions that it has erased.
  Task<FsResult<uint64_t>> Purge(Bytes path, Credentials reader);

  struct Piece {
    Bytes bytes;  // empty at the end
    int64_t since = 0;
    bool is_exact = true;
  };
  // Fails like PastTree, with ENOENT, or with EINVAL if the path was no regular file.
  // It goes by the request's path, time, node and reader.
  Task<FsResult<Piece>> Read(const RewindRequest* request, uint64_t offset);
  // Adds to `entries` as ListPastDirectory() does. It goes by the same parts of the request.
  Task<Errno> Browse(RewindRequest request, const NameRange* range, PastEntries* entries);

  // An inode, and the moment at which it can be read.
  struct Location {
    uint64_t node = 0;
    pb::MomentView view{};
    InodeRef ref{};
    int64_t shown_since = 0;
    int64_t shown_until = 0;
  };
  // It goes by the same parts of the request, and protects the moment. Fails with ENOENT, or with
  // EOPNOTSUPP if that time has only entries.
  Task<FsResult<Location>> Locate(RewindRequest request);

  struct Rewound {
    // The time to which a rewind of `undo_path` undoes this one. Of a plan: its `planned_at`.
    int64_t began = 0;
    Bytes undo_path{};
    // When the machine showed the tree. Both are 0 if it was put together from entries.
    int64_t shown_since = 0;
    int64_t shown_until = 0;
    std::optional<FileInUse> in_use{};
    pb::StepSummary undone{};
  };
  // Fails like Rewinder::Run(). Having changed nothing, it fails with ETXTBSY if a file is
  // `in_use`, and with kNotConfirmed.
  Task<Errno> Rewind(const RewindRequest* request, Rewound* outcome);
  // Takes back what the step has changed at the filter's paths. Fails like Rewind(), or with
  // kNoSuchStep. REQUIRES: the store takes moments.
  Task<Errno> Undo(RewindRequest request, pb::ChangeFilter filter, StepId step, Rewound* outcome);

 private:
  // A Past with what it borrows.
  struct OpenPast {
    Past past{};
    std::unique_ptr<MomentClient> client{};
    std::unique_ptr<Namespace> names{};
    pb::MomentReply chosen{};
  };

  void Report(Errno outcome) const;
  // Also asks the node whether it still keeps a history that is turned off.
  Task<FsResult<std::optional<pb::HistorySetting>>> LoadSetting();
  Task<Errno> WriteSetting(pb::HistorySetting setting);
  // Makes the setting say how this store keeps history, once that has changed.
  Task<Errno> FollowStore();
  Task<Errno> SetPeriodIfNew(int64_t keep_micros);
  // Returns the earliest time that the entries can restore.
  Task<FsResult<int64_t>> ReachOfEntries(const pb::HistorySetting* setting);
  Task<Errno> ListEntries(Bytes path, Credentials reader, size_t limit, Listing* listing);
  Task<FsResult<OpenPast>> Open(const RewindRequest* request, bool protects);
  void OpenView(uint64_t node, const pb::MomentView& view, OpenPast* open) const;
  // Commits what programs have written, and sets the time at which the rewind begins.
  Task<Errno> BeginRewind(const RewindRequest* request, Rewound* outcome);
  Task<Errno> RewindTo(Past past, const RewindRequest* request, Rewound* outcome);
  // These two serve an undo (history_undo.cc).
  Task<Errno> CarryOut(const pb::UndoPlan* plan, uint64_t node, RewindRequest request,
                       Rewound* outcome);
  // A git or database directory goes back only as a whole.
  Task<Errno> ContestUnits(const pb::UndoPlan* plan, const Past* past, RewindRequest request,
                           Selection* selection);
  // Returns a time that names the present state from now on.
  Task<FsResult<int64_t>> MarkPresent();

  const Parts parts_;
  Retention retention_;
};

// Returns the filter for all changes at and below `path`.
pb::ChangeFilter FilterOf(ByteView path, const Credentials& reader);

}  // namespace kvfs::fs::history
