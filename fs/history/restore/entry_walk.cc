#include "fs/history/restore/entry_walk.h"

#include <algorithm>
#include <utility>

#include "fs/model/posix.h"

namespace kvfs::fs::history {

Task<Errno> EntryWalk::Run(ByteView path) {
  wanted_ = SplitPath(path);
  const Place root;
  const Errno walked = co_await VisitInode(names_->Root(), root);
  co_return walked.ok() && !is_found_ ? Errno(ENOENT) : walked;
}

Task<Errno> EntryWalk::Visit(Entries entries, const Place* place) {
  if (place->depth < wanted_.size()) {
    co_return Errno();
  }
  std::erase_if(entries, [place](const StoredEntry& one) {
    return one.entry.until() <= place->after || one.entry.until() > place->until;
  });
  co_return co_await visit_(&place->path, &entries);
}

Task<Errno> EntryWalk::VisitInode(InodeRef ref, Place place) {
  // An inode can have had several names, and each of its entries is visited only once.
  const auto seen = seen_until_.find(ref.ino);
  place.after = seen != seen_until_.end() ? seen->second : INT64_MIN;
  if (place.until <= place.after) {
    co_return Errno();
  }
  is_found_ |= place.depth >= wanted_.size();
  KVFS_CO_ASSIGN_OR_RETURN(Entries versions, co_await EntriesOfInode(client_, ref));
  if (ref.ino == ref.home || !versions.empty()) {
    seen_until_[ref.ino] = place.until;
  }
  if (ref.ino == ref.home) {
    const Errno below = co_await VisitDirectory(ref, place);
    KVFS_CO_RETURN_IF_ERROR(below);
  }
  co_return co_await Visit(std::move(versions), &place);
}

Task<Errno> EntryWalk::VisitDirectory(InodeRef ref, Place place) {
  if (place.depth > kMaxDepth) {
    co_return ENAMETOOLONG;
  }
  const FsResult<PastFile> directory = co_await latest_.Load(ref);
  if (!directory.ok() || !latest_.MayRead(directory->source.record)) {
    co_return directory.ok() || directory.error() == Errno(ENODATA) ? Errno() : directory.error();
  }
  std::set<Bytes> names;
  if (place.depth < wanted_.size()) {
    names.insert(wanted_[place.depth]);
  } else if (!directory->source.record.is_frozen()) {
    const auto listed = co_await latest_.AddNames(&*directory, &names);
    if (!listed.ok()) {
      co_return listed.error();
    }
  }
  for (const Bytes& name : names) {
    const Errno visited = co_await VisitName(directory->origin.ino, name, place);
    KVFS_CO_RETURN_IF_ERROR(visited);
  }
  co_return Errno();
}

Task<Errno> EntryWalk::VisitName(Ino directory, Bytes name, Place place) {
  place.path += "/" + name;
  ++place.depth;
  KVFS_CO_ASSIGN_OR_RETURN(Entries entries, co_await EntriesOfName(client_, directory, name));
  KVFS_CO_ASSIGN_OR_RETURN(const auto present,
                           co_await FindPresent(client_, names_, directory, name));
  // What happens to an inode after it has lost the name is the history of another path.
  struct Holder {
    InodeRef ref;
    int64_t until = 0;  // its history belongs to this path up to then
  };
  std::map<Ino, Holder> inodes;
  for (const StoredEntry& one : entries) {
    const bool has_lived_on = one.entry.retained_bytes() == 0 &&
                              !(one.entry.cause() == Entry::DELETED && S_ISDIR(one.entry.mode()));
    inodes[one.entry.ino()] = {RefOf(one.entry), has_lived_on ? one.entry.until() : INT64_MAX};
  }
  if (present.has_value()) {
    inodes[present->ref.ino] = {present->ref, INT64_MAX};
  }
  for (const auto& inode : inodes) {
    Place named = place;
    named.until = std::min(place.until, inode.second.until);
    const Errno visited = co_await VisitInode(inode.second.ref, named);
    KVFS_CO_RETURN_IF_ERROR(visited);
  }
  co_return co_await Visit(std::move(entries), &place);
}

}  // namespace kvfs::fs::history
