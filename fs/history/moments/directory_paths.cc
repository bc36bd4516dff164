#include "fs/history/moments/directory_paths.h"

#include "fs/history/entries/items.h"
#include "fs/model/groups.h"
#include "fs/model/own_names.h"

namespace kvfs::fs::moments {

bool IsOutsideOfHistory(Ino directory, ByteView name) {
  return directory == kRootIno && (name == kTrashName || name == kSnapshotsName);
}

std::optional<DirectoryPath> PathBelow(const DirectoryPath& parent, Ino directory,
                                       const DirectoryLink& link) {
  if (IsOutsideOfHistory(link.place.directory, link.place.name)) {
    return std::nullopt;
  }
  return DirectoryPath{.path = parent.path + "/" + link.place.name,
                       .unit = parent.unit == 0 && link.is_unit ? directory : parent.unit};
}

// The present is read first, as in Rows::At().
Result<DirectoryPaths::Links> DirectoryPaths::LoadLinks(Ino directory) const {
  const auto link_of = [this](const pb::Inode& record) {
    const pb::Link& link = record.sole_link();
    return DirectoryLink{.place = {.directory = link.parent(), .name = link.name()},
                         .is_unit = record.has_unit() || groups::IsGitDirectoryName(link.name()),
                         .is_readable = history::MayRead(reader_, record)};
  };
  const InodeRef ref{.ino = directory, .home = directory};
  Links links;
  KVFS_ASSIGN_OR_RETURN(const auto present, rows_->ShownRecord(ref, kPresent));
  links[kPresent] = present.transform(link_of);
  KVFS_ASSIGN_OR_RETURN(const std::vector<Row> rows, rows_->Of(RecordSubject(ref)));
  for (const Row& row : rows) {
    std::optional<DirectoryLink>& link = links[row.tag];
    if (row.saved.has_value()) {
      const Result<pb::Inode> record = DecodeInode(row.saved->value());
      link = record.ok() && IsShown(*record) ? std::optional(link_of(*record)) : std::nullopt;
    }
  }
  return links;
}

Result<const DirectoryLink*> DirectoryPaths::LinkAt(Ino directory, int64_t tag) {
  auto known = links_.find(directory);
  if (known == links_.end()) {
    KVFS_ASSIGN_OR_RETURN(Links links, LoadLinks(directory));
    known = links_.emplace(directory, std::move(links)).first;
  }
  const std::optional<DirectoryLink>& link = known->second.lower_bound(tag)->second;
  const DirectoryLink* const found = link.has_value() ? &*link : nullptr;
  return found;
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
  KVFS_ASSIGN_OR_RETURN(const DirectoryLink* link, LinkAt(directory, tag));
  if (link == nullptr) {
    KVFS_ASSIGN_OR_RETURN(link, LinkAt(directory, later_tag));
  }
  if (link == nullptr || !link->is_readable) {
    return std::optional<DirectoryPath>();
  }
  if (directory == kRootIno) {
    return std::optional(DirectoryPath());
  }
  KVFS_ASSIGN_OR_RETURN(const auto* parent, Find(link->place.directory, tag, later_tag));
  return parent != nullptr ? PathBelow(*parent, directory, *link) : std::nullopt;
}

}  // namespace kvfs::fs::moments
