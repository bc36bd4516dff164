#include "fs/history/moments/sweep.h"

#include <algorithm>
#include <array>
#include <cassert>

#include "kvcore/model/pk_items.h"

namespace kvfs::fs::moments {
namespace {

// The first pass finds the last versions, because an entry and its inode can lie far apart.
constexpr std::array kSweepPasses = {Table::kItem, Table::kItem, Table::kChunk};
constexpr size_t kRowsPerStep = 2048;

}  // namespace

bool IsLastOfName(const std::vector<Row>& rows, size_t index) {
  const auto is_saved = [](const Row& row) { return row.saved.has_value(); };
  return is_saved(rows[index]) && rows[index].saved->cause() != pb::HistoryEntry::NAMED &&
         std::none_of(rows.begin() + static_cast<ptrdiff_t>(index) + 1, rows.end(), is_saved);
}

bool Sweep::IsSeen(int64_t after, int64_t until) const {
  const auto first = std::ranges::upper_bound(plan_.tags, after);
  return until >= plan_.newer || (first != plan_.tags.end() && *first <= until);
}

Status Sweep::FindLastVersion(const Subject& subject, const std::vector<Row>& rows) {
  std::optional<pb::Inode> present;
  if (subject.is_record() && (rows.size() > 1 || rows[0].saved.has_value())) {
    KVFS_ASSIGN_OR_RETURN(present, rows_->ShownRecord({subject.owner, subject.home}, kPresent));
  }
  for (size_t i = rows.size(); i-- > 0 && IsSeen(0, rows[i].tag);) {
    Ino ino = 0;
    if (subject.is_entry() && IsLastOfName(rows, i)) {
      const Result<pb::Dentry> entry = DecodeDentry(rows[i].saved->value());
      ino = entry.ok() ? entry->ino() : 0;
    } else if (present.has_value() && rows[i].saved.has_value()) {
      const Result<pb::Inode> record = DecodeInode(rows[i].saved->value());
      ino = record.ok() && !HaveSameContent(*record, *present) ? subject.owner : 0;
    }
    if (ino != 0) {
      if (!IsSeen(rows[i].tag - 1, rows[i].tag)) {
        last_versions_.emplace(ino, rows[i].tag);
      }
      break;
    }
  }
  return Status::Ok();
}

bool Sweep::IsNeeded(const Subject& subject, const std::vector<Row>& rows, size_t index) const {
  const Row& row = rows[index];
  const int64_t after = index > 0 ? rows[index - 1].tag : 0;
  if (subject.is_chunk() && row.saved.has_value() && row.saved->chunk_level() == 0 &&
      row.tag < plan_.first_content) {
    return false;
  }
  // A moment reads the first row from its tag on, so this row serves those after the previous one.
  if (IsSeen(after, row.tag)) {
    return true;
  }
  // The last version of a name or file outlasts its moment. Otherwise a file that was made and
  // deleted between two moments would be gone.
  if (subject.is_entry()) {
    return IsSeen(0, row.tag) && IsLastOfName(rows, index);
  }
  const auto [first, end] = last_versions_.equal_range(subject.owner);
  return std::any_of(first, end,
                     [&](const auto& one) { return one.second > after && one.second <= row.tag; });
}

Result<bool> Sweep::IsRedundant(ByteView key, const Row& last, const Row& erased) const {
  const Subject subject = ParseSubject(key);
  if (last.saved.has_value() || last.tag == erased.tag) {
    return false;
  }
  if (!subject.is_chunk()) {
    KVFS_ASSIGN_OR_RETURN(const auto present, rows_->At(subject.home, subject.ck, kPresent));
    if (present.has_value()) {
      return false;
    }
  }
  // A commit may have erased it just now, and its row must not reach further back.
  KVFS_ASSIGN_OR_RETURN(const std::vector<Row> rows, rows_->Of(Bytes(key)));
  return !rows.empty() && rows.back().tag == erased.tag;
}

void Sweep::Count(ByteView key, const Row& row) {
  const auto next = std::ranges::upper_bound(plan_.tags, row.tag);
  if (next == plan_.tags.begin()) {
    return;
  }
  pb::MomentUsage& usage = usage_[*std::prev(next)];
  usage.set_bytes(usage.bytes() + row.bytes);
  const Subject subject = ParseSubject(key);
  if (!row.saved.has_value()) {
    return;
  }
  usage.set_versions(usage.versions() + (IsVersion(subject, *row.saved) ? 1 : 0));
  if (subject.is_chunk() && std::exchange(counted_chunk_, ChunkOfKey(key)) != ChunkOfKey(key)) {
    const uint64_t bytes = row.saved->chunk_bytes();
    usage.set_bytes(usage.bytes() + bytes);
    usage.set_content_bytes(usage.content_bytes() + (row.saved->chunk_level() == 0 ? bytes : 0));
  }
}

Status Sweep::SweepSubject(ByteView key, const std::vector<Row>& rows, Writes* writes) {
  const Subject subject = ParseSubject(key);
  const auto erase = [&](const Row& row) {
    writes->push_back(replication::WriteOf(RowKey(Bytes(key), row.tag), std::nullopt));
    // Other rows may hold the same chunk, so MomentLog::Release() decides whether it goes.
    if (subject.is_chunk() && row.saved.has_value()) {
      writes->push_back(replication::WriteOf(ChunkKey(Table::kRelease, ChunkOfKey(key)), Bytes()));
    }
  };
  std::vector<const Row*> left;
  for (size_t i = 0; i < rows.size(); ++i) {
    if (!IsNeeded(subject, rows, i)) {
      erase(rows[i]);
      continue;
    }
    // Of two absences in a row, the later says all. A commit may erase one of the newest.
    if (!left.empty() && !left.back()->saved.has_value() && !rows[i].saved.has_value() &&
        i + 1 < rows.size()) {
      erase(*left.back());
      left.pop_back();
    }
    left.push_back(&rows[i]);
  }
  if (!left.empty()) {
    KVFS_ASSIGN_OR_RETURN(const bool is_redundant, IsRedundant(key, *left.back(), rows.back()));
    if (is_redundant) {
      erase(*left.back());
      left.pop_back();
    }
  }
  // The newest row of a chunk counts it, since its space returns with that one.
  std::for_each(left.rbegin(), left.rend(), [&](const Row* row) { Count(key, *row); });
  return Status::Ok();
}

Result<bool> Sweep::Step() {
  assert(pass_ < kSweepPasses.size() && "no step follows the last");
  const Bytes table = PrefixOf(kSweepPasses[pass_]);
  const Bytes end = keys::PrefixEnd(table);
  Writes writes;
  size_t visited = 0;
  const auto visit = [&](ByteView key, const std::vector<Row>& rows) -> Result<bool> {
    if (pass_ == 0) {
      KVFS_RETURN_IF_ERROR(FindLastVersion(ParseSubject(key), rows));
    } else {
      KVFS_RETURN_IF_ERROR(SweepSubject(key, rows, &writes));
    }
    visited += rows.size();
    return visited < kRowsPerStep;
  };
  KVFS_ASSIGN_OR_RETURN(next_, rows_->Visit(std::max(next_, table), end, visit));
  if (!writes.empty()) {
    KVFS_RETURN_IF_ERROR(rows_->store()->Apply(std::move(writes), {}).status());
  }
  if (next_ == end) {
    next_.clear();
    ++pass_;
  }
  return pass_ < kSweepPasses.size();
}

}  // namespace kvfs::fs::moments
