#include "fs/local/shadow_store.h"

#include <algorithm>
#include <charconv>
#include <sstream>

#include "fs/history/restore/history.h"
#include "fs/model/posix.h"
#include "fs/model/xattr_names.h"

namespace kvfs::fs {
namespace {

constexpr ByteView kShadowPathName = "trusted.path";
constexpr ByteView kRetiredPrefix = "gone ";

Bytes RetiredName(std::pair<int64_t, Ino> key) {
  return Bytes(kRetiredPrefix) + std::to_string(key.first) + " " + std::to_string(key.second);
}

}  // namespace

Task<Errno> ShadowStore::Open(bool may_create) {
  const Result<client::Client*> client = co_await open_(may_create);
  if (!client.ok() || *client == nullptr) {
    co_return ToErrno(client.status());
  }
  client_ = *client;
  vfs_ = Vfs::Create(options_, *client, env_);
  vfs_->SetKernelCache(kernel_);
  const Credentials root;
  const Errno started = co_await vfs_->Start(root);
  KVFS_CO_RETURN_IF_ERROR(started);
  started_ = vfs_.get();
  KVFS_CO_ASSIGN_OR_RETURN(const auto entries, co_await ListEntries(vfs_.get(), kRootIno));
  for (const DirEntry& entry : entries) {
    Ino directory = 0;
    if (std::from_chars(entry.name.data(), entry.name.data() + entry.name.size(), directory).ec ==
        std::errc()) {
      KVFS_CO_ASSIGN_OR_RETURN(const NodeReply node, co_await vfs_->Lookup(kRootIno, entry.name));
      const auto path = co_await vfs_->GetXattr(node.attr.ino, Bytes(kShadowPathName));
      Add(directory, {node.attr, path.ok() ? *path : "?"});
    } else if (std::pair<int64_t, Ino> key;
               entry.name.starts_with(kRetiredPrefix) &&
               std::istringstream(entry.name.substr(kRetiredPrefix.size())) >> key.first >>
                   key.second) {
      KVFS_CO_ASSIGN_OR_RETURN(const HeldNode node,
                               co_await HoldNode(vfs_.get(), vfs_->Lookup(kRootIno, entry.name)));
      const auto path = co_await vfs_->GetXattr(node->ino, Bytes(kShadowPathName));
      const std::lock_guard lock(mutex_);
      retired_[key] = path.ok() ? *path : "?";
    }
  }
  co_return Errno();
}

Task<Errno> ShadowStore::Stop() {
  if (vfs() == nullptr) {
    co_return Errno();
  }
  co_return co_await vfs_->Stop();
}

Task<FsResult<Vfs*>> ShadowStore::Require() {
  if (vfs() == nullptr) {
    const Errno opened = co_await Open(/*may_create=*/true);
    KVFS_CO_RETURN_IF_ERROR(opened);
    const Errno applied = co_await ApplyHistoryPeriod();
    KVFS_CO_RETURN_IF_ERROR(applied);
  }
  co_return vfs();
}

void ShadowStore::Add(Ino directory, Shadow shadow) {
  const std::lock_guard lock(mutex_);
  directories_[shadow.attr.ino] = directory;
  shadows_[directory] = std::move(shadow);
}

Ino ShadowStore::Find(Ino directory) const {
  if (vfs() == nullptr) {
    return 0;
  }
  const std::lock_guard lock(mutex_);
  const auto found = shadows_.find(directory);
  return found == shadows_.end() ? 0 : found->second.attr.ino;
}

std::map<Ino, ShadowStore::Shadow> ShadowStore::shadows() const {
  const std::lock_guard lock(mutex_);
  return shadows_;
}

Ino ShadowStore::DirectoryOf(Ino shadow) const {
  const std::lock_guard lock(mutex_);
  const auto found = directories_.find(shadow);
  return found == directories_.end() ? 0 : found->second;
}

void ShadowStore::Overlay(Attr* directory) const {
  if (!S_ISDIR(directory->mode) || directory->nlink == 0) {
    return;
  }
  const std::lock_guard lock(mutex_);
  if (const auto found = shadows_.find(directory->ino); found != shadows_.end()) {
    const Attr& shadow = found->second.attr;
    directory->nlink += shadow.nlink - 2;
    if (shadow.mtime > directory->ctime) {  // a time that was set later stays
      directory->mtime = directory->ctime = shadow.mtime;
    }
  }
}

Task<FsResult<Ino>> ShadowStore::Prepare(const Attr* directory, std::string path,
                                         Bytes default_acl) {
  const auto store = co_await Require();
  KVFS_CO_RETURN_IF_ERROR(store.ok() ? Errno() : store.error());
  const Credentials root;
  if (Find(directory->ino) == 0) {
    KVFS_CO_ASSIGN_OR_RETURN(
        const NodeReply made,
        co_await vfs_->MakeDirectory(kRootIno, std::to_string(directory->ino), S_IRWXU, root));
    Add(directory->ino, {made.attr, "?"});
  }
  const Ino shadow = Find(directory->ino);
  Errno done = co_await SetPath(directory->ino, std::move(path));
  KVFS_CO_RETURN_IF_ERROR(done);
  KVFS_CO_ASSIGN_OR_RETURN(const Attr attr, co_await vfs_->PeekAttr(shadow));
  if (attr.mode != directory->mode || attr.gid != directory->gid) {
    const SetAttrRequest inherited{.set_mode = true,
                                   .set_gid = true,
                                   .mode = directory->mode & ALLPERMS,
                                   .gid = directory->gid};
    const auto set = co_await vfs_->SetAttr(shadow, inherited, root);
    KVFS_CO_RETURN_IF_ERROR(set.ok() ? Errno() : set.error());
  }
  const Bytes name(kAclDefaultName);
  const auto present = co_await vfs_->GetXattr(shadow, name);
  if ((present.ok() ? *present : Bytes()) != default_acl) {
    Task<Errno> setting = default_acl.empty() ? vfs_->RemoveXattr(shadow, name)
                                              : vfs_->SetXattr(shadow, name, default_acl, 0, false);
    done = co_await setting;
    KVFS_CO_RETURN_IF_ERROR(done);
  }
  co_return shadow;
}

Task<Errno> ShadowStore::Refresh(Ino directory) {
  ++version_;
  if (const Ino shadow = Find(directory); shadow != 0) {
    KVFS_CO_ASSIGN_OR_RETURN(const Attr attr, co_await vfs_->PeekAttr(shadow));
    const std::lock_guard lock(mutex_);
    shadows_.at(directory).attr = attr;
  }
  co_return Errno();
}

Task<Errno> ShadowStore::SetPath(Ino directory, std::string path) {
  Shadow& shadow = shadows_.at(directory);  // the caller's lock excludes other writers
  if (shadow.path != path) {
    const Errno set =
        co_await vfs_->SetXattr(shadow.attr.ino, Bytes(kShadowPathName), path, 0, false);
    KVFS_CO_RETURN_IF_ERROR(set);
    const std::lock_guard lock(mutex_);
    shadow.path = std::move(path);
  }
  co_return Errno();
}

Task<Errno> ShadowStore::Remove(Ino directory) {
  if (const Ino shadow = Find(directory); shadow != 0) {
    auto removing = keep_micros_ > 0 ? Retire(directory)
                                     : vfs_->RemoveDirectory(kRootIno, std::to_string(directory));
    const Errno removed = co_await removing;
    KVFS_CO_RETURN_IF_ERROR(removed);
    vfs_->Forget(shadow, 1);
    const std::lock_guard lock(mutex_);
    shadows_.erase(directory);
    directories_.erase(shadow);
  }
  co_return Errno();
}

// ---- For the history ----

Task<Errno> ShadowStore::Retire(Ino directory) {
  KVFS_CO_ASSIGN_OR_RETURN(const auto entries,
                           co_await ListEntries(vfs_.get(), Find(directory), /*limit=*/1));
  if (!entries.empty()) {
    co_return ENOTEMPTY;
  }
  const Errno expired = co_await ExpireRetired();
  KVFS_CO_RETURN_IF_ERROR(expired);
  const std::pair key{history::WallMicros(env_.clock), directory};
  const Errno renamed = co_await vfs_->Rename(kRootIno, std::to_string(directory), kRootIno,
                                              RetiredName(key), RenameMode::kReplace);
  KVFS_CO_RETURN_IF_ERROR(renamed);
  const std::lock_guard lock(mutex_);
  retired_[key] = shadows_.at(directory).path;
  co_return Errno();
}

Task<Errno> ShadowStore::ExpireRetired() {
  const int64_t oldest = history::WallMicros(env_.clock) - keep_micros_;
  // The caller's lock excludes other writers.
  while (!retired_.empty() && retired_.begin()->first.first <= oldest) {
    const Errno removed =
        co_await vfs_->RemoveDirectory(kRootIno, RetiredName(retired_.begin()->first));
    KVFS_CO_RETURN_IF_ERROR(removed);
    const std::lock_guard lock(mutex_);
    retired_.erase(retired_.begin());
  }
  co_return Errno();
}

std::set<ShadowStore::Place> ShadowStore::places() const {
  const std::lock_guard lock(mutex_);
  std::set<Place> places;
  for (const auto& [directory, shadow] : shadows_) {
    places.emplace(directory, shadow.path);
  }
  for (const auto& [key, path] : retired_) {
    places.emplace(key.second, path);
  }
  return places;
}

std::string ShadowStore::PathOf(Ino directory) const {
  const std::lock_guard lock(mutex_);
  if (const auto shadow = shadows_.find(directory); shadow != shadows_.end()) {
    return shadow->second.path;
  }
  const auto retired =
      std::ranges::find_last(retired_, directory, [](const auto& one) { return one.first.second; });
  return retired.empty() ? "?" : retired.front().second;
}

Task<Errno> ShadowStore::SetHistoryPeriod(int64_t keep_micros) {
  keep_micros_ = keep_micros;
  if (vfs() == nullptr || !options_.expires_history) {
    co_return Errno();
  }
  co_return co_await ApplyHistoryPeriod();
}

Task<Errno> ShadowStore::ApplyHistoryPeriod() {
  KVFS_CO_ASSIGN_OR_RETURN(const auto setting, co_await vfs_->history()->Reach());
  if ((setting.has_value() ? setting->keep_micros() : 0) != keep_micros_) {
    const Errno set = co_await vfs_->history()->SetPeriod(keep_micros_);
    KVFS_CO_RETURN_IF_ERROR(set);
  }
  co_return co_await ExpireRetired();
}

}  // namespace kvfs::fs
