#include "fs/history/restore/past_tree.h"

#include <algorithm>
#include "fs/history/restore/timeline.h"
#include "fs/model/item_pages.h"
#include "fs/model/names.h"
#include "fs/model/posix.h"
#include "fs/model/unions.h"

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

Task<Errno> AddNamesOf(client::Client* client, Ino directory, bool only_directories,
                       std::set<Bytes>* names) {
  constexpr uint32_t kNamesPerPage = 1024;
  ItemPages pages(client, keys::DirectoryPk(directory), keys::DentryPrefix(), keys::DentryEnd(),
                  kNamesPerPage);
  while (pages.HasMore()) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto items, co_await pages.Next());
    for (const client::Item& item : items) {
      const auto parts = keys::ParseDentry(item.ck);
      const Result<pb::Dentry> entry = DecodeDentry(item.value());
      if (parts.has_value() &&
          (!only_directories || (entry.ok() && entry->ino() == entry->home()))) {
        names->emplace(parts->name);
      }
    }
  }
  co_return Errno();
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
  return AddNamesOf(client, directory, /*only_directories=*/false, names);
}

Task<Errno> AddDirectoryNames(client::Client* client, Ino directory, std::set<Bytes>* names) {
  return AddNamesOf(client, directory, /*only_directories=*/true, names);
}

Task<FsResult<std::optional<LoadedInode>>> FindPresent(client::Client* client, Namespace* names,
                                                       Ino directory, Bytes name) {
  const InodeRef parent{.ino = directory, .home = directory};
  const auto node = co_await names->Lookup(parent, std::move(name));
  if (node.ok()) {
    co_return co_await LoadIntact(client, node->ref);
  }
  // The name of a long file's companion may be too long to exist.
  if (node.error() != Errno(ENOENT) && node.error() != Errno(ENAMETOOLONG)) {
    co_return node.error();
  }
  co_return std::optional<LoadedInode>();
}

Task<FsResult<PastFile>> PastTree::Load(InodeRef ref) {
  if (ref.ino == ref.home) {
    KVFS_CO_ASSIGN_OR_RETURN(ref.ino, co_await UnionOf(client_, ref.ino));
    ref.home = ref.ino;
  }
  KVFS_CO_ASSIGN_OR_RETURN(std::optional<LoadedInode> source, co_await LoadIntact(client_, ref));
  const auto since = source.has_value() ? std::optional(ChangedAt(source->record)) : std::nullopt;
  Entries versions;
  const int64_t at = past_.at.value_or(INT64_MAX);
  // Each change sets ctime, so an inode with an earlier one is still as it was then.
  if (past_.at.has_value() && (!source.has_value() || MicrosOf(source->record.ctime()) > at)) {
    KVFS_CO_ASSIGN_OR_RETURN(versions, co_await EntriesOfInode(client_, ref));
  }
  const std::optional<Choice> choice = ChooseVersion(versions, since, at);
  if (!choice.has_value() || (!source.has_value() && choice->entry == nullptr)) {
    co_return Errno(ENODATA);
  }
  const Entry* const version = choice->entry;
  PastFile file{.origin = ref,
                .since = version != nullptr ? version->since() : since.value_or(0),
                .is_exact = choice->is_exact && past_.is_whole};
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
  Entries entries;
  if (past_.at.has_value()) {
    KVFS_CO_ASSIGN_OR_RETURN(entries, co_await EntriesOfName(client_, parent, name));
  }
  const int64_t at = past_.at.value_or(INT64_MAX - 1);
  std::optional<LoadedInode> present;
  // The first entry after that time says what the name held. Only without one does the present.
  if (entries.empty() || entries.back().entry.until() <= at) {
    KVFS_CO_ASSIGN_OR_RETURN(present, co_await FindPresent(client_, past_.names, parent, name));
  }
  const auto born = present.has_value() ? std::optional(BornAt(present->record)) : std::nullopt;
  const std::optional<Choice> choice = ChooseName(entries, born, at);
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
  file.may_rejoin = choice->entry != nullptr ? choice->entry->cause() != Entry::RENAMED
                                             : file.source.record.nlink() > 1;
  co_return std::optional(std::move(file));
}

Task<FsResult<std::optional<PastFile>>> PastTree::FindRenamed(Ino directory, Bytes name) {
  const InodeRef parent{.ino = directory, .home = directory};
  const auto present = co_await past_.present->Lookup(parent, std::move(name));
  if (!present.ok()) {
    if (present.error() != Errno(ENOENT)) {
      co_return present.error();
    }
    co_return std::optional<PastFile>();
  }
  KVFS_CO_ASSIGN_OR_RETURN(const auto then, co_await LoadIntact(client_, present->ref));
  if (!then.has_value() || BornAt(then->record) > past_.at.value_or(INT64_MAX)) {
    co_return std::optional<PastFile>();
  }
  KVFS_CO_ASSIGN_OR_RETURN(PastFile file, co_await Load(present->ref));
  co_return std::optional(std::move(file));
}

Task<FsResult<std::vector<PastFile>>> PastTree::Resolve(std::vector<Bytes> path) {
  std::vector<PastFile> chain(1);
  KVFS_CO_ASSIGN_OR_RETURN(chain[0], co_await Load(past_.names->Root()));
  for (size_t i = 0; i < path.size() && chain.back().is_directory(); ++i) {
    KVFS_CO_ASSIGN_OR_RETURN(auto file, co_await Find(&chain.back(), path[i]));
    if (past_.version.has_value() && i + 1 == path.size()) {
      KVFS_CO_ASSIGN_OR_RETURN(file, co_await Load(*past_.version));
    } else if (!file.has_value() && past_.present != nullptr) {
      KVFS_CO_ASSIGN_OR_RETURN(file, co_await FindRenamed(chain.back().origin.ino, path[i]));
    }
    if (!file.has_value()) {
      break;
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
  const Errno read = co_await AddPresentNames(client_, directory->origin.ino, names);
  KVFS_CO_RETURN_IF_ERROR(read);
  if (!past_.at.has_value()) {
    co_return GetTime(mtime);
  }
  const int64_t at = *past_.at;
  int64_t first_change = INT64_MAX;
  const PageVisitor add = [&](const Entries* page) -> Task<Errno> {
    for (const auto& [parent, ck, entry] : *page) {
      if (CheckName(entry.name()).ok()) {
        names->insert(entry.name());
      }
      if (entry.has_parent_mtime() && entry.batch() > at && entry.batch() < first_change) {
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
  // Creating a file leaves no entry, so the time before that is not known.
  co_return MicrosOf(mtime) <= at ? GetTime(mtime) : TimeSpec{.seconds = at / kSecond};
}

}  // namespace kvfs::fs::history
