#include "fs/programs/git_checkouts.h"

#include "fs/model/posix.h"
#include "fs/model/program_names.h"

namespace kvfs::fs {
namespace {

// Returns the branch that the content of HEAD names, or "" if it names a commit.
Bytes BranchOfHead(ByteView head) {
  constexpr ByteView kPrefix = "ref: ";
  constexpr ByteView kOfReftable = "ref: refs/heads/.invalid\n";  // its real HEAD is in a unit
  if (!head.starts_with(kPrefix) || head == kOfReftable) {
    return {};
  }
  head.remove_prefix(kPrefix.size());
  return Bytes(head.substr(0, head.find('\n')));
}

}  // namespace

Task<FsResult<bool>> GitCheckouts::AddWork(InodeRef directory, Bytes path, client::HybridTime time,
                                           ChangeSet* changes) const {
  KVFS_CO_ASSIGN_OR_RETURN(const auto found, co_await git_->Find(directory, std::move(path)));
  if (!found.has_value() || !S_ISREG(found->attr.mode)) {
    co_return false;
  }
  FsResult<LoadedInode> file = co_await LoadInode(client_, found->ref);
  if (!file.ok()) {
    co_return file.error() == Errno(ENOENT) ? kRetry : file.error();
  }
  file->record.mutable_edition()->set_time(time);
  // A change, which outweighs an earlier replacement. What stat(2) shows stays the same.
  file->record.mutable_ctime()->set_set_at(time);
  changes->Update(*file);
  co_return true;
}

Task<FsResult<bool>> GitCheckouts::AddStaging(InodeRef directory, client::HybridTime time,
                                              ChangeSet* changes) const {
  if (!client_->derives_tree()) {
    co_return true;
  }
  const Bytes head_name(git::kHeadName);
  KVFS_CO_ASSIGN_OR_RETURN(const Bytes head, co_await git_->Read(directory, head_name));
  if (const Bytes branch = BranchOfHead(head); !branch.empty()) {
    KVFS_CO_ASSIGN_OR_RETURN(const InodeRef common, co_await git_->CommonDirectory(directory));
    KVFS_CO_ASSIGN_OR_RETURN(const bool has_file, co_await AddWork(common, branch, time, changes));
    if (!has_file) {
      co_return false;
    }
  }
  co_return co_await AddWork(directory, head_name, time, changes);
}

// git locks the ref meanwhile. To delete a branch, it takes that out of `packed-refs` first.
Task<FsResult<bool>> GitCheckouts::IsPruning(InodeRef directory, Bytes name) const {
  if (!client_->derives_tree()) {
    co_return false;
  }
  const Bytes lock_name = name + ".lock";
  KVFS_CO_ASSIGN_OR_RETURN(const auto lock, co_await git_->Find(directory, lock_name));
  if (!lock.has_value()) {
    co_return false;
  }
  KVFS_CO_ASSIGN_OR_RETURN(const std::optional<GitRef> ref, co_await git_->RefAt(directory, name));
  if (!ref.has_value() || !ref->name.starts_with("refs/heads/")) {
    co_return false;
  }
  KVFS_CO_ASSIGN_OR_RETURN(const auto index,
                           co_await git_->Find(ref->repository, Bytes(git::kIndexName)));
  if (!index.has_value()) {  // a bare repository has PushKeeper
    co_return false;
  }
  KVFS_CO_ASSIGN_OR_RETURN(const Bytes loose, co_await git_->Read(directory, name));
  KVFS_CO_ASSIGN_OR_RETURN(const Bytes packed,
                           co_await git_->Read(ref->repository, Bytes(git::kPackedRefsName)));
  const Bytes line = "\n" + loose.substr(0, loose.find('\n')) + " " + ref->name + "\n";
  co_return packed.contains(line);
}

Task<Errno> GitCheckouts::BeforeUpdate(InodeRef directory, Bytes lock, Bytes name) const {
  if (!client_->derives_tree()) {
    co_return Errno();
  }
  co_return co_await RetryOnConflict([&] { return TryBeforeUpdate(directory, lock, name); });
}

Task<Errno> GitCheckouts::TryBeforeUpdate(InodeRef directory, Bytes lock, Bytes name) const {
  KVFS_CO_ASSIGN_OR_RETURN(const std::optional<GitRef> ref, co_await git_->RefAt(directory, name));
  if (ref.has_value() ? !ref->name.starts_with("refs/heads/") : name != git::kHeadName) {
    co_return Errno();
  }
  KVFS_CO_ASSIGN_OR_RETURN(const Bytes before, co_await git_->Read(directory, name));
  KVFS_CO_ASSIGN_OR_RETURN(const Bytes after, co_await git_->Read(directory, lock));
  if (before == after) {
    co_return Errno();
  }
  ChangeSet changes;
  if (ref.has_value()) {
    const Errno added = co_await AddCheckoutsOf(&*ref, &changes);
    KVFS_CO_RETURN_IF_ERROR(added);
  } else {
    const client::HybridTime now = client_->Now();
    KVFS_CO_ASSIGN_OR_RETURN(const bool has_index,
                             co_await AddWork(directory, Bytes(git::kIndexName), now, &changes));
    if (const Bytes branch = BranchOfHead(after); has_index && !branch.empty()) {
      KVFS_CO_ASSIGN_OR_RETURN(const InodeRef common, co_await git_->CommonDirectory(directory));
      KVFS_CO_ASSIGN_OR_RETURN(std::ignore, co_await AddWork(common, branch, now, &changes));
    }
  }
  if (changes.empty()) {
    co_return Errno();
  }
  co_return co_await changes.Commit(client_);
}

Task<Errno> GitCheckouts::AddCheckoutsOf(const GitRef* branch, ChangeSet* changes) const {
  std::vector<InodeRef> directories(1, branch->repository);
  KVFS_CO_ASSIGN_OR_RETURN(const auto linked, co_await git_->List(branch->repository, "worktrees"));
  for (const DirEntry& worktree : linked) {
    directories.push_back(worktree.ref);
  }
  const client::HybridTime now = client_->Now();
  const Bytes head_name(git::kHeadName);
  for (const InodeRef directory : directories) {
    KVFS_CO_ASSIGN_OR_RETURN(const Bytes head, co_await git_->Read(directory, head_name));
    if (BranchOfHead(head) != branch->name) {
      continue;
    }
    KVFS_CO_ASSIGN_OR_RETURN(const bool has_index,
                             co_await AddWork(directory, Bytes(git::kIndexName), now, changes));
    if (has_index) {  // a bare repository has no checkout
      KVFS_CO_ASSIGN_OR_RETURN(std::ignore, co_await AddWork(directory, head_name, now, changes));
    }
  }
  co_return Errno();
}

}  // namespace kvfs::fs
