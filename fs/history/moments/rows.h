// Rows: what a node has saved of its items and chunk references (doc/formats/journal.md).
//
// The rows of one item, or of one file's references to one chunk, have the same *subject*. A row
// holds for the moments up to its tag that come after the subject's previous row. The moments after
// the last row see the present item.
//
// Borrows the host. Thread-safe.
#pragma once

#include <functional>
#include <optional>
#include <vector>

#include "fs/history/moments/moments.pb.h"
#include "fs/model/inode_store.h"
#include "fs/model/keys.h"
#include "kvcore/base/step.h"
#include "kvcore/model/tree_history.h"

namespace kvfs::fs::moments {

using Host = replication::TreeHistory::Host;
using Writes = std::vector<replication::StoreWrite>;

// The tag at which the present is read.
inline constexpr int64_t kPresent = INT64_MAX;

enum class Table : char {
  kChunk = 'c',
  kItem = 'i',
  kMoment = 'm',
  kPurge = 'p',    // that has yet to be carried out
  kRelease = 'r',  // a chunk that has lost a row
  kState = 's',
};
Bytes PrefixOf(Table table);
Bytes NumberKey(Table table, uint64_t number);
Bytes ChunkKey(Table table, const client::ChunkId& id);
// REQUIRES: `key` begins with ChunkKey().
client::ChunkId ChunkOfKey(ByteView key);

Bytes ItemSubject(Ino home, ByteView ck);
inline Bytes RecordSubject(InodeRef ref) { return ItemSubject(ref.home, keys::Record(ref)); }
Bytes ChunkSubject(const client::ChunkId& id, Ino ino);
Bytes RowKey(Bytes subject, int64_t tag);

struct Subject {
  Ino home = 0;   // 0 for a chunk
  ByteView ck{};  // into the key
  Ino owner = 0;  // 0 for an entry, which leads to another inode in each row

  bool is_chunk() const { return home == 0; }
  keys::Tag tag() const { return static_cast<keys::Tag>(ck.front()); }
  bool is_entry() const { return !is_chunk() && tag() == keys::Tag::kDentry; }
  bool is_record() const {
    return !is_chunk() && (tag() == keys::Tag::kInode || tag() == keys::Tag::kSelf);
  }
};
// Returns nullopt for an item that is no part of a tree, such as a lock.
std::optional<Subject> SubjectOfItem(ByteView pk, ByteView ck);
// REQUIRES: it is the subject of a Row.
Subject ParseSubject(ByteView subject);

// Where a change has come from, as in pb::SavedItem.
struct Origin {
  int64_t wall_until = 0;  // 0 if it is not known
  uint64_t author = 0;
  int64_t resumed_at = 0;
  Step step{};
};

struct Row {
  int64_t tag = 0;
  uint64_t bytes = 0;  // that it takes
  // Absent if the subject did not exist. Content and extended attributes are not loaded.
  std::optional<pb::SavedItem> saved{};
  // These two are also known for an entry that did not exist.
  Origin first{};
  std::vector<Origin> later{};
};
// Whether a listing shows the row. A deletion is the row of an entry, and not of the record too.
bool IsVersion(const Subject& subject, const pb::SavedItem& saved);
// Whether the inode is in the tree, and outside its snapshots. History keeps no others.
bool IsShown(const pb::Inode& record);
// Whether both records are of the same write.
bool HaveSameContent(const pb::Inode& a, const pb::Inode& b);

class Rows {
 public:
  explicit Rows(const Host* host) : host_(host) {}

  replication::LocalStore* store() const { return host_->store; }

  Result<std::optional<Bytes>> Present(ByteView pk, ByteView ck) const;
  // Returns nullopt unless IsShown() holds.
  Result<std::optional<pb::Inode>> ShownRecord(InodeRef ref, int64_t tag) const;
  Result<std::optional<Bytes>> At(Ino home, ByteView ck, int64_t tag) const;
  // Adds the items with a ck in [begin, end) to the reply, as far as they fit.
  Status ScanAt(Ino home, const Bytes& begin, const Bytes& end, uint32_t limit, int64_t tag,
                pb::MomentReply* reply) const;

  // Returns the names of a file that has no sole link.
  Result<std::vector<pb::Link>> PresentLinks(InodeRef file) const;

  // The oldest comes first.
  Result<std::vector<Row>> Of(const Bytes& subject) const;
  // Visits the subjects with keys in [begin, end) until `visit` returns false. Returns the key at
  // which to go on, which is `end` after the last.
  using Visitor = std::function<Result<bool>(ByteView subject, const std::vector<Row>& rows)>;
  Result<Bytes> Visit(const Bytes& begin, const Bytes& end, const Visitor& visit) const;
  // The same for all items.
  Status VisitItems(const Visitor& visit) const;

 private:
  const Host* const host_;
};

}  // namespace kvfs::fs::moments
