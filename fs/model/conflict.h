// What becomes of versions of which neither has seen the other: the rules of
// doc/guides/conflicts.md as pure functions of the siblings. The same siblings give the same
// answer on every machine, in whatever order they are brought, so readers and those
// who write the answer down agree without talking.
//
// The winner is the version with the greatest RankOf, or in what 0.2 has stored the greatest (hybrid
// time of its commit, dot); never the one with the latest mtime.
#pragma once

#include <compare>
#include <optional>
#include <vector>

#include "fs/model/records.pb.h"
#include "fs/model/types.h"
#include "kvcore/base/bytes.h"
#include "kvcore/api/types.h"

namespace kvfs::fs {

// Which commit left a version.
struct VersionStamp {
  client::HybridTime time = 0;
  client::Dot dot;

  auto operator<=>(const VersionStamp&) const = default;
};

struct RecordVersion {
  VersionStamp stamp;
  pb::Inode record;
};

// A sibling of c/<ino>: inline bytes, or the mark of content in chunks.
struct ContentVersion {
  VersionStamp stamp;
  Bytes value;
};

// Where other mounts may write while parted from this one, every publish of content puts c/<ino>:
// this mark of it, which of inline content is empty, and then its inline bytes. So the siblings of
// c/<ino> say which sides have written content, and the records alone, which every chmod writes,
// need not.
Bytes ContentMark(const pb::Inode& record);
// Returns a digest that is equal only for equal bytes. It is the same for all ways of storing them
// but those with a patch or an overlay.
Bytes ContentDigest(const pb::Inode& record, ByteView inline_bytes);
// Whether a git index, which has a digest in its edition, stages nothing that `other` lacks.
bool IsRefreshedIndex(const pb::Inode& version, const pb::Inode& other);
// The inline bytes of the record's content, out of its c/<ino>. Nothing: those are of another.
std::optional<Bytes> InlineBytesOf(const pb::Inode& record, const client::Item& item);

// Returns the record that belongs to the content, or null if none does.
const RecordVersion* RecordOfContent(const ContentVersion& content,
                                     const std::vector<RecordVersion>& records);
// Whether the version's side has at most read the file since another one deleted it.
bool WasOnlyRead(const RecordVersion& version, const std::vector<RecordVersion>& records);

// A version of the content that did not win, to become a file of its own.
struct LostContent {
  VersionStamp stamp;
  pb::Inode record;  // of which content, size and mtime count
  Bytes inline_content;
};

struct MergedInode {
  pb::Inode record;  // links, nlink and xattr bits are of the winner: the caller counts them anew
  VersionStamp content_stamp;
  pb::Inode content_record;  // the version whose content has won
  std::optional<Bytes> inline_content;  // what c/<ino> is to hold
  std::vector<LostContent> lost;        // the latest first
  bool is_deleted = false;              // on all sides: nlink 0
  bool was_deleted = false;             // on one side
  bool may_lose_references = false;     // another side has dropped some, perhaps of this content
  bool owner_conflict = false;          // permissions were set on several sides
};

// When the content last changed: the hybrid time of the write, or that of its pb::Edition.
client::HybridTime ContentTime(const pb::Inode& record);
// An empty file ranks below all others, and those by their ContentTime.
struct SaveRank {
  bool has_bytes = false;           // An empty save never displaces content.
  client::HybridTime saved_at = 0;  // The latest save wins.

  auto operator<=>(const SaveRank&) const = default;
};
SaveRank RankOf(const pb::Inode& record);
// Whether two versions of a database are accompanied by the same WAL or journal, or by none.
bool HaveSameCompanions(const pb::Inode& a, const pb::Inode& b);
// Gives `to` the content of `from`, with its size and history.
void CopyContent(const pb::Inode& from, pb::Inode* to);

// REQUIRES: at least one record; all say the same inode and type.
MergedInode MergeInode(std::vector<RecordVersion> records, std::vector<ContentVersion> contents);

struct DentryVersion {
  VersionStamp stamp;
  pb::Dentry dentry;
};
struct MergedDentry {
  DentryVersion winner;
  std::vector<DentryVersion> losers;  // one for each other inode, in order of their numbers
};
// A directory keeps the name against files, the smaller inode against other directories; among
// files the later version. REQUIRES: at least one.
MergedDentry MergeDentry(std::vector<DentryVersion> versions);

// 20260131T235959Z.
std::string UtcText(client::HybridTime time);

// `name.conflict-<node>-<time>-<hash>.ext`, at most kMaxNameBytes.
Bytes ConflictName(ByteView name, const VersionStamp& stamp);
// The same with a given hash, and at most `max_bytes`. A `machine` takes the place of <node>.
Bytes ConflictName(ByteView name, const VersionStamp& stamp, uint32_t hash, size_t max_bytes,
                   ByteView machine = {});
// Returns the `.conflict-<node>-<time>-<hash>` with which `text` begins, if any.
std::optional<ByteView> LeadingConflictMark(ByteView text);
// Removes the first of those from `begin` on. Returns nullopt if there is none.
std::optional<Bytes> WithoutConflictMark(ByteView text, size_t begin = 0);
inline bool IsConflictName(ByteView name) { return name.find(".conflict-") != ByteView::npos; }

// The number of a conflict copy: of kCopyInoBit and up, which AllocateInode never reaches.
inline constexpr Ino kCopyInoBit = Ino{1} << 52;
Ino CopyIno(Ino ino, const client::Dot& dot);

// A link id for a second link that came with the id of the first.
uint64_t DerivedLinkId(Ino ino, Ino parent, ByteView name);

}  // namespace kvfs::fs
