// LocalHistory: the history of the machine-local files, by the paths that programs see. It is that
// of the local store, and so never leaves this machine. Borrows its argument. Thread-safe.
#pragma once

#include <cstdint>
#include <map>
#include <set>

#include "fs/history/restore/history.h"
#include "fs/local/border.h"

namespace kvfs::fs {

class LocalHistory {
 public:
  using History = history::History;

  // `follow` brings the paths of the shadows up to date.
  LocalHistory(Border* border, std::function<Task<Errno>()> follow)
      : border_(border), shadows_(border->parts().shadows), follow_(std::move(follow)) {}

  // Takes over the period of the shared files' history.
  Task<Errno> FollowPeriod();
  Task<FsResult<history::Usage>> Measure();
  // As in History, with what programs have written so far. Also returns 0 if there is no store.
  Task<FsResult<int64_t>> HoldPresent();
  // Reads the moments that it returns. Null if there is no store.
  client::Client* client() const {
    return shadows_->vfs() != nullptr ? shadows_->client() : nullptr;
  }

  // These are as in History, and fail with ENOENT if no local file has or had a path at or below
  // the given one. List() adds to the listing.
  Task<Errno> List(Bytes path, size_t limit, History::Listing* listing);
  Task<FsResult<uint64_t>> Purge(Bytes path);
  Task<FsResult<History::Piece>> Read(history::RewindRequest request, uint64_t offset);
  Task<Errno> Browse(history::RewindRequest request, const history::NameRange* range,
                     history::PastEntries* entries);
  Task<FsResult<History::Location>> Locate(history::RewindRequest request);
  // Returns the moment of the whole store at that time, or 0.
  Task<FsResult<int64_t>> MomentAt(int64_t at);
  // Rewinds a path that is or was local, or makes a local copy of it. Fails with ENOTDIR if the
  // shared directory `*missing` is gone, which it lay in.
  Task<Errno> Rewind(const history::RewindRequest* request, History::Rewound* outcome,
                     Bytes* missing);
  // Follows the rewind of a shared directory. Brings back the local names below it, and earlier
  // versions of those that are files. It removes none, since a local file has no other copy.
  Task<Errno> RewindBelow(const history::RewindRequest* request);

  // As History::Changes() for steps. The changes keep the paths of the local store.
  Task<FsResult<pb::MomentReply>> Steps(Bytes path, uint32_t limit, StepId only_step = 0);
  // Returns what the step has changed in shared directories that have been removed, with the paths
  // that programs saw.
  Task<FsResult<std::optional<pb::StepSummary>>> StepInRemoved(Bytes path, StepId step);
  // Gives them the paths that programs see.
  void ShowPaths(pb::StepSummary* step) const;
  Task<history::MinorChange> Classify(pb::StepSummary step, Bytes named);
  // As History::Undo(), in the shared directories that exist.
  Task<Errno> Undo(history::RewindRequest request, StepId step, History::Rewound* outcome);

  // Whether a name in a shared directory is local, or would be if it were made.
  Task<FsResult<bool>> IsLocalName(EntryName entry, bool is_directory);
  bool HasNamesIn(Ino directory) const { return shadows_->Find(directory) != 0; }

 private:
  // A path of the local store, and the one that programs see for it.
  struct Mapping {
    Ino directory = 0;  // of its shadow
    Bytes stored;
    Bytes shown;
    bool is_shadow = false;  // false: it lies in that
  };

  Bytes ShownPath(ByteView stored) const;
  // Returns nothing while history is off.
  Task<FsResult<std::vector<Mapping>>> MappingsOf(Bytes path);
  Task<Errno> RewindShadow(const Mapping* mapping, const history::RewindRequest* request);
  // Copies what the mapping led to, to the path `shown`, which becomes local.
  Task<Errno> CopyTo(const Mapping* mapping, history::RewindRequest request, Bytes shown,
                     History::Rewound* outcome);
  // Tells the shadows and the kernel of the names that have changed, by shared directory.
  Task<Errno> Announce(const std::map<Ino, std::set<Bytes>>* changed);
  // `shown` is the path that programs see for what `request` changes.
  Task<Errno> Run(history::RewindRequest request, Ino directory, Bytes shown,
                  History::Rewound* outcome);

  Border* const border_;
  ShadowStore* const shadows_;
  const std::function<Task<Errno>()> follow_;
};

}  // namespace kvfs::fs
