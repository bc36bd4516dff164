// Withheld bytes: a new machine stores the facts of a deleted file without its inline bytes, and
// fetches those if the file comes back (doc/design/local-first.md). A digest stands in for them, so
// the rules decide the same with and without them.
#pragma once

#include <map>
#include <set>

#include "fs/tree/deriver.h"

namespace kvfs::fs::derive {

// Whether the content is that of a deleted file. A pinned one lives on as a conflict copy.
bool IsDeletedContent(const InodeFacts& file, const pb::Fact& content);
// Whether the file may show a content whose bytes are withheld.
bool LacksBytes(const InodeFacts& file);

// Takes the bytes of deleted files, and of the kept versions that no conflict needs, out of a copy.
class WithholdingFilter final : public client::CopyFilter {
 public:
  Result<std::optional<Bytes>> FilterItem(ByteView pk, ByteView ck, Bytes value) override;
  Result<Bytes> FilterRow(ByteView key, Bytes value) override;

 private:
  Status NoteRecord(ByteView value);

  // A directory's records precede its other items, so these three concern one directory.
  Bytes pk_;
  std::map<Ino, Bytes> deleted_;  // of each record, the fields that a digest needs
  std::set<Ino> in_conflict_;     // as their kept versions name them

  std::map<Ino, Bytes> digests_;  // of the items that were left out, until their rows come
};

// Withholds the bytes of those contents in a record that the tree, which already holds that record,
// does not have. Returns whether there were any.
bool WithholdAbsent(pb::FactChanges* changes, Workspace* workspace);

// As in client::TreeRules.
std::optional<client::HybridTime> DeletionTime(InodeRef ref, Workspace* workspace);
// Withholds the bytes of a deleted file that this machine has already.
void WithholdDeleted(Node* file, Deriver* deriver);
// Returns the prefixes of the items with its earlier versions.
std::vector<client::ItemKey> KeptVersionsOf(const InodeFacts& file);

// Returns the contents of a file that have inline bytes here.
pb::PartRow ContentsWithBytes(const InodeFacts& file);
// Gives the file those bytes of `supplied` that it lacks.
void RestoreBytes(const pb::PartRow& supplied, Node* file, Deriver* deriver);

}  // namespace kvfs::fs::derive
