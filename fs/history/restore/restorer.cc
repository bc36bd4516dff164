#include "fs/history/restore/restorer.h"

#include <utility>
#include "fs/history/restore/versions.h"
#include "fs/model/conflict.h"
#include "fs/model/names.h"
#include "fs/model/posix.h"

namespace kvfs::fs::history {
namespace {

constexpr size_t kFilesPerCommit = 128;
constexpr uint64_t kBytesPerCommit = 512U << 10;

}  // namespace

bool HaveSameAccess(const pb::Inode& a, const pb::Inode& b) {
  return a.mode() == b.mode() && a.uid() == b.uid() && a.gid() == b.gid();
}

// A copy keeps the stamp of its mtime, which each write renews.
bool HaveSameStamp(const pb::Inode& a, const pb::Inode& b) {
  return a.size() == b.size() && a.rdev() == b.rdev() &&
         MicrosOf(a.mtime()) == MicrosOf(b.mtime()) && a.mtime().set_at() == b.mtime().set_at() &&
         a.writer() == b.writer();
}

Restorer::Restorer(const Parts* parts, client::Client* past, bool rejoins_links)
    : parts_(parts),
      past_(past),
      rejoins_links_(rejoins_links),
      cloner_({.policy = parts->policy, .requires_chunks = true, .source = past}, parts->client,
              parts->env, parts->files->contents()) {}

Task<FsResult<bool>> Restorer::Matches(const PastFile* past, const LoadedInode* present) {
  const pb::Inode& record = past->source.record;
  if (!HaveSameAccess(record, present->record) ||
      (!past->is_directory() && !HaveSameStamp(record, present->record))) {
    co_return false;
  }
  KVFS_CO_ASSIGN_OR_RETURN(const Xattrs xattrs, co_await ReadXattrs(parts_->client, present));
  if (past->is_directory()) {
    co_return xattrs == past->xattrs;
  }
  KVFS_CO_ASSIGN_OR_RETURN(const Xattrs wanted, co_await ReadXattrs(past_, &past->source));
  if (xattrs == wanted && (present->ref != past->origin || present->record.nlink() > 1)) {
    copies_[past->origin.ino] = present->ref;
  }
  co_return xattrs == wanted;
}

Task<FsResult<Bytes>> Restorer::Read(const PastFile* past, uint64_t begin, uint64_t end) {
  KVFS_CO_ASSIGN_OR_RETURN(const auto items, co_await cloner_.ReadFile(past->source.ref));
  const FileBytes file{items.inode.record, items.inline_content.value_or(Bytes())};
  co_return co_await parts_->files->ReadVersion(past_, &file, begin, end);
}

Task<Errno> Restorer::Link(InodeRef file, InodeRef directory, Bytes name) {
  const Errno flushed = co_await Flush();
  KVFS_CO_RETURN_IF_ERROR(flushed);
  const auto linked = co_await parts_->names->Link(file, directory, name);
  parts_->forget_attributes(file.ino);
  co_await parts_->forget_name(directory.ino, std::move(name));
  co_return linked.ok() ? Errno() : linked.error();
}

Task<Errno> Restorer::Create(const PastFile* past, const LoadedInode* directory, Bytes name) {
  if (rejoins_links_ && past->may_rejoin && !copies_.contains(past->origin.ino)) {
    const auto other = co_await LoadInode(parts_->client, past->source.ref);
    if (other.ok() && other->record.nlink() > 0) {
      KVFS_CO_ASSIGN_OR_RETURN(const bool is_unchanged, co_await Matches(past, &*other));
      if (is_unchanged) {
        copies_.emplace(past->origin.ino, other->ref);
      }
    }
  }
  // Names that were hard links of one file become that again, where a link is possible.
  if (const auto copy = copies_.find(past->origin.ino); copy != copies_.end()) {
    const Errno linked = co_await Link(copy->second, directory->ref, name);
    if (linked != Errno(EXDEV) && linked != Errno(ENOENT)) {
      co_return linked;
    }
  }
  const Ino parent = directory->ref.ino;
  const pb::Inode& record = past->source.record;
  // A copy with many items can fail half way, and must not leave them in a shared commit.
  const bool is_apart = record.xattr_bits() != 0 || record.content().overlay() != 0;
  if (is_apart || pending_.directory != parent || pending_.names.size() >= kFilesPerCommit ||
      pending_.bytes >= kBytesPerCommit) {
    const Errno flushed = co_await Flush();
    KVFS_CO_RETURN_IF_ERROR(flushed);
  }
  const int64_t charge = ChargeOf(AttrOf(record));
  const Errno admitted = co_await parts_->quotas->Admit(directory->record.project(), charge, 1);
  KVFS_CO_RETURN_IF_ERROR(admitted);
  KVFS_CO_ASSIGN_OR_RETURN(auto items, co_await cloner_.ReadFile(past->source.ref));
  KVFS_CO_ASSIGN_OR_RETURN(
      LoadedInode copy,
      co_await cloner_.CopyFile(std::move(items), parent, &pending_.changes, &pending_.bytes));
  copy.record.set_project(directory->record.project());
  copy.record.set_realm(directory->record.realm());
  // So that git and backup programs notice it, and it ranks as new in a conflict. A conflict copy
  // keeps the rank that it has lost with.
  *copy.record.mutable_ctime() = copy.record.btime();
  if (parts_->policy.prepares_merges && !WithoutConflictMark(name).has_value()) {
    copy.record.mutable_edition()->set_time(copy.record.btime().set_at());
  }
  pending_.changes.AssertAbsent(parent, cloner_.EntryKey(name), EEXIST);
  cloner_.PutNamed(&copy, parent, name, &pending_.changes);
  pending_.directory = parent;
  pending_.names.push_back(std::move(name));
  parts_->quotas->Note(directory->record.project(), charge, 1);
  copies_[past->origin.ino] = copy.ref;
  co_return Errno();
}

Task<Errno> Restorer::Flush() {
  Pending pending = std::exchange(pending_, {});
  if (pending.names.empty() || !flush_error_.ok()) {
    co_return flush_error_;
  }
  pending.changes.AssertPresent(pending.directory, keys::Alive(), ENOENT);
  pending.changes.TouchDirectory(pending.directory, WallTime(parts_->env.clock),
                                 parts_->client->Now());
  flush_error_ = co_await pending.changes.Commit(parts_->client);
  KVFS_CO_RETURN_IF_ERROR(flush_error_);
  for (const Bytes& name : pending.names) {
    co_await parts_->forget_name(pending.directory, name);
  }
  flush_error_ = co_await cloner_.ConfirmChunks();
  co_return flush_error_;
}

// It renames a finished copy over the file, so that the name never lacks a whole version.
Task<Errno> Restorer::Replace(const PastFile* past, const LoadedInode* directory, Bytes name,
                              Ino present) {
  const Bytes temporary = ".kvfs-rewind-" + std::to_string(parts_->env.random->Next());
  Errno made = co_await Create(past, directory, temporary);
  KVFS_CO_RETURN_IF_ERROR(made);
  made = co_await Flush();
  KVFS_CO_RETURN_IF_ERROR(made);
  const InodeRef parent = directory->ref;
  const ExpectedEntries expected{.from = std::nullopt, .to = present};
  const auto renamed = co_await parts_->names->Rename(parent, temporary, parent, name,
                                                      RenameMode::kReplace, expected);
  if (!renamed.ok() || !renamed->replaced.has_value()) {
    // If this fails too, the next rewind removes the file.
    (void)co_await Remove(parent, temporary, copies_.at(past->origin.ino));
    co_return renamed.ok() ? Errno() : renamed.error();
  }
  parts_->note_removed(*renamed->replaced);
  parts_->forget_attributes(present);
  co_await parts_->forget_name(parent.ino, temporary);
  co_await parts_->forget_name(parent.ino, std::move(name));
  co_return Errno();
}

Task<Errno> Restorer::Remove(InodeRef directory, Bytes name, InodeRef present) {
  auto removing = present.ino == present.home
                      ? parts_->names->RemoveDirectory(directory, name, present.ino)
                      : parts_->names->Unlink(directory, name, present.ino);
  KVFS_CO_ASSIGN_OR_RETURN(const Removed removed, co_await removing);
  parts_->note_removed(removed);
  parts_->forget_attributes(present.ino);
  co_await parts_->forget_name(directory.ino, std::move(name));
  co_return Errno();
}

Task<FsResult<LoadedInode>> Restorer::MakeDirectory(const PastFile* past, InodeRef parent,
                                                    Bytes name) {
  const pb::Inode& record = past->source.record;
  const Credentials owner{.uid = record.uid(), .gid = record.gid(), .umask = 0};
  KVFS_CO_ASSIGN_OR_RETURN(const NodeInfo made, co_await parts_->names->MakeDirectory(
                                                    parent, name, record.mode() & 07777, owner));
  parts_->quotas->Note(made.attr.project, ChargeOf(made.attr), 1);
  co_await parts_->forget_name(parent.ino, std::move(name));
  co_return co_await LoadInode(parts_->client, made.ref, Freshness::kRecent);
}

Task<Errno> Restorer::MoveDirectory(const LoadedInode* directory, InodeRef parent, Bytes name) {
  const pb::Link& place = directory->record.sole_link();
  const InodeRef from{.ino = place.parent(), .home = place.parent()};
  const ExpectedEntries expected{.from = directory->ref.ino, .to = 0};
  const auto moved = co_await parts_->names->Rename(from, place.name(), parent, name,
                                                    RenameMode::kNoReplace, expected);
  if (!moved.ok()) {
    co_return moved.error();
  }
  parts_->forget_attributes(directory->ref.ino);
  co_await parts_->forget_name(from.ino, place.name());
  co_await parts_->forget_name(parent.ino, std::move(name));
  co_return Errno();
}

Task<Errno> Restorer::SetAttributes(const PastFile* past, const LoadedInode* present, bool is_new) {
  if (!is_new) {
    const Errno kept = co_await KeepVersion(parts_, present->ref, Entry::ATTRIBUTES, true);
    KVFS_CO_RETURN_IF_ERROR(kept);
  }
  KVFS_CO_ASSIGN_OR_RETURN(const Xattrs xattrs, co_await ReadXattrs(parts_->client, present));
  for (const auto& xattr : xattrs) {
    if (!past->xattrs.contains(xattr.first)) {
      const Errno removed =
          co_await parts_->names->xattrs()->RemoveXattr(present->ref, xattr.first);
      KVFS_CO_RETURN_IF_ERROR(removed);
    }
  }
  for (const auto& xattr : past->xattrs) {
    const Errno set = co_await parts_->names->xattrs()->SetXattr(present->ref, xattr.first,
                                                                 xattr.second, false, false, false);
    KVFS_CO_RETURN_IF_ERROR(set);
  }
  SetAttrRequest request;
  request.set_mode = request.set_uid = request.set_gid = true;
  request.mode = past->source.record.mode() & 07777;
  request.uid = past->source.record.uid();
  request.gid = past->source.record.gid();
  const auto set = co_await parts_->names->SetAttr(present->ref, request, Credentials());
  parts_->forget_attributes(present->ref.ino);
  co_return set.ok() ? Errno() : set.error();
}

Task<Errno> Restorer::SetMtime(InodeRef directory, TimeSpec mtime) {
  KVFS_CO_ASSIGN_OR_RETURN(const Attr present,
                           co_await parts_->names->GetAttr(directory, Freshness::kRecent));
  if (present.mtime == mtime) {
    co_return Errno();
  }
  SetAttrRequest request;
  request.set_mtime = true;
  request.mtime = mtime;
  const auto set = co_await parts_->names->SetAttr(directory, request, Credentials());
  parts_->forget_attributes(directory.ino);
  co_return set.ok() ? Errno() : set.error();
}

}  // namespace kvfs::fs::history
