// LocalHistory: the history of the machine-local files, by the paths that programs see. It is that
// of the local store, and so never leaves this machine. Borrows its argument. Thread-safe.
#pragma once

#include <compare>
#include <cstdint>
#include <set>

#include "fs/history/restore/history.h"
#include "fs/local/border.h"

namespace kvfs::fs {

class LocalHistory {
 public:
  using History = history::History;

  // What a file keeps when it moves between a local and a shared name, which copies it.
  struct Fingerprint {
    uint64_t size = 0;
    int64_t mtime_micros = 0;

    static Fingerprint Of(const pb::Inode& record);
    auto operator<=>(const Fingerprint&) const = default;
  };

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
  // Rewinds a path that is or was local, in place.
  Task<Errno> Rewind(const history::RewindRequest* request, History::Rewound* outcome);
  // Follows the rewind of a shared directory. Brings back the local names below it, and earlier
  // versions of those that are files. It removes none, since a local file has no other copy.
  Task<Errno> RewindBelow(const history::RewindRequest* request);
  // Follows an undo that has brought shared directories back, in the same way. `group` was undone.
  Task<Errno> UndoBelow(history::RewindRequest request, const std::vector<Bytes>* directories,
                        const pb::ChangeGroup* group);
  // Follows an undo that has removed or replaced the shared files `displaced`. Those that `group`
  // had moved there from a local name get that name back. Replaces no local file.
  Task<Errno> UndoSharing(history::RewindRequest request, const std::set<Fingerprint>* displaced,
                          const pb::ChangeGroup* group);
  bool HasNamesIn(Ino directory) const { return shadows_->Find(directory) != 0; }

 private:
  // A path of the local store, and the one that programs see for it.
  struct Mapping {
    Ino directory = 0;  // of its shadow
    Bytes stored;
    Bytes shown;
    bool is_shadow = false;  // false: it lies in that
  };

  // Returns nothing while history is off.
  Task<FsResult<std::vector<Mapping>>> MappingsOf(Bytes path);
  Task<Errno> RewindShadow(const Mapping* mapping, const history::RewindRequest* request);
  // Whether a file at or below the request's path, which is one of the local store, was among
  // `files` at its time.
  Task<FsResult<bool>> HeldAnyOf(history::RewindRequest request,
                                 const std::set<Fingerprint>* files);
  // `shown` is the path that programs see for what `request` changes.
  Task<Errno> Run(history::RewindRequest request, Ino directory, Bytes shown,
                  History::Rewound* outcome);

  Border* const border_;
  ShadowStore* const shadows_;
  const std::function<Task<Errno>()> follow_;
};

}  // namespace kvfs::fs
