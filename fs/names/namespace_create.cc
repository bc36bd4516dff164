// Namespace: operations that make a name.

#include <utility>

#include "fs/model/keys.h"
#include "fs/model/names.h"
#include "fs/model/posix.h"
#include "fs/model/posix_acl.h"
#include "fs/names/namespace.h"

namespace kvfs::fs {

Task<FsResult<NodeInfo>> Namespace::MakeNode(InodeRef dir, Bytes name, uint32_t mode, uint64_t rdev,
                                             Credentials who, Ino ino) {
  const uint32_t type = mode & S_IFMT;
  if (type == 0) {
    mode |= S_IFREG;
  } else if (type == S_IFDIR || type == S_IFLNK) {
    co_return Errno(EINVAL);
  }
  if (!S_ISCHR(mode) && !S_ISBLK(mode)) {
    rdev = 0;
  }
  NewInode what{.ino = ino, .mode = mode, .rdev = rdev, .inline_content = {}};
  auto made = co_await Make(dir, std::move(name), std::move(what), who);
  co_return made;
}

Task<FsResult<NodeInfo>> Namespace::MakeDirectory(InodeRef dir, Bytes name, uint32_t mode,
                                                  Credentials who) {
  if (const Errno bad = CheckName(name); !bad.ok()) {
    co_return bad;
  }
  auto made = co_await RetryOnConflict([&] { return TryMakeDirectory(dir, name, mode, who); });
  co_return made;
}

// Each attempt has a number of its own: one that is refused may leave its records behind.
Task<FsResult<NodeInfo>> Namespace::TryMakeDirectory(InodeRef dir, Bytes name, uint32_t mode,
                                                     Credentials who) {
  const auto ino = co_await directory_numbers_.Take(dir.ino);
  if (!ino.ok()) {
    co_return ino.error();
  }
  NewInode what{.ino = *ino, .mode = (mode & ~uint32_t{S_IFMT}) | S_IFDIR, .rdev = 0};
  auto made = co_await TryMake(dir, std::move(name), std::move(what), who);
  co_return made;
}

Task<FsResult<NodeInfo>> Namespace::MakeSymlink(InodeRef dir, Bytes name, Bytes target,
                                                Credentials who) {
  if (target.empty()) {
    co_return Errno(ENOENT);
  }
  if (target.size() > kMaxSymlinkBytes) {
    co_return Errno(ENAMETOOLONG);
  }
  NewInode what{.ino = 0,
                .mode = S_IFLNK | S_IRWXU | S_IRWXG | S_IRWXO,
                .rdev = 0,
                .inline_content = std::move(target)};
  auto made = co_await Make(dir, std::move(name), std::move(what), who);
  co_return made;
}

Task<FsResult<NodeInfo>> Namespace::Make(InodeRef dir, Bytes name, NewInode what, Credentials who) {
  if (const Errno bad = CheckName(name); !bad.ok()) {
    co_return bad;
  }
  if (what.ino == 0) {
    auto ino = co_await AllocateInode();
    if (!ino.ok()) {
      co_return ino.error();
    }
    what.ino = *ino;
  }
  auto made = co_await RetryOnConflict([&] { return TryMake(dir, name, what, who); });
  co_return made;
}

Task<FsResult<NodeInfo>> Namespace::TryMake(InodeRef dir, Bytes name, NewInode what,
                                            Credentials who) {
  // Where it is not so any more the commit finds that out, or a change of its mode had only begun.
  auto parent = co_await Load(dir, Freshness::kRecent);
  if (!parent.ok()) {
    co_return parent.error();
  }
  if (parent->record.is_frozen()) {
    co_return Errno(EROFS);
  }
  const Ino project = parent->record.project();
  if (project != 0 && quotas_ != nullptr) {
    const Errno admitted = co_await quotas_->Admit(project, 0, 1);
    if (!admitted.ok()) {
      co_return admitted;
    }
  }
  const bool is_directory = S_ISDIR(what.mode);
  const Moment moment = Now();
  LoadedInode child{.ref = {.ino = what.ino, .home = is_directory ? what.ino : dir.ino},
                    .record = {},
                    .version = {}};
  FillNewRecord(child.ref, what.mode, moment.now, moment.set_at, &child.record);
  child.record.set_project(project);
  const Ino realm = parent->record.realm();
  child.record.set_realm(realm);
  child.record.set_rdev(what.rdev);
  child.record.set_size(what.inline_content.size());
  pb::Link* link = child.record.mutable_sole_link();
  link->set_parent(dir.ino);
  link->set_name(name);
  link->set_link_id(NewLinkId());

  ChangeSet changes;
  changes.AssertPresent(dir.ino, keys::Alive(), ENOENT);
  changes.AssertAbsent(dir.ino, DentryKey(name), EEXIST);
  if (options_.policy.has_restricted_subtrees) {  // else nobody is limited to anything
    changes.AssertRealm(dir.ino, realm);
  }
  const Errno inherited = co_await Inherit(&*parent, who, &child, &changes);
  if (!inherited.ok()) {
    co_return inherited;
  }

  pb::Dentry dentry;
  dentry.set_ino(child.ref.ino);
  dentry.set_home(child.ref.home);
  dentry.set_type(DirentType(what.mode));
  dentry.set_link_id(link->link_id());
  changes.TouchDirectory(dir.ino, moment.now, moment.set_at);
  changes.Put(dir.ino, DentryKey(name), EncodeDentry(dentry));
  const std::optional<pb::Inode> predecessor = Succeed(dir, name, nullptr, &child.record);
  changes.Update(child);
  if (!what.inline_content.empty()) {
    changes.Put(child.ref.home, keys::Inline(child.ref.ino), std::move(what.inline_content));
  }
  if (is_directory) {
    if (parent->record.subdirectories() + 2 >= kMaxLinks) {
      co_return Errno(EMLINK);
    }
    parent->record.set_subdirectories(parent->record.subdirectories() + 1);
    changes.Update(*parent);
    changes.Put(child.ref.home, keys::Alive(), {});
    changes.SetNew(child.ref.home);
    if (IsStrong(child.record)) {
      changes.SetStrong(child.ref.home, true);
    }
    if (realm != 0) {
      changes.PutRealm(child.ref.home, realm);
    }
    // From the start, so that the first entry is a change of something that rmdir erases: then a
    // merge sees that one side has filled what the other has removed.
    changes.TouchDirectory(child.ref.home, moment.now, moment.set_at);
  }
  const Errno done = co_await changes.Commit(client_);
  if (done == Errno(EEXIST)) {
    co_return co_await hidden_.SetAside(dir, name, done);
  }
  if (!done.ok()) {
    co_return done;
  }
  if (predecessor && changes.branch() != 0) {
    co_await ancestors_.KeepReplaced(&*predecessor, &child, changes.branch());
  }
  co_return NodeInfo{.ref = child.ref, .attr = AttrOf(child.record)};
}

Task<Errno> Namespace::Inherit(const LoadedInode* parent, Credentials who, LoadedInode* child,
                               ChangeSet* changes) {
  uint32_t mode = child->record.mode();
  const bool is_directory = S_ISDIR(mode);
  if (is_directory && IsStrong(parent->record)) {
    MakeStrong(&child->record, true);
  }
  child->record.set_uid(who.uid);
  child->record.set_gid(who.gid);
  if ((parent->record.mode() & S_ISGID) != 0) {
    child->record.set_gid(parent->record.gid());
    if (is_directory) {
      mode |= S_ISGID;
    }
  }
  if (S_ISLNK(mode)) {
    child->record.set_mode(mode);
    co_return 0;
  }
  if ((parent->record.xattr_bits() & kXattrAclDefault) == 0) {
    child->record.set_mode(mode & ~(who.umask & (S_IRWXU | S_IRWXG | S_IRWXO)));
    co_return 0;
  }

  auto value = co_await xattrs_.ReadXattr(parent, Bytes(kAclDefaultName));
  if (!value.ok()) {
    co_return value.error();
  }
  if (!value->has_value()) {
    co_return kRetry;  // it went between the two reads
  }
  std::optional<PosixAcl> acl = PosixAcl::Parse(**value);
  if (!acl || acl->empty()) {
    co_return EIO;
  }
  const auto put = [&](ByteView name, XattrBit bit, Bytes encoded) {
    child->record.set_xattr_bits(child->record.xattr_bits() | bit);
    child->record.set_xattr_name_bytes(child->record.xattr_name_bytes() +
                                       static_cast<uint32_t>(name.size() + 1));
    changes->Put(child->ref.home, keys::Xattr(child->ref.ino, name), std::move(encoded));
  };
  if (is_directory) {
    put(kAclDefaultName, kXattrAclDefault, acl->Encode());
  }
  if (!acl->Restrict(&mode)) {
    put(kAclAccessName, kXattrAclAccess, acl->Encode());
  }
  child->record.set_mode(mode);
  co_return 0;
}

Task<FsResult<NodeInfo>> Namespace::Link(InodeRef ref, InodeRef new_dir, Bytes new_name,
                                         bool may_be_unnamed) {
  if (ref.ino == ref.home) {
    co_return Errno(EPERM);
  }
  if (const Errno bad = CheckName(new_name); !bad.ok()) {
    co_return bad;
  }
  auto linked = co_await RecentThenNow([&](Freshness freshness) {
    return TryLink(ref, new_dir, new_name, may_be_unnamed, freshness);
  });
  if (!linked.ok()) {
    co_return co_await WhyNoNames(new_dir, linked.error());
  }
  co_return linked;
}

Task<Errno> Namespace::WhyNoNames(InodeRef dir, Errno error) {
  if (error != Errno(ENOENT)) {
    co_return error;
  }
  auto directory = co_await Load(dir);
  co_return directory.ok() && directory->record.is_frozen() ? Errno(EROFS) : error;
}

Task<FsResult<NodeInfo>> Namespace::TryLink(InodeRef ref, InodeRef new_dir, Bytes new_name,
                                            bool may_be_unnamed, Freshness freshness) {
  auto file = co_await Load(ref, freshness);
  if (!file.ok()) {
    co_return file.error();
  }
  pb::Inode& record = file->record;
  const bool is_first = record.nlink() == 0;
  if (is_first && !may_be_unnamed) {
    co_return Errno(ENOENT);
  }
  if (record.nlink() >= kMaxLinks) {
    co_return Errno(EMLINK);
  }
  const Errno may_lie_there = co_await CheckBorders(&*file, new_dir);
  if (!may_lie_there.ok()) {
    co_return may_lie_there;
  }
  if (is_first && quotas_ != nullptr) {  // orphans count for no quota
    const auto bytes = static_cast<uint64_t>(ChargeOf(AttrOf(record)));
    const Errno admitted = co_await quotas_->Admit(record.project(), bytes, 1);
    if (!admitted.ok()) {
      co_return admitted;
    }
  }
  const Moment moment = Now();
  ChangeSet changes;
  changes.AssertPresent(new_dir.ino, keys::Alive(), ENOENT);
  changes.AssertAbsent(new_dir.ino, DentryKey(new_name), EEXIST);
  if (options_.policy.has_restricted_subtrees) {
    changes.AssertRealm(new_dir.ino, record.realm());
  }

  (void)co_await Record(history::Entry::NAMED, new_dir.ino, new_name, &*file, &changes);
  pb::Link link;
  link.set_parent(new_dir.ino);
  link.set_name(new_name);
  link.set_link_id(NewLinkId());
  if (record.has_sole_link()) {
    changes.Put(ref.home, keys::Link(ref.ino, record.sole_link().link_id()),
                EncodeLink(record.sole_link()));
    record.clear_sole_link();
  }
  std::optional<pb::Inode> predecessor;
  if (is_first) {
    changes.EraseWork(ref.home, OrphanWork(record));
    record.clear_orphan_due_millis();
    *record.mutable_sole_link() = link;
    predecessor = Succeed(new_dir, new_name, nullptr, &record);
  } else {
    changes.Put(ref.home, keys::Link(ref.ino, link.link_id()), EncodeLink(link));
  }
  record.set_nlink(record.nlink() + 1);
  SetTime(record.mutable_ctime(), moment.now, moment.set_at);
  changes.Update(*file);

  pb::Dentry dentry;
  dentry.set_ino(ref.ino);
  dentry.set_home(ref.home);
  dentry.set_type(DirentType(record.mode()));
  dentry.set_link_id(link.link_id());
  changes.Put(new_dir.ino, DentryKey(new_name), EncodeDentry(dentry));
  changes.TouchDirectory(new_dir.ino, moment.now, moment.set_at);
  const Errno done = co_await changes.Commit(client_);
  if (done == Errno(EEXIST)) {
    co_return co_await hidden_.SetAside(new_dir, new_name, done);
  }
  if (!done.ok()) {
    co_return done;
  }
  if (predecessor && changes.branch() != 0) {
    co_await ancestors_.KeepReplaced(&*predecessor, &*file, changes.branch());
  }
  co_return NodeInfo{.ref = ref, .attr = AttrOf(record), .was_born_here = ref.home == new_dir.ino};
}

}  // namespace kvfs::fs
