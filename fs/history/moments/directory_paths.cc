#include "fs/history/moments/directory_paths.h"

#include "fs/history/entries/items.h"
#include "fs/model/groups.h"
#include "fs/model/own_names.h"

namespace kvfs::fs::moments {

bool IsOutsideOfHistory(Ino directory, ByteView name) {
  return directory == kRootIno && (name == kTrashName || name == kSnapshotsName);
}

Result<const DirectoryPath*> DirectoryPaths::Find(Ino directory, int64_t tag, int64_t later_tag) {
  // The empty entry also ends a cycle, which names from two times can form.
  const auto [known, is_new] = known_.try_emplace({directory, tag, later_tag});
  if (is_new) {
    KVFS_ASSIGN_OR_RETURN(known->second, Load(directory, tag, later_tag));
  }
  const DirectoryPath* const path = known->second.has_value() ? &*known->second : nullptr;
  return path;
}

Result<std::optional<DirectoryPath>> DirectoryPaths::Load(Ino directory, int64_t tag,
                                                          int64_t later_tag) {
  const InodeRef ref{.ino = directory, .home = directory};
  KVFS_ASSIGN_OR_RETURN(std::optional<pb::Inode> record, rows_->ShownRecord(ref, tag));
  if (!record.has_value()) {
    KVFS_ASSIGN_OR_RETURN(record, rows_->ShownRecord(ref, later_tag));
  }
  std::optional<DirectoryPath> found;
  if (!record.has_value() || !history::MayRead(reader_, *record)) {
    return found;
  }
  if (directory == kRootIno) {
    return std::optional(DirectoryPath());
  }
  const pb::Link& link = record->sole_link();
  KVFS_ASSIGN_OR_RETURN(const DirectoryPath* const parent, Find(link.parent(), tag, later_tag));
  if (parent == nullptr || IsOutsideOfHistory(link.parent(), link.name())) {
    return found;
  }
  found = {.path = parent->path + "/" + link.name(), .unit = parent->unit};
  if (parent->unit == 0 && (record->has_unit() || groups::IsGitDirectoryName(link.name()))) {
    found->unit = directory;
  }
  return found;
}

}  // namespace kvfs::fs::moments
