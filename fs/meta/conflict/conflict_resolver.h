// ConflictResolver: writes down what conflict.h says, after the two sides of a broken
// network have met: one version per item, the others as conflict copies beside it,
// names and counts that agree. doc/design/conflict-resolution.md has the rules.
//
// Every step is one commit that asserts the versions it has read, and what it writes is a
// function of them: several mounts at it at once, or a mount that dies and does it again, end
// with one result. Owned by the Vfs, borrows client and contents; no state, so thread-safe.
#pragma once

#include <map>
#include <set>
#include <utility>
#include <vector>

#include "fs/meta/model/change_set.h"
#include "fs/meta/model/conflict.h"
#include "fs/meta/model/inode_store.h"
#include "fs/meta/model/types.h"
#include "fs/meta/namespace/namespace.h"
#include "kvcore/base/task.h"
#include "kvcore/client/client.h"
#include "kvcore/env/env.h"

namespace kvfs::fs {

// What the resolver needs of the layer that knows chunks. Thread-safe.
class ContentKeeper {
 public:
  virtual ~ContentKeeper() = default;

  // References of `copy` to all that `content` (its record's) consists of, in commits of their own.
  // False: some is missing in the store, and left out: reading it will fail, as it did before.
  virtual Task<FsResult<bool>> AddReferences(InodeRef copy, pb::Inode content) = 0;
  // The same for a file that is there, with the stamp of now: no drop that is still waiting takes
  // them.
  virtual Task<FsResult<bool>> RenewReferences(InodeRef file, pb::Inode content) = 0;
  // References of `original` to what only `lost` consists of, and `kept` does not, to be dropped.
  virtual Task<FsResult<std::vector<client::ChunkDrop>>> Surplus(InodeRef original, pb::Inode lost,
                                                                 pb::Inode kept) = 0;
  // Reads two contents of one size, each with its inline bytes. False also if one cannot be read.
  virtual Task<bool> Compare(const pb::Inode* a, const Bytes* inline_a, const pb::Inode* b,
                             const Bytes* inline_b) = 0;
};

class ConflictResolver final : public ConflictHandler {
 public:
  // `contents`: null where no file has chunks.
  ConflictResolver(client::Client* client, env::Env env, ContentKeeper* contents);

  Task<Errno> ResolveInode(InodeRef ref) override;
  Task<Errno> ResolveEntry(Ino directory, Bytes ck) override;
  Task<FsResult<InodeRef>> CopyOf(InodeRef original, LostContent lost) override;

  // Items of one directory's pk. False: something is to be looked at again later.
  using Hints = std::vector<pb::SettleWork::Hint>;
  Task<FsResult<bool>> ResolveItems(Ino home, std::vector<Bytes> cks, Hints hints = {});

  // Records a conflict between the file `name` and another. Returns the conflict name, in
  // `directory`, to which the caller has to move the other.
  Task<FsResult<Bytes>> RecordRival(Ino directory, Bytes name, Ino rival_directory,
                                    Bytes rival_name);

  // A line of the work index, if it is one of ours. False: it is not, or is left for later.
  // REQUIRES of one of kind kAncestors: its partition key has just been found whole.
  Task<FsResult<bool>> RunLine(client::WorkItem line);

 private:
  // A place where an inode has, or might have, a name.
  struct Place {
    pb::Link link;
    VersionStamp stamp;  // of the version that says so
    Bytes ck;
    std::optional<client::Item> entry;
    bool is_here = false;  // the entry leads to the inode

    bool operator==(const Place& other) const {
      return link.parent() == other.link.parent() && link.name() == other.link.name();
    }
  };
  // Everything of one file but its blocks.
  struct FileItems {
    std::optional<client::Item> record, content;
    std::vector<client::Item> links, xattrs;
  };
  // How long the files and directories that the resolver removes are kept. Longer than the period in
  // which a mount puts off the reclaiming of the orphans that it has open.
  static constexpr int64_t kGraceMillis = 60'000;

  struct Pass;  // of ResolveItems
  // A file that contests a name.
  struct Rival {
    LoadedInode inode;
    Bytes inline_content;
    std::vector<client::Item> xattrs;
  };
  // One side of a conflict over a name, and where it is put.
  struct NamedVersion {
    InodeRef ref;
    VersionStamp stamp;
    pb::Link place;
    std::optional<pb::Inode> record;  // absent: as it is stored
  };

  // The result of a step that must wait for a merge. Resolve() reports it as unfinished work.
  static constexpr Errno kPostponed = EINPROGRESS;

  int64_t NowMillis() const;
  Bytes EntryKey(ByteView name) const;
  Task<FsResult<std::vector<client::Item>>> ScanAll(Ino home, Bytes prefix);
  Task<FsResult<std::optional<client::Item>>> Get(Ino home, Bytes ck);

  // Resolves a file or directory that was found under the names `hints`. False: it is postponed.
  Task<FsResult<bool>> Resolve(InodeRef ref, std::vector<pb::Link> hints);

  // ---- entries
  // Whether the inode is a directory that was removed, and that no side can bring back.
  Task<FsResult<bool>> IsRemovedDirectory(Ino ino, Ino home);
  Task<FsResult<bool>> TryEntry(Ino directory, Bytes ck, std::vector<InodeRef>* involved);
  // Whether it is a directory that, as its record says, has another name than `here`.
  Task<FsResult<bool>> IsElsewhere(const DentryVersion* version, const Place* here);
  // Gives the loser of a name another one; false: its record is not there yet.
  Task<FsResult<bool>> MoveLoser(Ino directory, ByteView name, const DentryVersion* loser,
                                 Bytes new_name, Ino winner, ChangeSet* changes);
  Task<FsResult<Bytes>> FreeName(Ino directory, Bytes name, VersionStamp stamp, Ino ino);

  // ---- files (conflict_files.cc)
  Task<Errno> TryFile(InodeRef ref, const std::vector<pb::Link>* hints);
  Task<FsResult<FileItems>> ReadFile(InodeRef ref);
  Task<Errno> EraseStrays(InodeRef ref, const FileItems* items);
  Task<Errno> EraseHollow(InodeRef ref, const FileItems* items, const std::vector<Place>* places);
  // Of an inode that is not there, `record` being the key of its record: takes away the names that
  // lead to it, once no home can bring it any more.
  Task<Errno> EraseDangling(InodeRef ref, Bytes record, const std::vector<pb::Link>* names);
  Task<FsResult<std::vector<Place>>> FindPlaces(Ino ino, std::vector<Place> candidates);
  // The realm that the partition key of the directory is of; 0: of none.
  Task<FsResult<Ino>> RealmOf(Ino home);
  // Those that are of the realm in which the inode may have names. Who may write an inode's records
  // can put there what he likes, so they do not give it names elsewhere.
  Task<FsResult<std::vector<Place>>> WithinRealm(InodeRef ref, std::vector<Place> candidates);
  // Decides whether an inode without a conflict, to which none of `places` leads, gets a name.
  // Returns kRetry if a merge has changed a place, and kPostponed if one still may.
  Task<Errno> AwaitOtherHalf(InodeRef ref, const std::vector<Place>* places);
  // Where a nameless inode gets its name: the first of `places` that can be had, else lost+found.
  Task<FsResult<Place>> ChoosePlace(InodeRef ref, std::vector<Place> places, VersionStamp stamp);
  // Puts the entry there, if it is not there as it should be. `touch`: also if it is.
  void PutEntry(InodeRef ref, uint32_t mode, const Place& place, bool touch, ChangeSet* changes);
  void PutLinks(InodeRef ref, const FileItems& items, std::vector<Place>* places, pb::Inode* record,
                ChangeSet* changes);
  void MergeXattrs(InodeRef ref, const FileItems& items, bool drop_capability, pb::Inode* record,
                   std::vector<std::pair<Bytes, Bytes>>* values, ChangeSet* changes);
  // References for the copies of what has lost, and anew for what has won.
  Task<Errno> KeepChunks(InodeRef original, const MergedInode* merged, ChangeSet* changes);
  Task<FsResult<InodeRef>> TryCopyOf(InodeRef original, const LostContent* lost);
  Task<Errno> PutCopy(InodeRef original, const LostContent* lost, const MergedInode* merged,
                      const std::vector<std::pair<Bytes, Bytes>>* xattrs, const Place* beside,
                      pb::ConflictNote* note, ChangeSet* changes);

  // ---- files under one name (conflict_duplicates.cc)
  // Returns nullopt for a directory, and for a file that is absent, incomplete or in conflict.
  Task<FsResult<std::optional<Rival>>> LoadRival(InodeRef ref);
  Task<bool> HaveSameBytes(const pb::Inode* a, const Bytes* inline_a, const pb::Inode* b,
                           const Bytes* inline_b);
  // Whether the winner has the loser's type, content and extended attributes.
  Task<bool> IsDuplicate(const Rival* loser, const Rival* winner);
  // Takes the link from the loser's record. The caller writes that record and the entry.
  void DropDuplicate(LoadedInode* loser, const pb::Link& link, LoadedInode winner,
                     ChangeSet* changes);
  // The two together, for stored inodes. Also writes the loser's record.
  Task<FsResult<bool>> DropIfDuplicate(InodeRef loser, pb::Link link, InodeRef winner,
                                       ChangeSet* changes);
  // Unlinks `name` in `from` if it is a duplicate of `name` in `to`.
  Task<FsResult<bool>> TryDropEntry(Ino from, Ino to, Bytes name);
  static FsResult<NamedVersion> NamedVersionOf(const client::Item& entry, pb::Link place);
  Task<FsResult<NamedVersion>> FindNamed(Ino directory, Bytes name);
  // Adds the note of a conflict over a name. REQUIRES: two versions or more, the winner first.
  Task<Errno> NoteRivals(std::vector<NamedVersion> versions, ChangeSet* changes);
  // Settles between a file that comes back and the one that has its name now. False: none has.
  Task<FsResult<bool>> MeetOccupant(Rival* returning, const Place* taken, NamedVersion version,
                                    ChangeSet* changes);

  // ---- common ancestors (conflict_ancestors.cc)
  // Gives what all contents were made from an inode, if it was kept. `contents` has the winner
  // first, and `dot` is that of the second.
  Task<Errno> PutAncestor(const std::vector<pb::Inode>* contents, client::Dot dot,
                          pb::ConflictNote* note, ChangeSet* changes);
  Task<FsResult<bool>> RunAncestors(client::WorkItem line);

  // ---- directories (conflict_directories.cc)
  Task<Errno> TryMoves(Ino home);
  // `must_be`: also if nothing is in it.
  Task<Errno> TryDirectory(Ino ino, const std::vector<pb::Link>* hints, bool must_be, int depth);
  struct DirectoryItems;
  Task<Errno> ReadDirectory(Ino ino, DirectoryItems* items);
  Task<FsResult<Place>> PlaceDirectory(Ino ino, const DirectoryItems* items,
                                       const std::vector<pb::Link>* hints, VersionStamp stamp,
                                       int depth, std::vector<Place>* others);
  // The directory can take names: it is there, or was put back. ENOENT: nothing is left of it.
  Task<Errno> EnsureDirectory(Ino ino, int depth);
  // If `ino` below `parent` would lie below itself: which directory is to leave the ring.
  Task<FsResult<std::optional<Ino>>> FindRing(Ino ino, VersionStamp stamp, Ino parent);
  // Puts the directory into lost+found, out of a ring.
  Task<Errno> TakeOut(Ino ino);
  Task<Errno> CountSubdirectories(Ino ino);
  // Of the realm in which the inode may have names.
  Task<FsResult<Ino>> LostAndFound(InodeRef ref);
  // Moves what is in `from` into `to`, and removes it.
  Task<Errno> Unite(Ino from, Ino to, int depth);
  void PutUniteWork(Ino from, Ino to, int64_t after_millis, ChangeSet* changes);
  // Notes in the record of `from` that it has lost its name to `to`.
  Task<Errno> TryMarkLoser(Ino from, Ino to);
  Task<FsResult<bool>> UniteEntry(Ino from, Ino to, const client::Item* entry, int depth);

  // ---- lines
  // Has the inode looked at again: names of it at these places may come with other partition keys.
  void LookAgain(InodeRef ref, const std::vector<Place>& missing, ChangeSet* changes);
  Task<FsResult<bool>> RunMerged(client::WorkItem line);
  Task<FsResult<bool>> RunSettle(client::WorkItem line);
  Task<FsResult<bool>> RunUnite(client::WorkItem line);
  Task<FsResult<bool>> RunGrave(client::WorkItem line);

  client::Client* const client_;
  const env::Env env_;
  ContentKeeper* const contents_;
  Namespace names_;  // for ordinary operations; resolves nothing on the way
};

// Adds a version of `content` to the note, found under `ino` at `place`.
void Describe(const VersionStamp& stamp, const pb::Inode& content, Ino ino, const pb::Link& place,
              pb::ConflictNote* note);
// Puts what was decided into words for people: idempotent, by inode and versions.
void AddNote(pb::ConflictNote note, ChangeSet* changes);

}  // namespace kvfs::fs
