#include "fs/model/lineage.h"

#include <algorithm>
#include <vector>

#include "kvcore/base/coding.h"

namespace kvfs::fs {
namespace {

constexpr int kWriterBits = 32;

uint32_t WriterOf(Revision revision) { return static_cast<uint32_t>(revision); }

void Advance(uint32_t writer, google::protobuf::RepeatedField<uint64_t>& lineage) {
  const uint64_t count = (lineage.empty() ? 0 : *lineage.rbegin() >> kWriterBits) + 1;
  const auto own = std::ranges::find(lineage, writer, WriterOf);
  if (own != lineage.end()) {
    lineage.erase(own);
  } else if (lineage.size() >= kMaxLineage) {
    lineage.erase(lineage.begin());
  }
  lineage.Add(count << kWriterBits | writer);
}

}  // namespace

Revision RevisionOf(const pb::Inode& record) {
  return record.lineage().empty() ? 0 : *record.lineage().rbegin();
}

void AddRevision(uint32_t writer, pb::Inode* record) {
  Advance(writer, *record->mutable_lineage());
  if (record->has_ancestry()) {
    Advance(writer, *record->mutable_ancestry()->mutable_lineage());
  }
}

pb::Inode AncestryOf(const pb::Inode& record) {
  pb::Inode whole;
  whole.set_ino(record.has_ancestry() ? record.ancestry().origin() : record.ino());
  *whole.mutable_lineage() = record.has_ancestry() ? record.ancestry().lineage() : record.lineage();
  return whole;
}

void Succeed(uint32_t writer, const pb::Inode& predecessor, pb::Inode* record) {
  const pb::Inode before = AncestryOf(predecessor);
  pb::Ancestry* const ancestry = record->mutable_ancestry();
  ancestry->set_origin(before.ino());
  *ancestry->mutable_lineage() = before.lineage();
  Advance(writer, *ancestry->mutable_lineage());
  *record->mutable_earlier() = predecessor.earlier();
  RememberEarlier(predecessor, record);
}

void RememberEarlier(const pb::Inode& before, pb::Inode* record) {
  constexpr int kMaxEarlier = 8;
  if (before.digest().size() < sizeof(uint64_t) || before.size() == 0) {
    return;
  }
  if (record->earlier_size() >= kMaxEarlier) {
    record->mutable_earlier()->DeleteSubrange(0, 1);
  }
  pb::Earlier* const earlier = record->add_earlier();
  earlier->set_revision(RevisionOf(AncestryOf(before)));
  earlier->set_digest(DecodeFixed64(before.digest().data()));
}

bool IsSavedUnchanged(const pb::Inode& version, const pb::Inode& other) {
  const pb::Inode own = AncestryOf(version);
  const pb::Inode rival = AncestryOf(other);
  const std::optional<Revision> common = CommonRevision(own, rival);
  if (own.ino() != rival.ino() || !common || version.digest().size() < sizeof(uint64_t)) {
    return false;
  }
  const auto is_same = [&](const pb::Earlier& earlier) {
    return earlier.revision() == *common &&
           earlier.digest() == DecodeFixed64(version.digest().data());
  };
  return std::ranges::any_of(version.earlier(), is_same) ||
         std::ranges::any_of(other.earlier(), is_same);
}

void StandInFor(const pb::Inode& predecessor, pb::Inode* record) {
  const pb::Inode before = AncestryOf(predecessor);
  record->mutable_ancestry()->set_origin(before.ino());
  *record->mutable_ancestry()->mutable_lineage() = before.lineage();
}

void JoinLineages(const pb::Inode& other, pb::Inode* record) {
  constexpr uint32_t kResolver = 0;
  std::vector<Revision> all(other.lineage().begin(), other.lineage().end());
  all.insert(all.end(), record->lineage().begin(), record->lineage().end());
  std::ranges::sort(all, std::greater());
  std::vector<Revision> latest;
  for (const Revision revision : all) {
    if (latest.size() < kMaxLineage &&
        std::ranges::count(latest, WriterOf(revision), WriterOf) == 0) {
      latest.push_back(revision);
    }
  }
  record->mutable_lineage()->Assign(latest.rbegin(), latest.rend());
  AddRevision(kResolver, record);
}

void CopyHistory(const pb::Inode& from, pb::Inode* to) {
  to->set_allocated_edition(from.has_edition() ? new pb::Edition(from.edition()) : nullptr);
  to->set_allocated_family(from.has_family() ? new pb::Family(from.family()) : nullptr);
  to->set_allocated_appends(from.has_appends() ? new pb::Appends(from.appends()) : nullptr);
  *to->mutable_lineage() = from.lineage();
  to->set_writer(from.writer());
  to->set_names_writer(from.names_writer());
  to->set_digest(from.digest());
  *to->mutable_earlier() = from.earlier();
  to->set_is_shared_memory(from.is_shared_memory());
  if (from.has_ancestry()) {
    *to->mutable_ancestry() = from.ancestry();
  } else {
    to->clear_ancestry();
  }
}

bool Precedes(const pb::Inode& earlier, const pb::Inode& later) {
  const Revision revision = RevisionOf(earlier);
  const auto of_later = std::ranges::find(later.lineage(), WriterOf(revision), WriterOf);
  return revision < RevisionOf(later) &&
         (revision == 0 || (of_later != later.lineage().end() && revision <= *of_later));
}

bool Covers(const pb::Inode& later, const pb::Inode& version) {
  // Compacting an overlay adds revisions, but changes neither the bytes nor the mtime.
  const bool is_only_compacted =
      later.content().overlay() != 0 && version.mtime().set_at() == later.mtime().set_at();
  return (RevisionOf(version) == RevisionOf(later) || Precedes(version, later) ||
          is_only_compacted) &&
         version.owner_set_at() <= later.owner_set_at() &&
         version.mtime().set_at() <= later.mtime().set_at();
}

std::optional<Revision> CommonRevision(const pb::Inode& a, const pb::Inode& b) {
  Revision common = 0;
  for (const Revision of_a : a.lineage()) {
    const auto of_b = std::ranges::find(b.lineage(), WriterOf(of_a), WriterOf);
    if (of_b != b.lineage().end()) {
      common = std::max(common, std::min(of_a, *of_b));
    }
  }
  if (common == RevisionOf(a) || common == RevisionOf(b)) {
    return std::nullopt;
  }
  return common;
}

}  // namespace kvfs::fs
