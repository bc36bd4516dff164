// PathMover: changes the side of existing paths, and keeps their groups whole. Borrows its
// arguments. Thread-safe.
#pragma once

#include <functional>
#include <string>

#include "fs/local/border_move.h"

namespace kvfs::fs {

class PathMover {
 public:
  // `on_moved` follows each move, since the shadows below it have the path of its temporary copy.
  PathMover(Border* border, BorderMover* mover, std::function<void()> on_moved)
      : border_(border), mover_(mover), on_moved_(std::move(on_moved)) {}

  // Moves `path` to the side `target`, a database with its companions. Fails as
  // BorderMover::Cross(), with EPERM if the path must stay shared, and with EINVAL if it must stay
  // local because its directory or group is.
  Task<FsResult<BorderMover::Crossing>> Move(std::string path, Side target, bool is_dry_run);
  // Whether the path or a directory above it is local. The path need not exist.
  Task<FsResult<bool>> IsLocal(std::string path);
  // Takes a path that was made in the shared store directly, if a program's would be local.
  Task<Errno> ObeyLists(std::string path);
  // Follows the making of a name. If that has completed a shared group, shares the members that
  // were made before it could be recognised.
  Task<Errno> UniteGroup(EntryName made);

 private:
  struct Place {
    EntryName entry{};  // its name is empty for the root
    Border::Found found{Side::kShared, true, kRootIno};
    bool is_above = false;  // `entry` is a local directory on the way
    HeldNode parent{};      // the Vfs serves only inodes that have been looked up
  };

  // If the path does not exist, the side is kNone.
  Task<FsResult<Place>> Resolve(std::string path);
  // Returns the files that move with the entry, in the order in which they must.
  Task<FsResult<std::vector<EntryName>>> WithCompanions(const Place* place, Side target);
  Task<FsResult<BorderMover::Crossing>> CrossAll(const std::vector<EntryName>* entries, Side target,
                                                 bool is_dry_run);
  Task<Errno> ShareCompanions(EntryName database);
  Task<Errno> UniteDirectory(EntryName made);
  // `directory` is at or below `top`, which is a group of this kind.
  Task<Errno> ShareMembersIn(std::string directory, Ino shadow, std::string top,
                             const groups::DirectoryKind* kind);

  Border* const border_;
  BorderMover* const mover_;
  const std::function<void()> on_moved_;
};

}  // namespace kvfs::fs
