// UnitKeeper: lets only one machine's programs write in a database directory. Another machine
// first puts a copy in its place, so each side's state stays whole (doc/design/units.md).
// Borrows its parts. Thread-safe.
#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <mutex>

#include "fs/files/file_manager.h"
#include "fs/model/entry_name.h"
#include "fs/model/mount_policy.h"
#include "fs/model/units.h"
#include "fs/names/namespace.h"

namespace kvfs::fs {

// How long a job waits for the changes that are arriving, before it leaves them to its next run.
inline constexpr int64_t kIncomingMicros = 1'000'000;

class UnitKeeper {
 public:
  struct Parts {
    client::Client* client = nullptr;  // it tells the kernel of its commits
    env::Env env;
    Namespace* names = nullptr;  // on that client
    FileManager* files = nullptr;
    std::string machine{};
    std::function<bool(Ino)> is_open{};
    std::function<Ino(const EntryName&)> cached_at{};  // as KernelNames::InodeAt()
    // Waits for what was written under the file's locks. EAGAIN: it is still locked.
    std::function<Task<Errno>(InodeRef)> catch_up{};
    MountPolicy policy{};
  };

  explicit UnitKeeper(Parts parts) : parts_(std::move(parts)), mutex_(parts_.env.scheduler) {}

  // Whether BeforeWriting() has anything to do for this name.
  bool Concerns(ByteView name) const { return units::KindOfName(name) != nullptr && is_on(); }
  // Call it before a program creates, renames or opens such a name for writing, or deletes a
  // removable lock. ESTALE: another directory has taken this one's place, so the path must be
  // looked up again.
  Task<Errno> BeforeWriting(InodeRef directory, Bytes name);
  // Records a write to a file of `directory` for which units::IsWorkName() holds. Call it before an
  // open file's first write, and for its last one when it is closed.
  Task<Errno> NoteWork(Ino directory, client::HybridTime time);

  // Call it before a rewind changes anything in or below the directory. If that is another
  // machine's unit, a copy takes its place.
  Task<Errno> BeforeRewinding(InodeRef directory);

  // A running program finds its files by path, so its directory keeps its name on this machine.
  // Returns the directory that a program has opened under this name last, or 0.
  Ino OpenedAt(const EntryName& entry) const;
  // Returns that directory if the program still runs, and else forgets it.
  Task<std::optional<NodeInfo>> InUseAt(EntryName entry);
  void Forget(const EntryName& entry);
  // Call it after a program has removed an entry, which may have been a unit or its lock.
  void NoteRemoved(const EntryName& entry);
  // Whether a program may still run in the directory. Reads nothing.
  bool MayBeInUse(Ino directory) const;

  // Deletes this machine's former units, or shows those that have changed as conflicts. Also clears
  // up after a crash.
  Task<Errno> Settle();

 private:
  struct Opened {
    InodeRef directory;
    const units::Kind* kind = nullptr;
  };

  bool is_on() const;
  uint64_t self() const { return parts_.client->local_replica()->node_id(); }
  Task<FsResult<std::optional<NodeInfo>>> Find(InodeRef directory, ByteView name);
  // `coming` counts as present.
  Task<FsResult<bool>> HasMarkers(InodeRef directory, const units::Kind* kind, Bytes coming);
  // Returns null unless a program on this machine has opened the directory.
  const units::Kind* KindOpenedIn(Ino directory) const;
  Task<bool> IsInUse(InodeRef directory);
  // Returns the subdirectories that are units themselves, and so no part of this one.
  Task<FsResult<std::vector<DirEntry>>> InnerUnits(InodeRef directory);
  // Leaves those whose name is taken.
  Task<Errno> MoveInnerUnits(InodeRef from, InodeRef to);
  // Of the unit's files. Two machines get the same if they show the same.
  Task<FsResult<uint64_t>> DigestOf(InodeRef top);
  Task<Errno> SetUnit(InodeRef directory, pb::Unit unit);
  Task<Errno> WriteItems(std::vector<client::Write> writes);

  // Does nothing while the owner's program runs, whose lock then keeps this one out.
  Task<Errno> TakeOverUnlessLocked(InodeRef directory, const units::Kind* kind, uint64_t owner);
  // These two return the copy.
  Task<FsResult<InodeRef>> TakeOver(InodeRef directory);
  Task<FsResult<InodeRef>> PutCopyInPlace(const LoadedInode* old, Bytes aside,
                                          client::HybridTime worked_at);
  // Tells the owner if the copy has taken the directory's place, and else removes the copy.
  Task<Errno> EndTakeover(units::Takeover takeover, Bytes former);
  // Ends those that a crash or an error has interrupted.
  Task<Errno> EndTakeovers();
  Task<Errno> MarkWorked(InodeRef directory, client::HybridTime time);
  // Also counts the writes of a program that still runs, or was never able to close its files.
  Task<FsResult<client::HybridTime>> LatestWork(const LoadedInode* unit);
  Task<Errno> SettleFormer(InodeRef directory, const pb::FormerUnit* former);
  Task<Errno> ShowBeside(const LoadedInode* own, const pb::FormerUnit* former);

  const Parts parts_;
  env::AsyncMutex mutex_;  // held while a unit changes
  std::atomic<bool> has_opened_{false};
  mutable std::mutex opened_mutex_;  // guards the rest
  std::map<EntryName, Opened> opened_;
};

}  // namespace kvfs::fs
