// Border: decides whether a name in a shared directory is shared or machine-local
// (doc/design/local-paths.md). Borrows its parts. Thread-safe.
#pragma once

#include "fs/local/kept_sides.h"
#include "fs/local/list_loader.h"
#include "fs/local/local_numbers.h"
#include "fs/model/entry_name.h"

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
    ListLoader* lists = nullptr;
    ShadowStore* shadows = nullptr;
    KeptSides* kept = nullptr;
  };
  struct Found {
    Side side = Side::kNone;
    bool is_directory = false;
    Ino ino = 0;  // in the store of its side
    bool may_be_database = false;
  };

  explicit Border(const Parts& parts) : parts_(parts) {}
  const Parts& parts() const { return parts_; }

  // Returns where the shared store has the entries of a directory that the kernel names.
  InodeRef SharedDirectory(Ino directory) const {
    const Ino heir = parts_.shared->HeirOf(directory);
    return {heir, heir};
  }
  // `parent` is the kernel's number, and may be a local directory. A local name hides a shared one.
  Task<FsResult<Found>> Find(Ino parent, Bytes name);
  Task<FsResult<Found>> FindLocal(Ino parent, Bytes name);
  Task<FsResult<Found>> FindShared(Ino parent, Bytes name);
  // Whether a shared name would be a companion of a shared database that a local file hides.
  Task<FsResult<bool>> IsHiddenCompanion(EntryName entry);
  // Whether a new name is local, by its group or else by the lists.
  Task<FsResult<bool>> Matches(EntryName entry, bool is_directory);
  // Returns the side of the group that the name belongs to, unless it is its main file, or kNone.
  Task<FsResult<Side>> SideOfGroup(EntryName entry, bool is_directory);
  // Returns the side of an existing name if a new one would get the other, and else kNone.
  Task<FsResult<Side>> ExceptionOf(EntryName entry, Found found);
  // Returns the side of an existing name, and else that for a new one. `exception` is that of a
  // rename's source.
  Task<FsResult<Side>> SideFor(EntryName entry, bool is_directory, Side exception = Side::kNone);
  // The same for a name that a program makes. An editor's swap or backup file of a local file is
  // local too.
  Task<FsResult<Side>> SideForMade(EntryName entry, bool is_directory);
  // Returns the side that a rename gives `source`. `exception` is as ExceptionOf() has returned it.
  Task<FsResult<Side>> SideForRenamed(EntryName from, Found source, Side exception, EntryName to);
  // Returns the path of the desktop's trash of which the directory is that part, if it is.
  Task<FsResult<std::optional<std::string>>> TrashOf(Ino directory, ByteView part);
  // Whether one of the names is that of a local file, or would be if it were made.
  Task<FsResult<bool>> IsAnyLocalFile(Ino parent, std::vector<Bytes> names);
  // Whether git is writing the working tree that the directory lies in.
  Task<FsResult<bool>> IsInCheckout(Ino directory);
  // Returns the sides for a copy of `tree`, as WalkTree gives it, whose top is `to` on `side`. If
  // the user `has_chosen` that side, it holds for a whole group.
  Task<FsResult<std::vector<Side>>> SidesFor(const std::vector<TreeEntry>* tree, EntryName to,
                                             Side side, bool has_chosen);
  // Gives the next entry of this name and type the side, or with kNone leaves it to the lists.
  Task<Errno> KeepSide(EntryName entry, bool is_directory, Side side);
  // Returns the directory of the local store for new children of `parent`. For a shared one this
  // requires the store's lock.
  Task<FsResult<Ino>> PrepareParent(Ino parent);
  // The same, but makes nothing, and returns 0 if there is none.
  Ino LocalParent(Ino parent) const;
  // Follows a change of the local children of `parent`. Requires the store's lock.
  Task<Errno> Refresh(Ino parent) const { return parts_.shadows->Refresh(ShadowOwnerOf(parent)); }

 private:
  // Returns the directory whose shadow has the local children of `parent`. A program may still
  // stand in a directory that has been united with another, and whose shadow has moved there.
  Ino ShadowOwnerOf(Ino parent) const;
  // Goes by the lists alone.
  Task<FsResult<bool>> IsListed(EntryName entry, bool is_directory);
  // Returns the side of the database that the name would be a companion of, or kNone.
  Task<FsResult<Side>> SideOfDatabase(EntryName entry);
  Task<FsResult<Side>> KeptSide(EntryName entry, bool is_directory);
  // `wanted` is the side of a name that no group claims. kNone leaves that to the lists.
  Task<FsResult<Side>> NewSide(EntryName entry, bool is_directory, Side wanted);

  const Parts parts_;
};

}  // namespace kvfs::fs
