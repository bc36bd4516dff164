// Rewinder: compares a tree with what it was, and has the differences restored. It keeps no state
// in the store, so a second run continues an interrupted one. Borrows its arguments. Used once.
#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include "fs/history/restore/restorer.h"
#include "fs/model/entry_name.h"

namespace kvfs::fs::history {

// Why a rewind leaves a path as it is, beside the errors of PastTree.
inline constexpr Errno kInTheWay = EEXIST;  // of a copy
inline constexpr Errno kXattrsNotKept = E2BIG;
inline constexpr Errno kNotConfirmed = ECHILD;  // it has changed since the plan was shown
// These are of an undo.
inline constexpr Errno kHasOtherChanges = EALREADY;
inline constexpr Errno kNeverArrived = EREMOTE;
inline constexpr Errno kBeingWritten = EINPROGRESS;
inline constexpr Errno kWouldBeShared = ENOTUNIQ;
inline constexpr Errno kNoSuchStep = ENOMSG;
inline constexpr Errno kLocalFilesLeft = EMLINK;  // of a directory that has been removed since
Errno ErrorOf(Selection::Obstacle obstacle);

// What a rewind does to one path.
struct RewindAction {
  enum class Kind : uint8_t { kRestored, kRemoved, kUnchanged, kFailed };
  Kind kind = Kind::kUnchanged;
  Bytes path;
  const PastFile* version = nullptr;  // if it is restored, except in the plan of a large undo
  Errno error{};
  const LoadedInode* displaced = nullptr;  // if it is replaced or removed
  Ino directory = 0;                       // in which that was
  bool is_new_directory = false;
};

// What a rewind may do to the names that exist.
enum class Displacement : uint8_t { kAny, kOnlyReplace, kNone };

struct RewindRequest {
  Bytes path;
  int64_t at = 0;
  uint64_t node = 0;          // whose history it is; 0: this machine's
  bool before_merge = false;  // go on from `at` to the last state before another machine's change
  // A directory for the file, or for what was in the directory. Nothing there is replaced.
  std::optional<Bytes> to{};
  bool to_names_file = false;  // `to` is the path of the copy, unless a directory is copied
  // Of the entries directly in `path`, it removes none, and leaves the directories as they are.
  bool only_brings_back = false;
  bool only_makes_path = false;  // it brings back the directory `path`, but nothing in it
  Displacement displacement = Displacement::kAny;
  bool is_dry_run = false;
  // A dry run with this flag returns a time, which the real run gets as `planned_at`. That run then
  // removes and replaces only what the plan has shown.
  bool marks_plan = false;
  std::optional<int64_t> planned_at{};
  Credentials reader{};
  std::function<void(const RewindAction&)> report{};
  const std::atomic<bool>* is_cancelled = nullptr;
  // An undo removes no directory for which this holds. May be empty.
  std::function<bool(Ino)> has_local_names{};
  // Nor does it make a name for which this holds. May be empty.
  std::function<Task<FsResult<bool>>(EntryName, bool is_directory)> is_local_name{};
};

class Rewinder {
 public:
  Rewinder(const Parts* parts, const RewindRequest* request, const Past* past)
      : parts_(parts),
        request_(*request),
        source_(*past),
        past_(*past, request->reader),
        restorer_(parts, past->client, !request->to.has_value()) {}

  // Reports errors of single files as steps. Fails with ENOENT if the path did not exist at that
  // time, with ENOTDIR if a file is where a parent belongs, and with EINTR if it is cancelled.
  Task<Errno> Run();
  // The path, or the topmost directory above it that Run() has made.
  const Bytes& changed_path() const { return changed_path_; }

 private:
  // A directory that is written to. In a dry run it may not exist.
  struct Target {
    std::optional<LoadedInode> inode{};
    Bytes path{};
    bool is_new = false;
    bool is_selected_whole = false;  // an undo brings it back with all that it held
  };
  // A name in a Target: what it is to lead to, and what it leads to.
  struct Slot {
    Bytes name{};
    std::optional<PastFile> past{};
    std::optional<LoadedInode> present{};

    bool was_directory() const { return past.has_value() && past->is_directory(); }
    bool is_directory() const {
      return present.has_value() && present->ref.ino == present->ref.home;
    }
  };

  // Returns the directory at `path`. A missing one at depth i is made like `models[i]`, or the
  // last.
  Task<FsResult<Target>> OpenPath(std::vector<Bytes> path, const std::vector<PastFile>* models);
  // Whether a path that did not exist then is to be removed, which undoes its restoration.
  Task<FsResult<bool>> WasRemoved(Ino directory, Bytes name);
  // Gives the directories below `past` that have only been moved within the tree their names back.
  Task<Errno> MoveBack(const PastFile* past, const Target* target);
  // Moves the slot's past directory to its free name, if that still exists within the tree.
  Task<Errno> MoveHere(const Target* target, Slot* slot);
  Task<FsResult<bool>> IsBelow(const LoadedInode* directory, Ino ancestor);
  // Returns the slot's directory, which it makes if there is none.
  Task<FsResult<Target>> Enter(const Target* parent, const Slot* slot);
  // In these, a null `past` stands for a directory that did not exist.
  Task<Errno> RewindDirectory(const PastFile* past, const Target* target);
  // Adds the names to look at, and returns the directory's mtime.
  Task<FsResult<TimeSpec>> ListNames(const PastFile* past, const Target* target, bool adds_present,
                                     std::set<Bytes>* names);
  Task<FsResult<Slot>> ReadSlot(const PastFile* past, const Target* target, Bytes name);
  Task<Errno> RewindFamily(const PastFile* past, const Target* target, Slot slot,
                           std::set<Bytes>* names);
  Task<Errno> RewindSlot(const Target* target, Slot slot, bool is_forced);
  Task<Errno> RewindAttributes(const PastFile* past, const Target* target);
  // Whether it is a directory in which nothing has changed since. REQUIRES: it has a past.
  bool IsUntouched(const Slot& slot) const;
  Task<FsResult<bool>> IsUnchanged(const Slot* slot);
  Task<Errno> Remove(const Target* target, const Slot* slot);
  // Returns those of a file's SQLite companions that exist now or did then.
  Task<std::set<Bytes>> FindCompanions(const PastFile* past, const Target* target, Bytes name);

  // Fails with kNotConfirmed unless the plan has shown what the name leads to.
  Task<Errno> CheckConfirmed(const Target* target, const Slot* slot);

  // These serve an undo (rewinder_undo.cc). Without a selection, every path is selected.
  bool IsSelected(const Target& target, const Bytes& name) const;
  // Gives the slot of a directory the past that belongs to it, whatever name that had.
  Task<Errno> FollowDirectory(const Target* target, Slot* slot);
  // Rewinds a name that the selection has led to, unless that would take back other changes too.
  Task<Errno> UndoFamily(const PastFile* past, const Target* target, Slot slot,
                         std::set<Bytes>* names);
  Task<Errno> UndoDirectory(const Target* target, Slot slot);
  // Moves a directory back whose name, or whose parent, the walk had to make way for first.
  Task<Errno> UndoMove(const Target* target, Slot* slot);
  // Fails unless the name is free, or leads to what the step has left.
  Task<Errno> CheckUnchangedSince(const Target* target, const Slot* slot);
  // Fails with kBeingWritten if the undo would take the file from a program that appends to it.
  Task<Errno> CheckNotWritten(const Slot* slot);
  // Fails with kWouldBeShared if the name is machine-local by now.
  Task<Errno> CheckStaysShared(const Target* target, const Slot* slot);
  // Fails with kHasOtherChanges unless the undo empties the directory.
  Task<Errno> CheckOnlySelectedNames(const Target* directory);

  void Report(RewindAction::Kind kind, const Bytes& path, const PastFile* version = nullptr);
  void Report(RewindAction::Kind kind, const Target& target, const Slot& slot);
  // Reports an error of one path. Returns it if the rewind cannot go on.
  Errno Tolerate(Errno error, const Bytes& path);

  const Parts* const parts_;
  const RewindRequest& request_;
  const Past& source_;
  PastTree past_;
  Restorer restorer_;
  std::vector<Ino> ancestors_;  // the past directories that are being read
  Bytes changed_path_ = request_.path;
  size_t failures_ = 0;
  size_t moves_ = 0;
  // If a file is copied under another name: that one, and its own.
  std::optional<std::pair<Bytes, Bytes>> copied_as_;
  Ino top_ = 0;  // the present directory that is rewound
  // In a dry run, where MoveBack() would have put which directory, or taken one away.
  std::map<std::pair<Ino, Bytes>, std::optional<LoadedInode>> pretended_;
};

}  // namespace kvfs::fs::history
