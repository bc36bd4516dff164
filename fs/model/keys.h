// Keys: under which (pk, ck) every record of the filesystem lies. The one place
// that knows; doc/formats/filesystem.md describes the same for people. Pure.
//
// pk of a directory = 'D', then the number of the directory. Everything of a
// directory, and everything of the files born in it, lies under its pk, in the order
// of the tags below. Integers are big-endian, names come last.
#pragma once

#include <cstdint>
#include <optional>
#include <utility>

#include "fs/model/types.h"
#include "kvcore/base/bytes.h"
#include "kvcore/base/hash.h"
#include "kvcore/api/types.h"

namespace kvfs::fs::keys {

enum class Tag : uint8_t {
  kSelf = 0x01,     // the directory's own pb::Inode
  kAlive = 0x02,    // empty value; asserted by every create, erased by rmdir
  kTimes = 0x03,    // pb::DirectoryTimes, written blindly by every change of the entries
  kGrave = 0x04,    // pb::Inode of the directory that was removed, while a copy of it may come back
  kQuota = 0x05,    // pb::Quota of a directory that has one
  kMoves = 0x06,    // empty value, of the root and of realms' topmost directories: written by every
                    // move of a directory to another one
  kRealm = 0x07,    // of which realm the partition key is (client::kRealmCk); stays for good
  kNumbers = 0x08,  // of a realm's topmost directory: which numbers its clients have taken
  kHistorySetting = 0x09,  // of the root: pb::HistorySetting
  kHeir = 0x0a,            // h/<ino>, empty: of a hidden member, the derived union that lists it
  kMember = 0x0b,          // m/<ino>, empty: of that union, the hidden member
  kDentry = 0x10,          // d/<hash of the name><name>: pb::Dentry
  kInode = 0x20,           // i/<ino>: pb::Inode of a file born here
  kInline = 0x21,          // c/<ino>: content of at most kMaxInlineBytes; target of a symlink
  kLink = 0x22,            // l/<ino>/<link id>: pb::Link, from the second link on
  kXattr = 0x23,           // x/<ino>/<name>: value
  kBlock = 0x24,           // p/<ino>/<overlay>/<block>: 4 KiB of an overlay
  kLock = 0x25,            // k/<ino>: pb::FileLocks
  kAncestor = 0x26,        // a/<ino>/<revision>: pb::Ancestor
  kIntent = 0x30,          // t/<session>/<sequence>: an operation over two directories
  kHistory = 0x40,         // see fs/history/entries/items.h
  kNote = 0x50,            // <hybrid time><hash>, under ConflictsPk: pb::ConflictNote
  kSweep = 0x51,           // of SweepItem
};

// The composition roots pass it to nodes and cluster clients, which confine restricted clients by
// it.
inline constexpr char kDirectoryPkTag = 'D';

Bytes DirectoryPk(Ino home);
// Nothing if `pk` is not a directory's.
std::optional<Ino> HomeOfPk(ByteView pk);

Bytes Self();
Bytes Alive();
Bytes Times();
Bytes Grave();
Bytes Quota();
Bytes Moves();
Bytes Realm();
Bytes Heir(Ino heir);
Bytes Member(Ino member);

// Readdir cookie and order of a name: 63 bits of a keyed hash, at least kFirstCookie.
inline constexpr uint64_t kFirstCookie = 16;
uint64_t NameHash(const SipHashKey& key, ByteView name);

Bytes Dentry(uint64_t hash, ByteView name);
Bytes DentryPrefix();             // of all entries
Bytes DentryFrom(uint64_t hash);  // the first key an entry of this hash can have
Bytes DentryEnd();                // just after all entries
struct DentryParts {
  uint64_t hash = 0;
  ByteView name;  // into the key
};
std::optional<DentryParts> ParseDentry(ByteView ck);

Bytes Inode(Ino ino);
Bytes InodePrefix();
std::optional<Ino> ParseInode(ByteView ck);
// Where the record of an inode lies: `self` of a directory, else i/<ino>, under DirectoryPk(home).
Bytes Record(InodeRef ref);
client::ItemKey RecordItem(InodeRef ref);

// Of the keys of what belongs to one inode (i/, c/, l/, x/, p/, k/): which. Nothing if it is too
// short.
std::optional<Ino> ParseOwner(ByteView ck);

Bytes Inline(Ino ino);
Bytes Lock(Ino ino);
Bytes Ancestor(Ino ino, uint64_t revision);
Bytes AncestorPrefix(Ino ino);

Bytes Link(Ino ino, uint64_t link_id);
Bytes LinkPrefix(Ino ino);

Bytes Xattr(Ino ino, ByteView name);
Bytes XattrPrefix(Ino ino);
std::optional<ByteView> ParseXattrName(ByteView ck);

Bytes Block(Ino ino, uint64_t overlay, uint64_t block);
Bytes BlockPrefix(Ino ino, uint64_t overlay);
Bytes BlockPrefix(Ino ino);  // of every overlay of the inode
// The block number of a key made by Block().
std::optional<uint64_t> ParseBlock(ByteView ck);

Bytes Intent(const client::OpId& op);

// Where the scheduled sweep of references has come to: a pb::Sweep, under a pk of its own.
client::ItemKey SweepItem();
// A pb::JobLease, under the same pk.
client::ItemKey JobLeaseItem();

// The first key after every key that begins with `prefix`: the `end` of a scan of them.
Bytes PrefixEnd(ByteView prefix);

// ---- the work index ---------------------------------------------------------

// Kinds of background work; the id of each is WorkId(ref), perhaps with more behind it.
enum class WorkKind : uint8_t {
  kOrphan = 1,  // an inode without links: reclaim it
  kDrop = 2,    // chunks that a publish displaced: drop those that no version names
  kFold = 3,    // an overlay to be folded into chunks
  // The store's kMergedWork comes with a pk as its id: items that a merge has left in conflict.
  kSettle = 4,     // items of a directory to be looked at again after a merge (pb::SettleWork)
  kUnite = 5,      // id is UniteId: the entries of one directory are to move into another
  kGrave = 6,      // what was kept of a removed directory may go
  kAncestors = 7,  // those that were kept of a file may go
  kMoved = 8,      // a directory was moved, which may form a cycle with a concurrent move
  kCompare = 9,    // a conflict copy may yet become equal to its winner (value: its WorkId)
  kRecount = 10,   // the usage of a quota is to be counted again (pb::Quota, or empty)
};
Bytes WorkId(InodeRef ref);
std::optional<InodeRef> ParseWorkId(ByteView id);  // longer ids are cut
client::WorkKey Work(WorkKind kind, InodeRef ref, int64_t due_millis);
// The id of a kUnite line: `from` is to be emptied into `to`.
Bytes UniteId(Ino from, Ino to);
std::optional<std::pair<Ino, Ino>> ParseUniteId(ByteView id);

// ---- conflicts ----------------------------------------------------------------

// Where what people are told of conflicts (pb::ConflictNote) lies: under a partition key of its
// own, for clients that are limited to a realm under that of its topmost directory.
Bytes ConflictsPk(const client::Realm& realm);
Bytes ConflictNote(client::HybridTime time, uint64_t hash);
Bytes ConflictNotePrefix();
// Where the tree is derived: a pb::ConflictNote of a log and the versions that have lines for it.
client::ItemKey LinesToJoin(Ino log);

}  // namespace kvfs::fs::keys
