#include "fs/admin/copy_removal.h"

#include <algorithm>
#include <vector>

#include "fs/model/change_set.h"
#include "fs/mount/vfs.h"
#include "fs/names/namespace.h"
#include "fs/names/paths.h"
#include "fs/subtrees/quotas.h"

namespace kvfs::fs {
namespace {

// Unlinks `path` if it still leads to inode `ino`. Walks the path as the kernel would, because the
// mount only accepts directories that have been looked up.
Task<Errno> UnlinkCopy(Vfs* mount, Bytes path, Ino ino) {
  std::vector<Ino> walked{kRootIno};
  Errno done;
  for (size_t begin = 1; done.ok() && begin < path.size();) {
    const size_t end = std::min(path.find('/', begin), path.size());
    const auto next = co_await mount->Lookup(walked.back(), path.substr(begin, end - begin));
    if (next.ok()) {
      walked.push_back(next->attr.ino);
    } else {
      done = next.error();
    }
    begin = end + 1;
  }
  if (done.ok() && walked.back() != ino) {
    done = Errno(ESTALE);
  }
  if (done.ok()) {
    const Ino parent = walked[walked.size() - 2];
    const Bytes name = path.substr(path.rfind('/') + 1);
    done = co_await mount->Unlink(parent, name);
    co_await mount->ForgetName(parent, name);
  }
  for (size_t i = 1; i < walked.size(); ++i) {
    mount->Forget(walked[i], 1);
  }
  co_return done;
}

bool WasWrittenBetween(const pb::Inode& before, const pb::Inode& after) {
  return before.size() != after.size() || before.mtime().set_at() != after.mtime().set_at() ||
         !std::ranges::equal(before.lineage(), after.lineage());
}

// Records the name to which a write returns the file once it is unlinked. That must precede the
// unlink, because another machine may write as soon as it has seen that. Fails with EBUSY if the
// file has been written since `before`.
Task<Errno> TryRememberName(client::Client* client, const LoadedInode* before, pb::Link link) {
  KVFS_CO_ASSIGN_OR_RETURN(LoadedInode file, co_await LoadInode(client, before->ref));
  if (file.in_conflict || WasWrittenBetween(before->record, file.record)) {
    co_return Errno(EBUSY);
  }
  *file.record.mutable_former_link() = std::move(link);
  ChangeSet changes;
  changes.AllowReserve();
  changes.Update(file);
  co_return co_await changes.Commit(client);
}

// Takes that back if the file still has a name, unless a write has just returned it to this one.
Task<Errno> TryForgetName(client::Client* client, InodeRef ref) {
  auto file = co_await LoadInode(client, ref);
  if (!file.ok()) {
    co_return file.error() == Errno(ENOENT) ? Errno() : file.error();
  }
  pb::Inode& record = file->record;
  if (record.nlink() == 0 || file->in_conflict || !record.has_former_link() ||
      record.sole_link().link_id() == record.former_link().link_id()) {
    co_return Errno();
  }
  record.clear_former_link();
  ChangeSet changes;
  changes.AllowReserve();
  changes.Update(*file);
  co_return co_await changes.Commit(client);
}

// Fails with EBUSY if the unlink has taken a write with it.
Task<Errno> CheckUnwritten(client::Client* client, const LoadedInode* before) {
  const auto orphan = co_await LoadInode(client, before->ref);
  if (!orphan.ok()) {
    co_return orphan.error() == Errno(ENOENT) ? Errno() : orphan.error();
  }
  // With siblings, the resolver keeps a version that was written.
  const bool is_lost = orphan->record.nlink() == 0 && !orphan->in_conflict &&
                       WasWrittenBetween(before->record, orphan->record);
  co_return is_lost ? Errno(EBUSY) : Errno();
}

Task<Errno> UndoUnlink(Namespace* names, Vfs* mount, InodeRef file, InodeRef directory,
                       Bytes name) {
  const auto linked = co_await names->Link(file, directory, name, /*may_be_unnamed=*/true);
  if (!linked.ok()) {
    co_return linked.error();
  }
  if (mount != nullptr) {
    mount->quotas()->Note(linked->attr.project, ChargeOf(linked->attr), 1);
    co_await mount->ForgetName(directory.ino, name);
  }
  co_return Errno();
}

}  // namespace

FileStamp FileStamp::Of(const Attr& attr) {
  const auto nanos = [](TimeSpec time) {
    return static_cast<uint64_t>(time.seconds) * 1'000'000'000 + time.nanos;
  };
  return {
      .ino = attr.ino, .size = attr.size, .mtime = nanos(attr.mtime), .ctime = nanos(attr.ctime)};
}

Task<Errno> RemoveCopy(client::Client* client, env::Env env, Vfs* mount, Bytes path,
                       FileStamp judged) {
  if (!path.starts_with('/')) {
    co_return Errno(EINVAL);
  }
  history::Recorder recorder(client, env.clock, "");  // for when there is no mount
  const auto setting = co_await recorder.LoadSetting();
  if (!setting.ok()) {
    co_return setting.error();
  }
  Namespace names({.policy = PolicyOf(true, client), .history = &recorder}, client, env, nullptr);
  const size_t slash = path.rfind('/');
  const Bytes name = path.substr(slash + 1);
  const auto directory = co_await FindPath(&names, path.substr(0, slash));
  if (!directory.ok()) {
    co_return directory.error();
  }
  const auto found = co_await names.Lookup(*directory, name);
  if (!found.ok()) {
    co_return found.error();
  }
  const auto before = co_await LoadInode(client, found->ref);
  if (!before.ok()) {
    co_return before.error();
  }
  if (FileStamp::Of(AttrOf(before->record)) != judged ||
      (mount != nullptr && mount->DirtyBytes(judged.ino) > 0)) {
    co_return Errno(EBUSY);
  }
  pb::Link link;
  link.set_parent(directory->ino);
  link.set_name(name);
  link.set_link_id(env.random->Next() | 1);
  Errno done = co_await RetryOnConflict([&] { return TryRememberName(client, &*before, link); });
  KVFS_CO_RETURN_IF_ERROR(done);
  if (mount != nullptr) {
    done = co_await UnlinkCopy(mount, path, judged.ino);
  } else {
    const auto removed = co_await names.Unlink(*directory, name, judged.ino);
    done = removed.ok() ? Errno() : removed.error();
  }
  if (done.ok()) {
    done = co_await CheckUnwritten(client, &*before);
    if (!done.ok()) {
      const Errno undone = co_await UndoUnlink(&names, mount, found->ref, *directory, name);
      KVFS_CO_RETURN_IF_ERROR(undone);
    }
  }
  const Errno forgotten =
      co_await RetryOnConflict([&] { return TryForgetName(client, found->ref); });
  co_return done.ok() ? forgotten : done;
}

}  // namespace kvfs::fs
