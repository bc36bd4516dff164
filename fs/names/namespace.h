// Namespace: names and attributes. Every operation of POSIX on directory entries,
// inode attributes and extended attributes, as transactions on the store.
//
// Owned by the Vfs; outlives its operations. Thread-safe: it keeps no state of the
// tree, and concurrent changes meet in the asserts of the transactions (a lost race
// is read again and retried). Permission checks are the kernel's
// (default_permissions); the rules that remain with the filesystem (setgid
// inheritance, default ACLs, suid clearing, sticky renames are the kernel's) are here.
// Content (size, chunks) is changed by fs/content and fs/files/file_manager, never here.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "fs/history/entries/recorder.h"
#include "fs/model/change_set.h"
#include "fs/model/inode_store.h"
#include "fs/model/mount_policy.h"
#include "fs/model/quota_meter.h"
#include "fs/model/types.h"
#include "fs/model/xattr_names.h"
#include "fs/names/ancestor_keeper.h"
#include "fs/names/directory_numbers.h"
#include "fs/names/hidden_names.h"
#include "fs/names/inode_xattrs.h"
#include "fs/names/vacated_names.h"
#include "kvcore/base/task.h"
#include "kvcore/api/client.h"
#include "kvcore/env/async_mutex.h"
#include "kvcore/env/env.h"

namespace kvfs::fs {

// What a name points to, with its attributes.
struct NodeInfo {
  InodeRef ref;
  Attr attr;
  bool was_born_here = true;
};

// What an unlink, rmdir or replacing rename took away.
struct Removed {
  InodeRef ref;
  Attr attr;             // as it is now; nlink is what is left
  bool is_gone = false;  // the record too; else with nlink 0 the inode is an orphan now
  std::shared_ptr<void> removal;  // from OpenFiles::BeginRemoval(), or null
};

// Who has files open here: whether an unlinked file may be deleted at once.
class OpenFiles {
 public:
  virtual ~OpenFiles() = default;

  // While the guard lives no open of the inode begins or ends.
  virtual Task<env::AsyncMutex::Guard> HoldOpens(Ino ino) = 0;
  virtual bool IsOpen(Ino ino) const = 0;
  // Somebody looked the inode up and may yet open it, without its name.
  virtual bool IsKnown(Ino ino) const = 0;
  // Precedes the commit that removes the last link. While the result lives, the file counts as
  // deleted by this mount.
  virtual std::shared_ptr<void> BeginRemoval(Ino ino) = 0;
};

struct NamespaceOptions {
  // An orphan's content is kept at least this long for those who have it open elsewhere.
  int64_t orphan_grace_micros = 0;
  MountPolicy policy{};
  // Of who removes snapshots: unlinks and removes directories there too.
  bool may_remove_frozen = false;
  // For the conflict resolver: renames also move snapshots, and cross the borders of quotas.
  bool unites_directories = false;
  history::Recorder* history = nullptr;  // borrowed; null: changes leave no history
  bool keeps_every_removal = false;      // none is thinned out of history
};

struct LostContent;  // conflict.h

// Writes down what becomes of items with several siblings (conflict_resolver.h).
class ConflictHandler {
 public:
  virtual ~ConflictHandler() = default;

  virtual Task<Errno> ResolveInode(InodeRef ref) = 0;
  virtual Task<Errno> ResolveEntry(Ino directory, Bytes ck) = 0;
  // The conflict copy of a version of a file's content that did not win; made if there is none.
  // ENODATA where others have replaced that version, and its chunks are gone.
  virtual Task<FsResult<InodeRef>> CopyOf(InodeRef original, LostContent lost) = 0;
};

// The inode in one version, if what is in conflict can be resolved now. `conflicts` null: as it is.
Task<FsResult<LoadedInode>> LoadResolved(client::Client* client, ConflictHandler* conflicts,
                                         InodeRef ref, Freshness freshness);

// The inode that the caller believes a name to lead to, 0 for none. The operation fails with ESTALE
// if it finds another inode there. Empty: any inode will do.
using ExpectedInode = std::optional<Ino>;
struct ExpectedEntries {
  ExpectedInode from;
  ExpectedInode to;
};

struct RenameOutcome {
  InodeRef moved;
  std::optional<Removed> replaced;
};

struct DirPage {
  std::vector<DirEntry> entries;
  std::vector<Attr> attrs;  // parallel to entries, if asked for; with inode 0: look it up
  bool more = false;
  uint64_t next_cookie = 0;  // where to go on
};

// The time of a read whose atime is written later.
struct ReadTime {
  TimeSpec wall;
  client::HybridTime hybrid = 0;  // orders the read against the `set_at` of the stored atime
};

// Whether a read at `now` moves the atime.
bool RelatimeIsDue(const Attr& attr, TimeSpec now);

class Namespace {
 public:
  // `open_files` is borrowed; null: no file is ever open.
  Namespace(const NamespaceOptions& options, client::Client* client, env::Env env,
            OpenFiles* open_files);
  Namespace(const Namespace&) = delete;
  Namespace& operator=(const Namespace&) = delete;

  // What is met with several siblings is resolved before it is used, if that can be done. Borrowed;
  // to be set before the first operation; null: readers see the winner, writers fail.
  void SetConflictHandler(ConflictHandler* handler) { conflicts_ = handler; }

  // Asked before something is made that counts for a quota. Borrowed; to be set before the first
  // operation; null: nobody is asked.
  void SetQuotaMeter(QuotaMeter* quotas) { quotas_ = quotas; }

  // Creates the root directory of a new store if there is none. To be called once, first.
  Task<Errno> Initialise(Credentials owner);

  // The topmost directory; it is above itself.
  InodeRef Root() const { return RootOf(client_); }
  Task<FsResult<NodeInfo>> Lookup(InodeRef dir, Bytes name,
                                  Freshness freshness = Freshness::kRecent);
  Task<FsResult<NodeInfo>> LookupParent(InodeRef dir);  // ".."
  Task<FsResult<InodeRef>> ParentOf(InodeRef dir, Freshness freshness);
  Task<FsResult<Attr>> GetAttr(InodeRef ref, Freshness freshness = Freshness::kNow);
  // Everything but the size.
  Task<FsResult<Attr>> SetAttr(InodeRef ref, SetAttrRequest request, Credentials who);
  // Moves atime to that of a read where relatime says so (older than mtime or ctime, or than a
  // day). Keeps the atime of a later utimens or read.
  Task<Errno> TouchAtimeAt(InodeRef ref, ReadTime when);

  // Regular files, FIFOs, sockets, devices. `mode` with type bits. EEXIST, ENOENT (dir removed),
  // ENAMETOOLONG, EMLINK, ENOSPC. `ino`: a number from AllocateInode, or 0.
  Task<FsResult<NodeInfo>> MakeNode(InodeRef dir, Bytes name, uint32_t mode, uint64_t rdev,
                                    Credentials who, Ino ino = 0);
  Task<FsResult<Ino>> AllocateInode();
  Task<FsResult<NodeInfo>> MakeDirectory(InodeRef dir, Bytes name, uint32_t mode, Credentials who);
  Task<FsResult<NodeInfo>> MakeSymlink(InodeRef dir, Bytes name, Bytes target, Credentials who);
  Task<FsResult<Bytes>> ReadSymlink(InodeRef ref);
  // ENOENT for a file without links, unless `may_be_unnamed`; EDQUOT if that one exceeds a quota.
  Task<FsResult<NodeInfo>> Link(InodeRef ref, InodeRef new_dir, Bytes new_name,
                                bool may_be_unnamed = false);

  // Creates a regular file as an orphan in the directory `ref.home`. `ref.ino` comes from
  // AllocateInode. Other mounts leave a linkable one alone for days, or until AbandonUnnamed.
  Task<FsResult<Attr>> MakeUnnamed(InodeRef ref, uint32_t mode, Credentials who, bool is_linkable);
  // Shortens such a file's grace period to the usual one. Succeeds too if it is linked or gone.
  Task<Errno> AbandonUnnamed(InodeRef ref);

  // A file whose last link goes is deleted at once if nobody has it open and its content is inline.
  // Else it becomes an orphan: its record stays, with a line in the work index, until
  // FileManager::ReclaimOrphan takes it apart.
  Task<FsResult<Removed>> Unlink(InodeRef dir, Bytes name, ExpectedInode expected = {});
  Task<FsResult<Removed>> RemoveDirectory(InodeRef dir, Bytes name, ExpectedInode expected = {});
  // Removes all of these subdirectories in one commit, or none. Tries once; may return kRetry.
  Task<Errno> RemoveDirectories(InodeRef dir, std::set<Bytes> names);
  Task<FsResult<RenameOutcome>> Rename(InodeRef from_dir, Bytes from_name, InodeRef to_dir,
                                       Bytes to_name, RenameMode mode,
                                       ExpectedEntries expected = {});

  // Entries after `cookie` (0 = from the start; "." and ".." are not included), at most `limit`, or
  // a few more where names share a cookie.
  Task<FsResult<DirPage>> ReadDirectory(InodeRef dir, uint64_t cookie, uint32_t limit,
                                        bool with_attrs, Freshness freshness = Freshness::kNow);

  InodeXattrs* xattrs() { return &xattrs_; }

 private:
  // An entry as it was read.
  struct FoundEntry {
    Bytes ck;
    pb::Dentry dentry;
    client::VersionId version;
    bool in_conflict = false;  // not to be overwritten

    InodeRef ref() const { return {.ino = dentry.ino(), .home = dentry.home()}; }
    pb::Link LinkIn(InodeRef dir, ByteView name) const;
    bool is_directory() const { return dentry.ino() == dentry.home(); }
  };
  // What a new inode is made of.
  struct NewInode {
    Ino ino = 0;
    uint32_t mode = 0;
    uint64_t rdev = 0;
    Bytes inline_content;
  };
  using Moment = ChangeTime;
  // A name that goes, with what it leads to; the changes take the entry away.
  struct Removal {
    FoundEntry entry;
    LoadedInode inode;
    Moment moment;
    ChangeSet changes;
  };
  // One of the two names of a rename.
  struct RenameSide {
    InodeRef dir;
    Bytes name;
    FoundEntry entry;
    LoadedInode inode;
  };

  Moment Now() const;
  Bytes DentryKey(ByteView name) const;
  uint64_t NewLinkId() const;

  // ENOENT if there is none.
  Task<FsResult<FoundEntry>> FindEntry(InodeRef dir, Bytes name,
                                       Freshness freshness = Freshness::kNow);
  Task<FsResult<LoadedInode>> Load(InodeRef ref, Freshness freshness = Freshness::kNow);
  // What an entry of the directory leads to. EIO: it crosses the border of a realm. Whoever may
  // write there could have it lead anywhere, for others to follow it.
  Task<FsResult<LoadedInode>> LoadNamed(InodeRef dir, InodeRef ref,
                                        Freshness freshness = Freshness::kNow);

  Task<FsResult<NodeInfo>> TryLookup(InodeRef dir, Bytes name, Freshness freshness);
  // Returns the error for an entry whose inode was not found; kRetry if a new lookup may succeed.
  Task<Errno> ExplainDanglingEntry(InodeRef dir, Bytes name, const FoundEntry* entry);
  Task<FsResult<Attr>> TrySetAttr(InodeRef ref, SetAttrRequest request, Freshness freshness);
  Task<Errno> TryTouchAtime(InodeRef ref, ReadTime when);

  Task<FsResult<NodeInfo>> Make(InodeRef dir, Bytes name, NewInode what, Credentials who);
  Task<FsResult<NodeInfo>> TryMake(InodeRef dir, Bytes name, NewInode what, Credentials who);
  Task<FsResult<NodeInfo>> TryMakeDirectory(InodeRef dir, Bytes name, uint32_t mode,
                                            Credentials who);
  // Owner, permissions and ACLs of a new inode, from its parent's.
  Task<Errno> Inherit(const LoadedInode* parent, Credentials who, LoadedInode* child,
                      ChangeSet* changes);
  // What is to be answered where a directory takes no names, for `error` to put one there.
  Task<Errno> WhyNoNames(InodeRef dir, Errno error);
  Task<FsResult<NodeInfo>> TryLink(InodeRef ref, InodeRef new_dir, Bytes new_name,
                                   bool may_be_unnamed, Freshness freshness);
  Task<FsResult<Attr>> TryMakeUnnamed(InodeRef ref, uint32_t mode, Credentials who,
                                      int64_t due_millis);
  Task<Errno> TryAbandonUnnamed(InodeRef ref);

  // EISDIR, ENOTDIR: the name leads to the other kind.
  Task<FsResult<Removal>> BeginRemoval(InodeRef dir, Bytes name, ExpectedInode expected,
                                       bool is_directory, Freshness freshness,
                                       ChangeSet earlier = {});
  Task<FsResult<Removed>> TryUnlink(InodeRef dir, Bytes name, ExpectedInode expected,
                                    Freshness freshness);
  Task<FsResult<Removed>> TryRemoveDirectory(InodeRef dir, Bytes name, ExpectedInode expected,
                                             Freshness freshness);
  // Takes `link` from a file; with the last one the record goes, or is an orphan. The
  // guard is to be kept until the commit is done. `is_replaced`: its name goes on with another
  // inode, so whoever is on the way from name to open must find something: there never was a moment
  // without the name.
  Task<FsResult<Removed>> DropLink(LoadedInode* file, pb::Link link, bool is_replaced,
                                   Moment moment, env::AsyncMutex::Guard* guard,
                                   ChangeSet* changes);
  // Continues in `file` the ancestry of the regular file that has the name (`replaced`), or has
  // just had it. Returns that file's record.
  std::optional<pb::Inode> Succeed(InodeRef dir, ByteView name, const pb::Inode* replaced,
                                   pb::Inode* file);
  // Adds the SQLite database that `file` accompanies under its present name, if any, to the commit.
  Task<Errno> StampFamily(pb::Inode* file, bool is_leaving, ChangeSet* changes);
  void NoteVacated(InodeRef dir, ByteView name, const pb::Inode& file);
  // Adds the change of a name to history. Returns as Recorder::RecordName().
  Task<int64_t> Record(history::Entry::Cause cause, Ino dir, ByteView name,
                       const LoadedInode* inode, ChangeSet* changes) const;
  // Takes an empty directory apart (not its entry).
  Task<FsResult<Removed>> DropDirectory(LoadedInode* directory, Moment moment, ChangeSet* changes);
  Task<Errno> EraseXattrs(const LoadedInode* inode, ChangeSet* changes);

  Task<FsResult<RenameOutcome>> TryRename(InodeRef from_dir, Bytes from_name, InodeRef to_dir,
                                          Bytes to_name, RenameMode mode, ExpectedEntries expected,
                                          Freshness freshness, const client::VersionId* moves);
  // The same for a directory that moves to another one. REQUIRES: the move lock.
  Task<FsResult<RenameOutcome>> TryMoveTree(InodeRef from_dir, Bytes from_name, InodeRef to_dir,
                                            Bytes to_name, RenameMode mode,
                                            ExpectedEntries expected);
  // `moves`: in which version the topmost directory's item of this name was before anything was
  // read; null where no directory moves to another one. Other mounts that move directories write it
  // too: so of two moves, neither of which sees the other, one is tried again.
  Task<FsResult<RenameOutcome>> TryReplace(RenameSide* from, RenameSide* to, bool to_exists,
                                           const client::VersionId* moves);
  Task<FsResult<RenameOutcome>> TryExchange(RenameSide* from, RenameSide* to,
                                            const client::VersionId* moves);
  // The link of `inode` that `entry` is goes to (dir, name).
  void MoveLink(LoadedInode* inode, const FoundEntry& entry, InodeRef dir, ByteView name,
                Moment moment, ChangeSet* changes);
  // Adds to the number of subdirectories in the record of a directory.
  Task<Errno> CountSubdirectories(InodeRef dir, int64_t delta, ChangeSet* changes,
                                  Freshness freshness = Freshness::kNow);
  // EXDEV: an inode that counts for another quota, or would leave its realm or come into another,
  // as tools that move files then copy them.
  Task<Errno> CheckBorders(const LoadedInode* inode, InodeRef new_dir);
  // That the directory is still of the realm that the inode may have names in.
  void AssertBorders(const LoadedInode& inode, InodeRef dir, ChangeSet* changes) const;
  // EINVAL if `inner` is `outer` or lies below it. REQUIRES: the move lock.
  Task<Errno> CheckNotBelow(InodeRef inner, InodeRef outer);

  // Loads the inodes of a page, and leaves out the entries that no longer lead to them.
  Task<FsResult<DirPage>> AddAttributes(InodeRef dir, DirPage page, Freshness freshness);
  // After chmod: the access ACL says what the mode says.
  Task<Errno> ChmodAcl(const LoadedInode* inode, ChangeSet* changes);

  const NamespaceOptions options_;
  client::Client* const client_;
  const env::Env env_;
  OpenFiles* const open_files_;
  ConflictHandler* conflicts_ = nullptr;
  QuotaMeter* quotas_ = nullptr;
  // Held by moves of directories between directories: nothing else changes who is above whom. Those
  // of other mounts are found out at the commit (TryReplace).
  env::AsyncMutex move_lock_;
  VacatedNames vacated_;
  InodeXattrs xattrs_{client_, std::bind_front(&Namespace::Load, this), [this] { return Now(); }};
  AncestorKeeper ancestors_{client_, env_.clock};
  const HiddenNames hidden_{client_, env_.clock, options_.policy};
  DirectoryNumbers directory_numbers_{client_, options_.policy.uses_remote_store};
};

}  // namespace kvfs::fs
