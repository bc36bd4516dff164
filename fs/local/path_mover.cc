#include "fs/local/path_mover.h"

#include <algorithm>

#include "fs/history/restore/past_tree.h"
#include "fs/local/group_sides.h"
#include "fs/local/node_copy.h"
#include "fs/local/staged_name.h"
#include "fs/model/posix.h"
#include "fs/names/paths.h"

namespace kvfs::fs {

Task<FsResult<PathMover::Place>> PathMover::Resolve(std::string path) {
  Vfs* const shared = border_->parts().shared;
  Place place;
  for (Bytes& name : history::SplitPath(path)) {
    if (place.found.side == Side::kNone) {
      break;
    }
    if (!place.found.is_directory) {
      co_return Errno(ENOTDIR);
    }
    if (place.found.side == Side::kLocal) {
      place.is_above = true;
      break;
    }
    if (!place.entry.name.empty()) {
      KVFS_CO_ASSIGN_OR_RETURN(
          place.parent,
          co_await HoldNode(shared, shared->Lookup(place.entry.parent, place.entry.name)));
    }
    place.entry = {place.found.ino, std::move(name)};
    KVFS_CO_ASSIGN_OR_RETURN(place.found,
                             co_await border_->Find(place.entry.parent, place.entry.name));
  }
  co_return place;
}

Task<FsResult<bool>> PathMover::IsLocal(std::string path) {
  KVFS_CO_ASSIGN_OR_RETURN(const Place place, co_await Resolve(std::move(path)));
  co_return place.found.side == Side::kLocal;
}

// The other machines must never have the database without its log.
Task<FsResult<std::vector<EntryName>>> PathMover::WithCompanions(const Place* place, Side target) {
  std::vector<EntryName> entries(1, place->entry);
  if (!place->found.may_be_database) {
    co_return entries;
  }
  for (const Bytes& name : groups::CompanionsOf(place->entry.name)) {
    KVFS_CO_ASSIGN_OR_RETURN(const Border::Found found,
                             co_await border_->Find(place->entry.parent, name));
    if (found.side != Side::kNone && !found.is_directory) {
      entries.push_back({place->entry.parent, name});
    }
  }
  if (target == Side::kShared) {
    std::ranges::reverse(entries);
  }
  co_return entries;
}

Task<FsResult<BorderMover::Crossing>> PathMover::CrossAll(const std::vector<EntryName>* entries,
                                                          Side target, bool is_dry_run) {
  BorderMover::Crossing sum;
  for (const EntryName& entry : *entries) {
    const auto crossing = co_await mover_->Cross(entry, target, is_dry_run);
    on_moved_();
    if (!crossing.ok()) {
      co_return crossing.error();
    }
    sum.is_needed = sum.is_needed || crossing->is_needed;
    sum.files += crossing->files;
    sum.bytes += crossing->bytes;
    sum.kept_files += crossing->kept_files;
  }
  co_return sum;
}

Task<FsResult<BorderMover::Crossing>> PathMover::Move(std::string path, Side target,
                                                      bool is_dry_run) {
  KVFS_CO_ASSIGN_OR_RETURN(const Place place, co_await Resolve(std::move(path)));
  const EntryName& entry = place.entry;
  if (place.found.side == Side::kNone) {
    co_return Errno(ENOENT);
  }
  const bool is_root_or_list =
      entry.parent == kRootIno ? entry.name == kIgnoreFileName : entry.name.empty();
  const bool is_own_list = entry.parent == kRootIno && IsAlwaysLocal(entry.name);
  Side fixed = place.is_above || is_own_list ? Side::kLocal : Side::kNone;
  if (is_root_or_list) {
    fixed = Side::kShared;
  } else if (fixed == Side::kNone) {
    KVFS_CO_ASSIGN_OR_RETURN(fixed, co_await border_->SideOfGroup(entry, place.found.is_directory));
  }
  if (fixed != Side::kNone && fixed != target) {
    co_return Errno(fixed == Side::kShared ? EPERM : EINVAL);
  }
  if (place.is_above || is_root_or_list) {
    co_return BorderMover::Crossing();
  }
  KVFS_CO_ASSIGN_OR_RETURN(const auto entries, co_await WithCompanions(&place, target));
  if (entries.size() > 1 && !is_dry_run) {  // so that an open companion stops all of them
    const auto tried = co_await CrossAll(&entries, target, /*is_dry_run=*/true);
    if (!tried.ok()) {
      co_return tried.error();
    }
  }
  co_return co_await CrossAll(&entries, target, is_dry_run);
}

Task<Errno> PathMover::ObeyLists(std::string path) {
  KVFS_CO_ASSIGN_OR_RETURN(const Place place, co_await Resolve(path));
  if (place.found.side != Side::kShared || place.entry.name.empty()) {
    co_return Errno();
  }
  KVFS_CO_ASSIGN_OR_RETURN(const bool matches,
                           co_await border_->Matches(place.entry, place.found.is_directory));
  if (!matches) {
    co_return Errno();
  }
  const auto moved = co_await Move(std::move(path), Side::kLocal, /*is_dry_run=*/false);
  co_return moved.ok() ? Errno() : moved.error();
}

Task<Errno> PathMover::ShareCompanions(EntryName database) {
  Vfs* const local = border_->parts().shadows->vfs();
  std::vector<EntryName> companions;
  for (const Bytes& name : groups::CompanionsOf(database.name)) {
    const auto node =
        co_await HoldNode(local, local->Lookup(border_->LocalParent(database.parent), name));
    if (!node.ok() && node.error() != Errno(ENOENT)) {
      co_return node.error();
    }
    if (node.ok() && S_ISREG((*node)->mode)) {
      KVFS_CO_ASSIGN_OR_RETURN(
          const Bytes head, co_await ReadStart(local, (*node)->ino, groups::kCompanionHeadBytes));
      if (groups::IsCompanionHead(head)) {
        companions.push_back({database.parent, name});
      }
    }
  }
  if (companions.empty()) {
    co_return Errno();
  }
  KVFS_CO_ASSIGN_OR_RETURN(const Border::Found main,
                           co_await border_->Find(database.parent, database.name));
  if (main.side != Side::kShared || !main.may_be_database) {
    co_return Errno();
  }
  const auto crossed = co_await CrossAll(&companions, Side::kShared, /*is_dry_run=*/false);
  co_return crossed.ok() ? Errno() : crossed.error();
}

Task<Errno> PathMover::ShareMembersIn(std::string directory, Ino shadow, std::string top,
                                      const groups::DirectoryKind* kind) {
  KVFS_CO_ASSIGN_OR_RETURN(const auto children,
                           co_await ListEntries(border_->parts().shadows->vfs(), shadow));
  Errno failure;
  for (const DirEntry& child : children) {
    const std::string path = directory + "/" + child.name;
    const std::string below = path.substr(top.size() + 1);
    if (!kind->HasMember(top, below.substr(0, below.find('/'))) || ParseStagedName(child.name)) {
      continue;
    }
    KVFS_CO_ASSIGN_OR_RETURN(const Place place, co_await Resolve(path));
    if (place.found.side == Side::kLocal && !place.is_above) {  // and so it is not stranded
      const std::vector<EntryName> one(1, place.entry);
      const auto crossed = co_await CrossAll(&one, Side::kShared, /*is_dry_run=*/false);
      failure = crossed.ok() ? failure : crossed.error();
    }
  }
  co_return failure;
}

Task<Errno> PathMover::UniteDirectory(EntryName made) {
  const Border::Parts& parts = border_->parts();
  KVFS_CO_ASSIGN_OR_RETURN(const DirectoryGroup group, co_await FindDirectoryGroup(border_, made));
  if (group.kind == nullptr) {
    co_return Errno();
  }
  KVFS_CO_ASSIGN_OR_RETURN(const std::string path,
                           co_await PathOfDirectory(parts.client, made.parent));
  if (group.side == Side::kLocal) {
    // `.kvfsignore` does not apply in a git directory, so only the own list keeps one here.
    KVFS_CO_ASSIGN_OR_RETURN(const IgnoreRules rules, co_await parts.lists->Get(kRootIno));
    if (!group.kind->is_git || !rules.own->is_empty()) {
      co_return Errno();
    }
  }
  Errno failure;
  for (const auto& [ino, shadow] : parts.shadows->shadows()) {
    if ((shadow.path + "/").starts_with(path + "/")) {
      const Errno shared = co_await ShareMembersIn(shadow.path, shadow.attr.ino, path, group.kind);
      failure = shared.ok() ? failure : shared;
    }
  }
  co_return failure;
}

Task<Errno> PathMover::UniteGroup(EntryName made) {
  if (border_->parts().shadows->vfs() == nullptr || IsLocalIno(made.parent)) {
    co_return Errno();
  }
  if (border_->LocalParent(made.parent) != 0) {
    const Errno shared = co_await ShareCompanions(made);
    KVFS_CO_RETURN_IF_ERROR(shared);
  }
  if (!groups::MayCompleteDirectory(made.name)) {
    co_return Errno();
  }
  co_return co_await UniteDirectory(std::move(made));
}

}  // namespace kvfs::fs
