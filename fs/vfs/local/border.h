// Border: decides whether a name in a shared directory is shared or machine-local
// (doc/design/local-paths.md). Borrows its parts. Thread-safe.
#pragma once

#include "fs/meta/model/entry_name.h"
#include "fs/vfs/local/ignore_file.h"
#include "fs/vfs/local/kept_sides.h"
#include "fs/vfs/local/local_numbers.h"

namespace kvfs::fs {

// Both take the kernel's number.
constexpr Side SideOf(Ino ino) { return IsLocalIno(ino) ? Side::kLocal : Side::kShared; }
constexpr Ino InoInStore(Ino ino) { return IsLocalIno(ino) ? StoredLocalIno(ino) : ino; }

class Border {
 public:
  struct Parts {
    Vfs* shared = nullptr;
    client::Client* client = nullptr;  // the shared store's
    Namespace* names = nullptr;        // on that client, so that a lookup tells the kernel nothing
    IgnoreFile* list = nullptr;
    ShadowStore* shadows = nullptr;
    KeptSides* kept = nullptr;
  };
  struct Found {
    Side side = Side::kNone;
    bool is_directory = false;
    Ino ino = 0;  // in the store of its side
  };

  explicit Border(const Parts& parts) : parts_(parts) {}
  const Parts& parts() const { return parts_; }

  // `parent` is the kernel's number, and may be a local directory. A local name hides a shared one.
  Task<FsResult<Found>> Find(Ino parent, Bytes name);
  Task<FsResult<Found>> FindLocal(Ino parent, Bytes name);
  Task<FsResult<Found>> FindShared(Ino parent, Bytes name);
  // Whether the list makes a new name local.
  Task<FsResult<bool>> Matches(EntryName entry, bool is_directory);
  // Returns the side of an existing name if the list would choose the other one, and else kNone.
  Task<FsResult<Side>> ExceptionOf(EntryName entry, Found found);
  // Returns the side of an existing name, and else that for a new one. `exception` is that of a
  // rename's source.
  Task<FsResult<Side>> SideFor(EntryName entry, bool is_directory, Side exception = Side::kNone);
  // Returns the sides for a copy of `tree`, as WalkTree gives it, whose top is `to` on `side`.
  Task<FsResult<std::vector<Side>>> SidesFor(const std::vector<TreeEntry>* tree, EntryName to,
                                             Side side);
  // Gives the next file of this name the side, or with kNone leaves the choice to the list.
  Task<Errno> KeepSide(EntryName entry, Side side);
  // Whether the name, once it exists, lies in a git directory at any depth, or in a unit.
  Task<FsResult<bool>> MustBeShared(EntryName entry);
  // Whether the name is one of those by which a git directory is known.
  static bool IsGitMarker(ByteView name);
  // Returns the directory of the local store for new children of `parent`. For a shared one this
  // requires the store's lock.
  Task<FsResult<Ino>> PrepareParent(Ino parent);
  // The same, but makes nothing, and returns 0 if there is none.
  Ino LocalParent(Ino parent) const;

 private:
  // As Matches(), but also inside a git directory.
  Task<FsResult<bool>> IsListed(EntryName entry, bool is_directory);

  const Parts parts_;
};

}  // namespace kvfs::fs
