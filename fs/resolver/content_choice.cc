#include "fs/resolver/content_choice.h"

#include "fs/resolver/versions.h"

namespace kvfs::fs::resolver {
namespace {

struct Choice {
  VersionStamp stamp;
  FileBytes bytes;
};

enum class Absorbed : uint8_t { kNo, kDropped, kJoined };

// Makes `kept` stand for `other` too, if a rule allows it.
Planned<Absorbed> Absorb(const Snapshot& snapshot, Choice other, Choice* kept) {
  KVFS_ASSIGN_OR_RETURN(const bool is_equal, AreEqual(snapshot, other.bytes, kept->bytes));
  if (is_equal) {
    return Absorbed::kDropped;
  }
  // The earlier version comes first, as in a log with one writer.
  KVFS_ASSIGN_OR_RETURN(const bool is_prepended, JoinLines(snapshot, kept->bytes, &other.bytes));
  if (is_prepended) {
    kept->bytes = std::move(other.bytes);
    return Absorbed::kJoined;
  }
  KVFS_ASSIGN_OR_RETURN(const bool is_appended, JoinLines(snapshot, other.bytes, &kept->bytes));
  if (is_appended) {
    return Absorbed::kJoined;
  }
  KVFS_ASSIGN_OR_RETURN(const bool is_needless, AddsNothing(snapshot, other.bytes, kept->bytes));
  KVFS_ASSIGN_OR_RETURN(const bool yields,
                        is_needless ? false : AddsNothing(snapshot, kept->bytes, other.bytes));
  if (yields) {
    *kept = std::move(other);
  }
  return is_needless || yields ? Absorbed::kDropped : Absorbed::kNo;
}

}  // namespace

Planned<std::vector<pb::Inode>> ReduceContents(const Snapshot& snapshot, MergedInode* merged) {
  std::vector<pb::Inode> discarded;
  if (merged->lost.empty()) {
    return discarded;
  }
  pb::Inode& record = merged->record;
  const Bytes inline_bytes =
      merged->inline_content.value_or(ContentMark(record)).substr(ContentMark(record).size());
  std::vector<Choice> kept{{merged->content_stamp, {merged->content_record, inline_bytes}}};
  bool are_all_joined = true;
  for (const LostContent& lost : std::exchange(merged->lost, {})) {
    const Choice other{lost.stamp, {lost.record, lost.inline_content}};
    Absorbed absorbed = Absorbed::kNo;
    for (size_t i = 0; i < kept.size() && absorbed == Absorbed::kNo; ++i) {
      const pb::Inode before = kept[i].bytes.record;
      KVFS_ASSIGN_OR_RETURN(absorbed, Absorb(snapshot, other, &kept[i]));
      if (absorbed != Absorbed::kNo) {
        discarded.insert(discarded.end(), {before, lost.record});
      }
    }
    are_all_joined = are_all_joined && absorbed == Absorbed::kJoined;
    if (absorbed == Absorbed::kNo) {
      kept.push_back(other);
    }
  }
  for (size_t i = 1; i < kept.size(); ++i) {
    merged->lost.push_back({kept[i].stamp, kept[i].bytes.record, kept[i].bytes.inline_bytes});
  }
  const FileBytes& winner = kept.front().bytes;
  if (winner.record.SerializeAsString() != merged->content_record.SerializeAsString()) {
    CopyContent(winner.record, &record);
    *record.mutable_mtime() = winner.record.mtime();
    merged->content_stamp = kept.front().stamp;
    merged->content_record = winner.record;
    merged->inline_content = ContentMark(record) + winner.inline_bytes;
    merged->may_lose_references = true;
  }
  if (are_all_joined) {  // no version has lost, so all writers go on in the file
    record.set_content_conflicts(record.content_conflicts() - 1);
  }
  return discarded;
}

}  // namespace kvfs::fs::resolver
