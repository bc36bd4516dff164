#include "tools/admin/check/held_locks.h"

#include <functional>
#include <set>
#include <utility>

#include "fs/model/inode_store.h"
#include "fs/model/keys.h"
#include "fs/names/paths.h"
#include "kvcore/env/posix/blocking_wait.h"
#include "kvcore/env/posix/posix_env.h"
#include "tools/admin/check/subtrees.h"

namespace kvfs::tools {
namespace {

Status ForEachTagged(client::Client* client, fs::Ino home, fs::keys::Tag tag,
                     const std::function<Status(const client::Item&)>& take) {
  constexpr uint32_t kPageItems = 1000;
  Bytes begin(1, static_cast<char>(tag));
  const Bytes end(1, static_cast<char>(std::to_underlying(tag) + 1));
  while (true) {
    KVFS_ASSIGN_OR_RETURN(const client::ScanPage page,
                          env::posix::BlockingWait(
                              client->Scan(fs::keys::DirectoryPk(home), begin, end, kPageItems)));
    for (const client::Item& item : page.items) {
      KVFS_RETURN_IF_ERROR(take(item));
    }
    if (!page.more || page.items.empty()) {
      return Status::Ok();
    }
    begin = page.items.back().ck + '\0';
  }
}

// Returns all directories, and the birth directories of all files, which may have been deleted.
Result<std::set<fs::Ino>> FindLockHomes(client::Client* client) {
  std::vector<fs::Ino> unread(1, fs::RootOf(client).ino);
  std::set<fs::Ino> homes(unread.begin(), unread.end());
  const auto take = [&](const client::Item& item) -> Status {
    KVFS_ASSIGN_OR_RETURN(const fs::pb::Dentry entry, fs::DecodeDentry(item.value()));
    if (homes.insert(entry.home()).second) {
      unread.push_back(entry.home());
    }
    return Status::Ok();
  };
  while (!unread.empty()) {
    const fs::Ino directory = unread.back();
    unread.pop_back();
    KVFS_RETURN_IF_ERROR(ForEachTagged(client, directory, fs::keys::Tag::kDentry, take));
  }
  return homes;
}

std::string PathOfLocked(client::Client* client, fs::InodeRef ref) {
  const auto file = env::posix::BlockingWait(fs::LoadInode(client, ref));
  if (file.ok()) {
    const auto path =
        env::posix::BlockingWait(ref.ino == ref.home ? fs::PathOfDirectory(client, ref.ino)
                                                     : fs::PathOfFile(client, &*file));
    if (path.ok() && !path->empty()) {
      return *path;
    }
  }
  return "inode " + std::to_string(ref.ino);
}

}  // namespace

Result<std::vector<LockedPath>> FindHeldLocks(const AdminFlags& flags) {
  env::posix::PosixEnv env(2);
  KVFS_ASSIGN_OR_RETURN(const auto store, ConnectAsClient(flags, env.env()));
  client::Client* const client = store->client();
  KVFS_ASSIGN_OR_RETURN(const std::set<fs::Ino> homes, FindLockHomes(client));
  std::vector<LockedPath> locked;
  for (const fs::Ino home : homes) {
    const auto take = [&](const client::Item& item) -> Status {
      KVFS_ASSIGN_OR_RETURN(fs::LockRecord record, fs::DecodeLocks(item));
      const std::optional<fs::Ino> ino = fs::keys::ParseOwner(item.ck);
      if (ino.has_value() && !record.sessions.empty()) {
        locked.push_back({.path = PathOfLocked(client, {.ino = *ino, .home = home}),
                          .record = std::move(record)});
      }
      return Status::Ok();
    };
    KVFS_RETURN_IF_ERROR(ForEachTagged(client, home, fs::keys::Tag::kLock, take));
  }
  return locked;
}

}  // namespace kvfs::tools
