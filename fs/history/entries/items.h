// Where the items of history lie, and how they are read (doc/design/history.md).
#pragma once

#include <functional>
#include <map>
#include <vector>
#include "fs/history/entries/history.pb.h"
#include "fs/model/inode_store.h"
#include "kvcore/env/clock.h"

namespace kvfs::fs::history {

using Entry = pb::HistoryEntry;
using Xattrs = std::map<Bytes, Bytes>;

inline constexpr int64_t kSecond = 1'000'000;
inline constexpr int64_t kDay = 86'400 * kSecond;

// Of the walks through a tree, which recurse.
inline constexpr size_t kMaxDepth = 512;

// Whether the mode certainly lets the user read the file, or list and enter the directory.
bool MayRead(const Credentials& reader, const pb::Inode& record);

inline int64_t WallMicros(env::Clock* clock) { return clock->WallNanos() / 1000; }
int64_t MicrosOf(const pb::Time& time);
// A conflict copy has the birth time of its original, but exists only since the losing write.
int64_t BornAt(const pb::Inode& record);
// Returns when the content or the permissions last changed, whatever a program has set mtime to.
int64_t ChangedAt(const pb::Inode& record);
// Returns about how much space an entry takes, with the file that it retains.
uint64_t BytesOf(const Entry& entry);
inline int64_t RetainedDueOf(const Entry& entry) { return kRetainedDue + entry.until(); }
inline InodeRef RefOf(const Entry& entry) { return {.ino = entry.ino(), .home = entry.home()}; }

// The entries of a name lie in its directory, and those of an inode in its birth directory.
Bytes AllEntriesPrefix();
Bytes NamePrefix(const client::Client& client, ByteView name);
Bytes InodePrefix(Ino ino);
Bytes EntryKey(Bytes prefix, const Entry& entry);

struct StoredEntry {
  Ino directory = 0;
  Bytes ck;
  Entry entry;
};
using Entries = std::vector<StoredEntry>;
using PageVisitor = std::function<Task<Errno>(const Entries*)>;
// Passes the entries with a prefix to `visit`, a page at a time. Stops at its first error.
Task<Errno> VisitEntries(client::Client* client, Ino directory, Bytes prefix,
                         const PageVisitor* visit);
// These two return the oldest entry first.
Task<FsResult<Entries>> EntriesOfName(client::Client* client, Ino directory, Bytes name);
Task<FsResult<Entries>> EntriesOfInode(client::Client* client, InodeRef ref);
Task<FsResult<Xattrs>> ReadXattrs(client::Client* client, const LoadedInode* inode);

client::ItemKey SettingItem();
// The *index* lists the batches by age, and holds the time up to which they went early.
Bytes IndexPk();
Bytes BatchPrefix();
Bytes BatchKey(int64_t first, Ino directory);
Bytes HorizonKey();
// Each write of this item tells all nodes to erase a path from their moments.
Bytes PurgeKey();
client::Write PutBatch(const pb::HistoryBatch& batch);
// Commits without preconditions, in pieces, and also on a full disk.
Task<Errno> WriteIndex(client::Client* client, std::vector<client::Write> writes);

}  // namespace kvfs::fs::history
