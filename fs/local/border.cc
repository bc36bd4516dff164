#include "fs/local/border.h"

#include <algorithm>
#include <cassert>

#include "fs/local/group_sides.h"
#include "fs/local/node_copy.h"
#include "fs/local/private_rules.h"
#include "fs/local/rename_rules.h"
#include "fs/local/staged_name.h"
#include "fs/model/posix.h"
#include "fs/model/program_names.h"
#include "fs/model/xattr_names.h"
#include "fs/names/paths.h"

namespace kvfs::fs {
namespace {

Border::Found FoundOn(Side side, const Attr& attr, Ino ino) {
  return {side, S_ISDIR(attr.mode), ino, groups::MayBeDatabase(attr.mode, attr.size)};
}

// A file and a directory of one name have separate records.
Bytes KeptNameOf(const Bytes& name, bool is_directory) { return is_directory ? name + "/" : name; }

}  // namespace

Ino Border::ShadowOwnerOf(Ino parent) const {
  const Ino heir = parts_.shared->HeirOf(parent);
  return parts_.shadows->Find(heir) != 0 ? heir : parent;
}

Ino Border::LocalParent(Ino parent) const {
  if (IsLocalIno(parent)) {
    return StoredLocalIno(parent);
  }
  return parts_.shadows->vfs() == nullptr ? 0 : parts_.shadows->Find(ShadowOwnerOf(parent));
}

Task<FsResult<Border::Found>> Border::FindLocal(Ino parent, Bytes name) {
  const Ino directory = LocalParent(parent);
  if (directory == 0) {
    co_return Found();
  }
  Vfs* const local = parts_.shadows->vfs();
  const auto node = co_await HoldNode(local, local->Lookup(directory, std::move(name)));
  KVFS_CO_RETURN_IF_ERROR(node.ok() || node.error() == Errno(ENOENT) ? Errno() : node.error());
  co_return node.ok() ? FoundOn(Side::kLocal, **node, (*node)->ino) : Found();
}

Task<FsResult<Border::Found>> Border::FindShared(Ino parent, Bytes name) {
  const auto node = co_await parts_.names->Lookup(SharedDirectory(parent), std::move(name));
  KVFS_CO_RETURN_IF_ERROR(node.ok() || node.error() == Errno(ENOENT) ? Errno() : node.error());
  co_return node.ok() ? FoundOn(Side::kShared, node->attr, node->ref.ino) : Found();
}

Task<FsResult<Border::Found>> Border::Find(Ino parent, Bytes name) {
  KVFS_CO_ASSIGN_OR_RETURN(const Found local, co_await FindLocal(parent, name));
  if (local.side != Side::kNone || IsLocalIno(parent)) {
    co_return local;
  }
  EntryName entry{parent, std::move(name)};
  KVFS_CO_ASSIGN_OR_RETURN(const bool is_hidden, co_await IsHiddenCompanion(entry));
  if (is_hidden) {
    co_return Found();
  }
  co_return co_await FindShared(parent, std::move(entry.name));
}

// SQLite would apply the log of the shared database to the local one.
Task<FsResult<bool>> Border::IsHiddenCompanion(EntryName entry) {
  const std::optional<Bytes> main = groups::MainFileOf(entry.name);
  if (!main.has_value()) {
    co_return false;
  }
  KVFS_CO_ASSIGN_OR_RETURN(const Found local, co_await FindLocal(entry.parent, *main));
  if (!local.may_be_database) {
    co_return false;
  }
  KVFS_CO_ASSIGN_OR_RETURN(const Found shared, co_await FindShared(entry.parent, *main));
  co_return shared.side == Side::kShared;
}

Task<FsResult<bool>> Border::IsListed(EntryName entry, bool is_directory) {
  if (entry.parent == kRootIno && IsAlwaysLocal(entry.name)) {
    co_return true;
  }
  if (parts_.lists->IsKnownAbsent(entry.parent)) {
    co_return false;
  }
  KVFS_CO_ASSIGN_OR_RETURN(const IgnoreRules rules, co_await parts_.lists->Get(entry.parent));
  if (!rules.MayList(entry.name, is_directory)) {
    co_return false;
  }
  KVFS_CO_ASSIGN_OR_RETURN(const std::string path,
                           co_await PathOfDirectory(parts_.client, entry.parent));
  co_return rules.Lists(path + "/" + entry.name, is_directory);
}

Task<FsResult<Side>> Border::SideOfDatabase(EntryName entry) {
  const std::optional<Bytes> name = groups::MainFileOf(entry.name);
  if (!name.has_value()) {
    co_return Side::kNone;
  }
  KVFS_CO_ASSIGN_OR_RETURN(const Found main, co_await Find(entry.parent, *name));
  co_return main.may_be_database ? main.side : Side::kNone;
}

Task<FsResult<Side>> Border::SideOfGroup(EntryName entry, bool is_directory) {
  KVFS_CO_ASSIGN_OR_RETURN(const Side enclosing, co_await SideOfEnclosingGroup(this, entry));
  if (enclosing != Side::kNone || is_directory) {
    co_return enclosing;
  }
  co_return co_await SideOfDatabase(std::move(entry));
}

Task<FsResult<Side>> Border::NewSide(EntryName entry, bool is_directory, Side wanted) {
  if (entry.parent == kRootIno && entry.name == kIgnoreFileName) {
    co_return Side::kShared;
  }
  if (entry.parent == kRootIno && IsAlwaysLocal(entry.name)) {
    co_return wanted == Side::kNone ? Side::kLocal : wanted;
  }
  // It holds the path of a file that may be local. The move of a shared file to the trash shares
  // it.
  if (parts_.shadows->vfs() != nullptr && trash::MayBeInfoName(entry.name)) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto trash, co_await TrashOf(entry.parent, trash::kInfo));
    if (trash.has_value()) {
      co_return Side::kLocal;
    }
  }
  if (wanted == Side::kNone) {
    KVFS_CO_ASSIGN_OR_RETURN(bool is_listed, co_await IsListed(entry, is_directory));
    const auto main = is_directory || is_listed ? std::nullopt : groups::MainFileOf(entry.name);
    if (main.has_value() && !parts_.lists->IsKnownAbsent(entry.parent)) {
      // The companion may be copied in before its database, and could not be taken back.
      const EntryName database{entry.parent, *main};
      KVFS_CO_ASSIGN_OR_RETURN(const Found found, co_await Find(database.parent, database.name));
      if (found.side == Side::kNone) {
        KVFS_CO_ASSIGN_OR_RETURN(is_listed, co_await IsListed(database, /*is_directory=*/false));
      }
    }
    wanted = is_listed ? Side::kLocal : Side::kShared;
  }
  if (wanted == Side::kLocal) {
    KVFS_CO_ASSIGN_OR_RETURN(const Side group, co_await SideOfGroup(entry, is_directory));
    co_return group == Side::kNone ? wanted : group;
  }
  // Most names end here: only a directory with local entries has a group that stays at home.
  if (LocalParent(entry.parent) == 0) {
    co_return wanted;
  }
  KVFS_CO_ASSIGN_OR_RETURN(Side group, co_await SideOfGroupAtHome(this, entry));
  if (group == Side::kNone && !is_directory) {
    KVFS_CO_ASSIGN_OR_RETURN(group, co_await SideOfDatabase(entry));
  }
  co_return group == Side::kNone ? wanted : group;
}

Task<FsResult<bool>> Border::Matches(EntryName entry, bool is_directory) {
  if (IsLocalIno(entry.parent)) {
    co_return true;
  }
  KVFS_CO_ASSIGN_OR_RETURN(const Side side,
                           co_await NewSide(std::move(entry), is_directory, Side::kNone));
  co_return side == Side::kLocal;
}

Task<FsResult<Side>> Border::ExceptionOf(EntryName entry, Found found) {
  if (ParseStagedName(entry.name).has_value()) {
    co_return Side::kNone;  // the name is never used again
  }
  KVFS_CO_ASSIGN_OR_RETURN(const bool matches, co_await Matches(entry, found.is_directory));
  co_return matches == (found.side == Side::kLocal) ? Side::kNone : found.side;
}

// git holds the lock of its index while it writes the working tree.
Task<FsResult<bool>> Border::IsInCheckout(Ino directory) {
  for (InodeRef above = SharedDirectory(directory);;) {
    KVFS_CO_ASSIGN_OR_RETURN(const Found repository,
                             co_await Find(above.ino, Bytes(git::kDirectoryName)));
    if (repository.is_directory) {
      // A Vfs serves only what has been looked up; git has done that if it is running.
      Vfs* const store = repository.side == Side::kLocal ? parts_.shadows->vfs() : parts_.shared;
      const auto lock =
          co_await HoldNode(store, store->Lookup(repository.ino, Bytes(git::kIndexLockName)));
      co_return lock.ok();
    }
    if (above.ino == kRootIno) {
      co_return false;
    }
    KVFS_CO_ASSIGN_OR_RETURN(above, co_await parts_.names->ParentOf(above, Freshness::kRecent));
  }
}

Task<FsResult<Side>> Border::KeptSide(EntryName entry, bool is_directory) {
  const Bytes name = KeptNameOf(entry.name, is_directory);
  if (!parts_.kept->MayHave(name)) {
    co_return Side::kNone;
  }
  if (is_directory) {
    // A build tool that makes its directory anew fills it with what the list is to keep at home.
    KVFS_CO_ASSIGN_OR_RETURN(const bool is_in_checkout, co_await IsInCheckout(entry.parent));
    if (!is_in_checkout) {
      co_return Side::kNone;
    }
  }
  KVFS_CO_ASSIGN_OR_RETURN(const std::string path,
                           co_await PathOfDirectory(parts_.client, entry.parent));
  co_return parts_.kept->Find(path, name);
}

Task<FsResult<Side>> Border::SideFor(EntryName entry, bool is_directory, Side exception) {
  if (IsLocalIno(entry.parent)) {
    co_return Side::kLocal;
  }
  if (const std::optional<StagedName> staged = ParseStagedName(entry.name)) {
    if (staged->final_name.empty()) {
      // From the local side, the rename can still go to either.
      KVFS_CO_ASSIGN_OR_RETURN(const bool has_list, co_await parts_.lists->MayApply(entry.parent));
      co_return staged->stays_home || has_list ? Side::kLocal : Side::kShared;
    }
    entry.name = staged->final_name;
  }
  KVFS_CO_ASSIGN_OR_RETURN(const Side kept, co_await KeptSide(entry, is_directory));
  KVFS_CO_ASSIGN_OR_RETURN(
      const Side side,
      co_await NewSide(entry, is_directory, kept == Side::kNone ? exception : kept));
  auto finding =
      side == Side::kLocal ? Find(entry.parent, entry.name) : FindLocal(entry.parent, entry.name);
  KVFS_CO_ASSIGN_OR_RETURN(const Found found, co_await finding);
  co_return found.side != Side::kNone ? found.side : side;
}

Task<FsResult<std::optional<std::string>>> Border::TrashOf(Ino directory, ByteView part) {
  std::optional<std::string> found;
  if (IsLocalIno(directory)) {
    co_return found;
  }
  // Most directories are told apart by their own name, which takes one read.
  KVFS_CO_ASSIGN_OR_RETURN(const LoadedInode inode,
                           co_await LoadInode(parts_.client, SharedDirectory(directory)));
  if (const pb::Link& place = inode.record.sole_link(); place.name() == part) {
    KVFS_CO_ASSIGN_OR_RETURN(found, co_await PathOfDirectory(parts_.client, place.parent()));
  }
  co_return found.has_value() && trash::IsTrash(*found) ? found : std::nullopt;
}

Task<FsResult<Side>> Border::SideForRenamed(EntryName from, Found source, Side exception,
                                            EntryName to) {
  const Side passed = SidePassedOn(from.name, to.name, source.side, exception);
  KVFS_CO_ASSIGN_OR_RETURN(const Side side, co_await SideFor(to, source.is_directory, passed));
  if (side == source.side || source.side == Side::kNone || IsLocalIno(to.parent)) {
    co_return side;
  }
  bool keeps_side = source.side == Side::kLocal && IsBackupName(from.name, to.name);
  for (const Ino directory : {from.parent, to.parent}) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto trash, co_await TrashOf(directory, trash::kFiles));
    keeps_side = keeps_side || trash.has_value();
  }
  if (!keeps_side) {
    co_return side;
  }
  // It hides a shared file of that name, which would otherwise get its content.
  if (source.side == Side::kLocal && !source.is_directory) {
    co_return Side::kLocal;
  }
  co_return co_await SideFor(std::move(to), source.is_directory, source.side);
}

Task<FsResult<bool>> Border::IsAnyLocalFile(Ino parent, std::vector<Bytes> names) {
  for (Bytes& name : names) {
    const EntryName entry{parent, std::move(name)};
    KVFS_CO_ASSIGN_OR_RETURN(const Side side, co_await SideFor(entry, /*is_directory=*/false));
    if (side == Side::kLocal) {
      KVFS_CO_ASSIGN_OR_RETURN(const Found found, co_await FindLocal(parent, entry.name));
      if (!found.is_directory) {
        co_return true;
      }
    }
  }
  co_return false;
}

Task<FsResult<Side>> Border::SideForMade(EntryName entry, bool is_directory) {
  bool is_copy = false;
  if (!is_directory) {
    KVFS_CO_ASSIGN_OR_RETURN(
        is_copy, co_await IsAnyLocalFile(entry.parent, OriginalsOfEditorFile(entry.name)));
  }
  co_return co_await SideFor(std::move(entry), is_directory, is_copy ? Side::kLocal : Side::kNone);
}

Task<FsResult<std::vector<Side>>> Border::SidesFor(const std::vector<TreeEntry>* tree, EntryName to,
                                                   Side side, bool has_chosen) {
  std::vector<Side> sides(tree->size(), side);
  if (side == Side::kLocal || tree->size() == 1) {
    co_return sides;
  }
  KVFS_CO_ASSIGN_OR_RETURN(const Side enclosing, co_await SideOfEnclosingGroup(this, to));
  if (enclosing != Side::kNone) {
    co_return sides;
  }
  KVFS_CO_ASSIGN_OR_RETURN(const std::string above,
                           co_await PathOfDirectory(parts_.client, to.parent));
  KVFS_CO_ASSIGN_OR_RETURN(const IgnoreRules outer, co_await parts_.lists->Get(to.parent));
  const size_t top = tree->size() - 1;
  std::map<Ino, std::vector<size_t>> children;
  for (size_t i = 0; i < top; ++i) {
    children[(*tree)[i].parent].push_back(i);
  }
  // The directories whose entries the lists decide. Elsewhere an entry follows its directory.
  std::map<size_t, std::pair<std::string, IgnoreRules>> open{{top, {above + "/" + to.name, outer}}};
  for (size_t i = tree->size(); i-- > 0;) {
    const std::vector<size_t>& below = children[(*tree)[i].node->ino];
    const auto found = open.find(i);
    std::vector<IgnoreRules::Entry> entries;
    for (const size_t child : below) {
      const TreeEntry& entry = (*tree)[child];
      entries.push_back({entry.name, entry.node->mode, entry.node->size});
      sides[child] = sides[i];
    }
    if (found == open.end()) {
      continue;
    }
    auto& [path, rules] = found->second;
    for (const size_t child : below) {
      if (const TreeEntry& entry = (*tree)[child];
          entry.name == kIgnoreFileName && S_ISREG(entry.node->mode)) {
        assert(IsLocalIno(entry.node->ino) && "only a local tree is copied to the shared side");
        KVFS_CO_ASSIGN_OR_RETURN(
            const Bytes text, co_await ReadStart(parts_.shadows->vfs(), InoInStore(entry.node->ino),
                                                 kMaxIgnoreFileBytes + 1));
        rules = rules.WithList(path, ParseIgnoreList(text));
      }
    }
    const IgnoreRules::Choice choice = rules.Choose(path, entries);
    const bool overrides_group = choice.keeps_group && i == top && has_chosen;
    for (size_t k = 0; k < below.size(); ++k) {
      const std::string child = path + "/" + entries[k].name;
      const bool is_member = choice.IsMember(path, entries[k].name);
      const bool is_local = overrides_group
                                ? !is_member && rules.Lists(child, S_ISDIR(entries[k].mode))
                                : choice.is_local[k];
      sides[below[k]] = is_local ? Side::kLocal : Side::kShared;
      if (S_ISDIR(entries[k].mode) && !is_local && !is_member) {
        open[below[k]] = {child, rules};
      }
    }
  }
  co_return sides;
}

Task<Errno> Border::KeepSide(EntryName entry, bool is_directory, Side side) {
  const Bytes name = KeptNameOf(entry.name, is_directory);
  if (!IsLocalIno(entry.parent) && (side != Side::kNone || parts_.kept->MayHave(name))) {
    KVFS_CO_ASSIGN_OR_RETURN(const std::string path,
                             co_await PathOfDirectory(parts_.client, entry.parent));
    co_await parts_.kept->Set(path, name, side);
  }
  co_return Errno();
}

Task<FsResult<Ino>> Border::PrepareParent(Ino parent) {
  if (IsLocalIno(parent)) {
    co_return StoredLocalIno(parent);
  }
  const InodeRef directory = SharedDirectory(parent);
  KVFS_CO_ASSIGN_OR_RETURN(const Attr attr, co_await parts_.names->GetAttr(directory));
  if (attr.is_frozen) {
    co_return Errno(EROFS);
  }
  KVFS_CO_ASSIGN_OR_RETURN(const std::string path, co_await PathOfDirectory(parts_.client, parent));
  const auto acl = co_await parts_.names->xattrs()->GetXattr(directory, Bytes(kAclDefaultName));
  KVFS_CO_RETURN_IF_ERROR(acl.ok() || acl.error() == Errno(ENODATA) ? Errno() : acl.error());
  const Bytes inherited = acl.ok() ? *acl : Bytes();
  co_return co_await parts_.shadows->Prepare(&attr, path, inherited);
}

}  // namespace kvfs::fs
