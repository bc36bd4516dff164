#include "fs/vfs/history/past_tree.h"

#include <algorithm>
#include "fs/meta/model/item_pages.h"
#include "fs/meta/model/names.h"
#include "fs/meta/model/posix.h"
#include "fs/meta/model/unions.h"
#include "fs/vfs/history/timeline.h"

namespace kvfs::fs::history {
namespace {

// Returns nullopt also for an orphan that may have lost its content.
Task<FsResult<std::optional<LoadedInode>>> LoadIntact(client::Client* client, InodeRef ref) {
  auto inode = co_await LoadInode(client, ref, Freshness::kRecent);
  if (!inode.ok() && inode.error() != Errno(ENOENT)) {
    co_return inode.error();
  }
  const bool is_intact =
      inode.ok() && (ref.ino == ref.home || inode->record.nlink() > 0 || IsRetained(inode->record));
  co_return is_intact ? std::optional(std::move(*inode)) : std::nullopt;
}

}  // namespace

std::vector<Bytes> SplitPath(ByteView path) {
  std::vector<Bytes> names;
  while (!path.empty()) {
    const size_t end = std::min(path.find('/'), path.size());
    if (end > 0) {
      names.emplace_back(path.substr(0, end));
    }
    path.remove_prefix(std::max<size_t>(end, 1));
  }
  return names;
}

Task<Errno> AddPresentNames(client::Client* client, Ino directory, std::set<Bytes>* names) {
  constexpr uint32_t kNamesPerPage = 1024;
  ItemPages pages(client, keys::DirectoryPk(directory), keys::DentryPrefix(), keys::DentryEnd(),
                  kNamesPerPage);
  while (pages.HasMore()) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto items, co_await pages.Next());
    for (const client::Item& item : items) {
      if (const auto parts = keys::ParseDentry(item.ck)) {
        names->emplace(parts->name);
      }
    }
  }
  co_return Errno();
}

Task<FsResult<std::optional<LoadedInode>>> FindPresent(client::Client* client, Namespace* names,
                                                       Ino directory, Bytes name) {
  const InodeRef parent{.ino = directory, .home = directory};
  const auto node = co_await names->Lookup(parent, std::move(name));
  if (node.ok()) {
    co_return co_await LoadIntact(client, node->ref);
  }
  if (node.error() != Errno(ENOENT)) {
    co_return node.error();
  }
  co_return std::optional<LoadedInode>();
}

bool PastTree::MayRead(const pb::Inode& record) const {
  if (reader_.is_root() || reader_.uid == record.uid()) {
    return true;
  }
  const uint32_t needed = S_IROTH | (S_ISDIR(record.mode()) ? S_IXOTH : 0);
  const auto grants = [&](int shift) { return (record.mode() >> shift & needed) == needed; };
  return (record.xattr_bits() & kXattrAclAccess) == 0 && grants(3) &&
         (reader_.gid == record.gid() || grants(0));
}

Task<FsResult<PastFile>> PastTree::Load(InodeRef ref) {
  if (ref.ino == ref.home) {
    KVFS_CO_ASSIGN_OR_RETURN(ref.ino, co_await UnionOf(client_, ref.ino));
    ref.home = ref.ino;
  }
  KVFS_CO_ASSIGN_OR_RETURN(std::optional<LoadedInode> source, co_await LoadIntact(client_, ref));
  const auto since = source.has_value() ? std::optional(ChangedAt(source->record)) : std::nullopt;
  Entries versions;
  if (!source.has_value() || MicrosOf(source->record.ctime()) > at_) {
    KVFS_CO_ASSIGN_OR_RETURN(versions, co_await EntriesOfInode(client_, ref));
  }
  const std::optional<Choice> choice = ChooseVersion(versions, since, at_);
  if (!choice.has_value()) {
    co_return Errno(ENODATA);
  }
  const Entry* const version = choice->entry;
  PastFile file{.origin = ref,
                .since = version != nullptr ? version->since() : since.value_or(0),
                .is_exact = choice->is_exact};
  if (version != nullptr && file.is_directory()) {
    file.source.ref = ref;
    file.source.record = version->directory();
    for (const Entry::Xattr& xattr : version->xattrs()) {
      file.xattrs[xattr.name()] = xattr.value();
    }
    co_return file;
  }
  if (version != nullptr) {
    const InodeRef copy{.ino = version->ino(), .home = ref.home};
    KVFS_CO_ASSIGN_OR_RETURN(source, co_await LoadIntact(client_, copy));
  }
  if (!source.has_value()) {
    co_return Errno(ENODATA);
  }
  file.source = std::move(*source);
  if (file.is_directory()) {
    KVFS_CO_ASSIGN_OR_RETURN(file.xattrs, co_await ReadXattrs(client_, &file.source));
  }
  co_return file;
}

Task<FsResult<std::optional<PastFile>>> PastTree::Find(const PastFile* directory, Bytes name) {
  if (!MayRead(directory->source.record)) {
    co_return Errno(EACCES);
  }
  const Ino parent = directory->origin.ino;
  KVFS_CO_ASSIGN_OR_RETURN(const Entries entries, co_await EntriesOfName(client_, parent, name));
  std::optional<LoadedInode> present;
  if (entries.empty() || entries.back().entry.until() <= at_) {
    KVFS_CO_ASSIGN_OR_RETURN(present, co_await FindPresent(client_, names_, parent, name));
  }
  const auto born = present.has_value() ? std::optional(BornAt(present->record)) : std::nullopt;
  const std::optional<Choice> choice = ChooseName(entries, born, at_);
  if (!choice.has_value()) {
    co_return std::optional<PastFile>();
  }
  const InodeRef ref = choice->entry != nullptr ? RefOf(*choice->entry) : present->ref;
  KVFS_CO_ASSIGN_OR_RETURN(PastFile file, co_await Load(ref));
  // The client of a restricted subtree could write an entry that leads out of it.
  const Ino realm = directory->source.record.realm();
  if (realm != 0 && file.source.record.realm() != realm) {
    co_return Errno(EACCES);
  }
  file.is_exact &= choice->is_exact;
  file.was_unlinked = choice->entry != nullptr && choice->entry->cause() != Entry::RENAMED;
  co_return std::optional(std::move(file));
}

Task<FsResult<std::vector<PastFile>>> PastTree::Resolve(std::vector<Bytes> path) {
  std::vector<PastFile> chain(1);
  KVFS_CO_ASSIGN_OR_RETURN(chain[0], co_await Load(names_->Root()));
  for (size_t i = 0; i < path.size() && chain.back().is_directory(); ++i) {
    KVFS_CO_ASSIGN_OR_RETURN(auto file, co_await Find(&chain.back(), path[i]));
    if (!file.has_value()) {
      KVFS_CO_ASSIGN_OR_RETURN(
          const auto present,
          co_await FindPresent(client_, names_, chain.back().origin.ino, path[i]));
      if (!present.has_value() || BornAt(present->record) > at_) {
        break;
      }
      KVFS_CO_ASSIGN_OR_RETURN(file, co_await Load(present->ref));
    }
    chain.push_back(std::move(*file));
  }
  co_return chain;
}

Task<FsResult<TimeSpec>> PastTree::AddNames(const PastFile* directory, std::set<Bytes>* names) {
  if (!MayRead(directory->source.record)) {
    co_return Errno(EACCES);
  }
  pb::Time mtime = directory->source.record.mtime();
  int64_t first_change = INT64_MAX;
  const PageVisitor add = [&](const Entries* page) -> Task<Errno> {
    for (const auto& [parent, ck, entry] : *page) {
      if (CheckName(entry.name()).ok()) {
        names->insert(entry.name());
      }
      if (entry.has_parent_mtime() && entry.batch() > at_ && entry.batch() < first_change) {
        first_change = entry.batch();
        mtime = entry.parent_mtime();
      }
    }
    co_return Errno();
  };
  KVFS_CO_ASSIGN_OR_RETURN(const std::vector<Ino> members,
                           co_await MembersOf(client_, directory->origin.ino));
  for (const Ino member : members) {
    const Errno visited = co_await VisitEntries(client_, member, AllEntriesPrefix(), &add);
    KVFS_CO_RETURN_IF_ERROR(visited);
  }
  const Errno read = co_await AddPresentNames(client_, directory->origin.ino, names);
  KVFS_CO_RETURN_IF_ERROR(read);
  // Creating a file leaves no entry, so the time before that is not known.
  co_return MicrosOf(mtime) <= at_ ? GetTime(mtime) : TimeSpec{.seconds = at_ / kSecond};
}

}  // namespace kvfs::fs::history
