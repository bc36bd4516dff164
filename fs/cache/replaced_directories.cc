#include "fs/cache/replaced_directories.h"

#include <set>
#include <utility>

#include "fs/model/item_pages.h"
#include "fs/model/keys.h"
#include "fs/model/posix.h"

namespace kvfs::fs {
namespace {

// Of each kind. Beyond that, a file is fetched only when a program opens it.
constexpr size_t kMaxReplaced = 65'536;
constexpr uint32_t kEntriesPerPage = 1024;

bool LeadsToDirectory(const NameChange& name) {
  return name.inode.ino != 0 && name.inode.ino == name.inode.home;
}

// Returns the directories that have lost a name by the record, each with that name. A record does
// not say what a name led to before, but a rename leaves little doubt.
std::vector<NameChange> NamesThatDirectoriesLeft(const TreeEdits& edits) {
  std::vector<NameChange> left = edits.removed_directories;
  if (edits.names.size() == 2) {
    for (size_t i = 0; i < 2; ++i) {
      if (LeadsToDirectory(edits.names[i]) &&
          !edits.made_directories.contains(edits.names[i].inode.ino)) {
        const NameChange& other = edits.names[1 - i];
        left.push_back({other.parent, other.name, edits.names[i].inode});
      }
    }
  }
  return left;
}

// The lowest inode numbers tend to be the oldest.
template <typename Key>
void Remember(Key key, Ino directory, std::map<Key, Ino>* table) {
  if (table->size() == kMaxReplaced) {
    table->erase(table->begin());
  }
  (*table)[std::move(key)] = directory;
}

Task<Result<InodeRef>> HolderOf(client::Client* client, Ino parent, Bytes name) {
  const uint64_t hash = keys::NameHash(client->info().name_hash_key, name);
  client::ItemKey key(keys::DirectoryPk(parent), keys::Dentry(hash, name));
  KVFS_CO_ASSIGN_OR_RETURN(const std::optional<client::Item> item,
                           co_await client->Get(std::move(key)));
  if (!item.has_value()) {
    co_return InodeRef();
  }
  KVFS_CO_ASSIGN_OR_RETURN(const pb::Dentry entry, DecodeDentry(item->value()));
  co_return InodeRef{.ino = entry.ino(), .home = entry.home()};
}

}  // namespace

void ReplacedDirectories::Follow(const TreeEdits& edits, std::vector<InodeRef>* to_check) {
  const std::lock_guard lock(mutex_);
  for (const NameChange& left : NamesThatDirectoriesLeft(edits)) {
    Remember(Name(left.parent, left.name), left.inode.ino, &vacant_);
  }
  for (const NameChange& name : edits.names) {
    bool has_past = name.inode.ino != 0 && predecessors_.contains(name.parent);
    if (LeadsToDirectory(name)) {
      const auto former = vacant_.extract(Name(name.parent, name.name));
      if (!former.empty() && former.mapped() != name.inode.ino) {
        NotePredecessorLocked(name.inode.ino, former.mapped());
        has_past = true;
      }
    }
    if (has_past && arrivals_.size() < kMaxReplaced) {
      arrivals_.push_back(name);
      to_check->push_back(name.inode);
    }
    // The tree shows a record before it is followed. If PassOn() has looked in between, it has
    // found neither the former file nor the use that it leaves to its name.
    if (const auto next = successors_.find(name.parent);
        name.inode.ino == 0 && next != successors_.end() && arrivals_.size() < kMaxReplaced) {
      arrivals_.push_back({.parent = next->second, .name = name.name, .inode = {}});
      to_check->push_back({next->second, next->second});
    }
  }
}

void ReplacedDirectories::NotePredecessorLocked(Ino directory, Ino predecessor) {
  Remember(directory, predecessor, &predecessors_);
  Remember(predecessor, directory, &successors_);
}

Ino ReplacedDirectories::PredecessorOf(Ino directory) const {
  const std::lock_guard lock(mutex_);
  const auto found = predecessors_.find(directory);
  return found != predecessors_.end() ? found->second : 0;
}

Task<Status> ReplacedDirectories::PassOnTo(NameChange name, std::vector<InodeRef>* kept,
                                           std::vector<Ino>* open) {
  NameChange former{.parent = PredecessorOf(name.parent), .name = name.name, .inode = {}};
  if (former.parent != 0) {
    KVFS_CO_ASSIGN_OR_RETURN(former.inode, co_await HolderOf(client_, former.parent, former.name));
  }
  if (!LeadsToDirectory(name)) {
    if (former.inode.ino != former.inode.home) {  // a file that has moved with its directory
      const FsResult<LoadedInode> moved = co_await LoadInode(client_, former.inode);
      if (moved.ok()) {
        KVFS_CO_RETURN_IF_ERROR(uses_->KeepIfWhole(moved->record));
      } else if (moved.error() != Errno(ENOENT)) {
        co_return ToJobStatus(moved.error());
      }
    }
    if (former.parent != 0 && uses_->Inherit(former, name.inode)) {
      kept->push_back(name.inode);
    }
    co_return Status::Ok();
  }
  const std::lock_guard lock(mutex_);
  if (const auto left = vacant_.find(Name(former.parent, former.name)); left != vacant_.end()) {
    former.inode = {.ino = left->second, .home = left->second};
  }
  if (LeadsToDirectory(former) && former.inode != name.inode) {
    NotePredecessorLocked(name.inode.ino, former.inode.ino);
  }
  if (predecessors_.contains(name.inode.ino)) {
    open->push_back(name.inode.ino);
  }
  co_return Status::Ok();
}

// A directory is listed after it has got its predecessor, so Follow() notes all later entries.
Task<Result<std::vector<InodeRef>>> ReplacedDirectories::PassOn(const env::StopFlag* stop) {
  std::vector<NameChange> arrivals;
  {
    const std::lock_guard lock(mutex_);
    arrivals.swap(arrivals_);
  }
  std::vector<InodeRef> kept;
  std::vector<Ino> open;
  for (NameChange& name : arrivals) {
    if (name.inode.ino == 0) {
      KVFS_CO_ASSIGN_OR_RETURN(name.inode, co_await HolderOf(client_, name.parent, name.name));
    }
    if (name.inode.ino == 0) {
      continue;
    }
    const Status passed = co_await PassOnTo(std::move(name), &kept, &open);
    KVFS_CO_RETURN_IF_ERROR(passed);
  }
  std::set<Ino> listed;
  while (!open.empty() && !*stop) {
    const Ino directory = open.back();
    open.pop_back();
    if (!listed.insert(directory).second) {
      continue;
    }
    ItemPages pages(client_, keys::DirectoryPk(directory), keys::DentryPrefix(), keys::DentryEnd(),
                    kEntriesPerPage);
    while (pages.HasMore()) {
      const FsResult<std::vector<client::Item>> items = co_await pages.Next();
      if (!items.ok()) {
        co_return ToJobStatus(items.error());
      }
      for (const client::Item& item : *items) {
        KVFS_CO_ASSIGN_OR_RETURN(const pb::Dentry entry, DecodeDentry(item.value()));
        NameChange name{
            .parent = directory,
            .name = Bytes(keys::ParseDentry(item.ck).value_or(keys::DentryParts()).name),
            .inode = {.ino = entry.ino(), .home = entry.home()}};
        const Status passed = co_await PassOnTo(std::move(name), &kept, &open);
        KVFS_CO_RETURN_IF_ERROR(passed);
      }
    }
  }
  co_return kept;
}

}  // namespace kvfs::fs
