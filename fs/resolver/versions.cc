#include "fs/resolver/versions.h"

#include <algorithm>
#include "fs/model/appended_lines.h"
#include "fs/model/lineage.h"
#include "fs/model/posix.h"
#include "kvcore/base/coding.h"

namespace kvfs::fs::resolver {
namespace {

std::optional<Revision> CommonToAll(const std::vector<pb::Inode>& contents) {
  const pb::Inode winner = AncestryOf(contents.front());
  std::optional<Revision> common = RevisionOf(winner);
  for (size_t i = 1; i < contents.size(); ++i) {
    const pb::Inode lost = AncestryOf(contents[i]);
    if (lost.ino() != winner.ino()) {
      return std::nullopt;
    }
    common = std::min(common, CommonRevision(winner, lost));  // nullopt is the least
  }
  return common;
}

// Whether a revision is among those that a version has come from.
bool DescendsFrom(const pb::Inode& version, Revision revision) {
  pb::Inode earlier;
  earlier.add_lineage(revision);
  return Precedes(earlier, AncestryOf(version));
}

// Returns the latest kept revision up to `common`. It lies in the birth directory of the version
// whose side saved it.
Planned<ItemPointer> FindKept(const Snapshot& snapshot, const std::vector<pb::Inode>& versions,
                              Revision common) {
  constexpr uint32_t kMaxKept = 1000;
  const Ino origin = AncestryOf(versions.front()).ino();
  for (const pb::Inode& version : versions) {
    KVFS_ASSIGN_OR_RETURN(const ItemPointer exact,
                          snapshot.Get(version.home(), keys::Ancestor(origin, common)));
    if (exact != nullptr) {
      return exact;
    }
  }
  const Bytes prefix = keys::AncestorPrefix(origin);
  KVFS_ASSIGN_OR_RETURN(const Items* kept,
                        snapshot.Scan({versions.front().home(), prefix, kMaxKept}));
  ItemPointer nearest = nullptr;
  for (const client::Item& item : *kept) {
    ByteView rest = ByteView(item.ck).substr(prefix.size());
    Revision revision = 0;
    if (GetBigEndian64(&rest, &revision) && revision < common &&
        std::ranges::all_of(
            versions,
            [revision](const pb::Inode& version) { return DescendsFrom(version, revision); })) {
      nearest = &item;
    }
  }
  return nearest;
}

// The end of a version: the bytes that another lacks, and some of those before them.
struct Ending {
  Bytes text;
  size_t shared = 0;
};

Planned<std::optional<Ending>> ReadEnding(const Snapshot& snapshot, const FileBytes& file,
                                          const FileBytes& other) {
  constexpr uint64_t kMaxJoinedBytes = 8U << 20;
  constexpr uint64_t kContextBytes = 64U << 10;
  const uint64_t size = file.record.size();
  const uint64_t own = appended_lines::MissingBytes(other.record.appends(), file.record.appends());
  if (own > std::min(size, kMaxJoinedBytes)) {
    return std::optional<Ending>();
  }
  const uint64_t shared = std::min(size - own, kContextBytes);
  KVFS_ASSIGN_OR_RETURN(std::optional<Bytes> text, snapshot.Read(file, size - own - shared, size));
  if (!text.has_value() || text->size() != own + shared ||
      !appended_lines::AreLines(ByteView(*text).substr(shared))) {
    return std::optional<Ending>();
  }
  return std::optional(Ending{std::move(*text), shared});
}

// Checks the counts against the text. They mislead if one writer has appended on both sides.
bool HasLastSharedLine(ByteView text, const Ending& other) {
  const ByteView shared = ByteView(other.text).substr(0, other.shared);
  if (!shared.ends_with('\n')) {
    return shared.empty();
  }
  const ByteView line = shared.substr(shared.substr(0, shared.size() - 1).rfind('\n') + 1);
  constexpr size_t kMaxComparedBytes = 256;
  return text.find(line.substr(line.size() - std::min(line.size(), kMaxComparedBytes))) !=
         ByteView::npos;
}

bool AreComparable(const FileBytes& a, const FileBytes& b) {
  return S_ISREG(a.record.mode()) && S_ISREG(b.record.mode()) && !a.record.has_family();
}

}  // namespace

Planned<bool> HaveSameBytes(const Snapshot& snapshot, const FileBytes& a, const FileBytes& b) {
  if (a.record.size() != b.record.size()) {
    return false;
  }
  if (ContentMark(a.record) == ContentMark(b.record) && a.inline_bytes == b.inline_bytes &&
      a.record.content().overlay() == 0) {
    return true;
  }
  if (!HasChunks(a.record) && !HasChunks(b.record)) {
    return false;
  }
  KVFS_ASSIGN_OR_RETURN(const ContentAnswer* compared, snapshot.Ask({.first = a, .second = b}));
  return compared->holds;
}

Planned<bool> AreEqual(const Snapshot& snapshot, const FileBytes& a, const FileBytes& b) {
  return HaveSameCompanions(a.record, b.record) ? HaveSameBytes(snapshot, a, b) : false;
}

Planned<bool> AddsNothing(const Snapshot& snapshot, const FileBytes& version,
                          const FileBytes& other) {
  const pb::Inode& own = version.record;
  const pb::Inode& rival = other.record;
  if (!S_ISREG(own.mode()) || !S_ISREG(rival.mode()) || rival.size() == 0) {
    return false;
  }
  if (own.size() == 0) {
    return true;
  }
  // The resolver has rewritten this version, while its writer went on from it.
  if (own.ino() == rival.ino() && own.content_conflicts() > rival.content_conflicts() &&
      Precedes(own, rival)) {
    return true;
  }
  if (!own.edition().digest().empty()) {
    return IsRefreshedIndex(own, rival);
  }
  KVFS_ASSIGN_OR_RETURN(const auto ancestor, FindAncestor(snapshot, {own, rival}));
  return ancestor.has_value() && ancestor->is_latest ? AreEqual(snapshot, version, ancestor->bytes)
                                                     : false;
}

Planned<bool> JoinLines(const Snapshot& snapshot, const FileBytes& other, FileBytes* file) {
  const auto counts = appended_lines::Join(file->record.appends(), other.record.appends());
  if (!appended_lines::HaveSameBase(file->record, other.record) || !counts.has_value()) {
    return false;
  }
  KVFS_ASSIGN_OR_RETURN(const auto own, ReadEnding(snapshot, *file, other));
  KVFS_ASSIGN_OR_RETURN(const auto added, ReadEnding(snapshot, other, *file));
  if (!own.has_value() || !added.has_value() || !own->text.ends_with('\n') ||
      !HasLastSharedLine(own->text, *added)) {
    return false;
  }
  const FileBytes tail{{}, added->text.substr(added->shared)};
  if (!tail.inline_bytes.empty()) {
    KVFS_ASSIGN_OR_RETURN(
        const ContentAnswer* longer,
        snapshot.Ask({.kind = ContentQuery::Kind::kAppend, .first = *file, .second = tail}));
    KVFS_RETURN_IF_ERROR(Fail(longer->error));
    if (!longer->holds) {
      return false;
    }
    CopyContent(longer->file.record, &file->record);
    file->inline_bytes = longer->file.inline_bytes;
  }
  *file->record.mutable_appends() = *counts;
  JoinLineages(other.record, &file->record);
  JoinTime(file->record.mutable_mtime(), other.record.mtime());
  return true;
}

Planned<bool> MayBecomeEqual(const Snapshot& snapshot, const FileBytes& a, const FileBytes& b) {
  if (!AreComparable(a, b)) {
    return false;
  }
  const uint64_t size = std::min({a.record.size(), b.record.size(), uint64_t{kMaxInlineBytes}});
  KVFS_ASSIGN_OR_RETURN(const auto one, snapshot.Read(a, 0, size));
  KVFS_ASSIGN_OR_RETURN(const auto other, snapshot.Read(b, 0, size));
  return !one.has_value() || !other.has_value() || one == other;
}

Planned<bool> NeedsCompareJob(const Snapshot& snapshot, const FileBytes& a, const FileBytes& b) {
  const bool reads_remotely =
      snapshot.context().is_replicated && (HasChunks(a.record) || HasChunks(b.record));
  return reads_remotely ? AreComparable(a, b) : MayBecomeEqual(snapshot, a, b);
}

// A damaged ancestor is left out, so that it does not hold up the versions that people wrote.
Planned<std::optional<Ancestor>> FindAncestor(const Snapshot& snapshot,
                                              const std::vector<pb::Inode>& versions) {
  const std::optional<Revision> common = CommonToAll(versions);
  if (!common.has_value()) {
    return std::optional<Ancestor>();
  }
  KVFS_ASSIGN_OR_RETURN(const ItemPointer item, FindKept(snapshot, versions, *common));
  pb::Ancestor kept;
  if (item == nullptr || !kept.ParseFromString(item->value())) {
    return std::optional<Ancestor>();
  }
  Ancestor ancestor{{{}, kept.inline_content()},
                    item->ck == keys::Ancestor(AncestryOf(versions.front()).ino(), *common)};
  pb::Inode& record = ancestor.bytes.record;
  record.set_mode(S_IFREG);
  record.set_size(kept.size());
  record.set_allocated_bytes(kept.allocated_bytes());
  *record.mutable_content() = kept.content();
  *record.mutable_mtime() = kept.mtime();
  return std::optional(std::move(ancestor));
}

}  // namespace kvfs::fs::resolver
