#include "fs/history/moments/version_walk.h"

#include <algorithm>
#include <ranges>
#include <set>

#include "fs/history/entries/items.h"
#include "fs/history/moments/changed_directories.h"
#include "kvcore/model/pk_items.h"

namespace kvfs::fs::moments {
namespace {

constexpr uint32_t kNamesPerScan = 4096;

// Returns the record of the last row that has one.
std::optional<pb::Inode> LastRecord(const std::vector<Row>& rows) {
  for (auto row = rows.rbegin(); row != rows.rend(); ++row) {
    if (Result<pb::Inode> record = DecodeInode(row->saved ? row->saved->value() : "?");
        record.ok()) {
      return std::move(*record);
    }
  }
  return std::nullopt;
}

constexpr size_t kErasuresPerBatch = 4096;

// Without its row, a moment would show the next file of that name, which did not exist yet. So the
// row says that the name was absent, unless the next one says the same.
Status PurgeEntry(const Rows& table, ByteView key, const std::vector<Row>& rows,
                  const std::set<Ino>& files, Writes* writes) {
  const auto is_purged = [&files](const Row& row) {
    const Result<pb::Dentry> named = DecodeDentry(row.saved.value_or(pb::SavedItem()).value());
    return row.saved.has_value() && named.ok() && files.contains(named->ino());
  };
  if (std::ranges::none_of(rows, is_purged)) {
    return Status::Ok();
  }
  const Subject entry = ParseSubject(key);
  KVFS_ASSIGN_OR_RETURN(const auto present, table.At(entry.home, entry.ck, kPresent));
  bool is_next_absent = !present.has_value();
  for (const Row& row : rows | std::views::reverse) {
    const bool is_absent = !row.saved.has_value() || is_purged(row);
    if (is_absent && is_next_absent) {
      writes->push_back(replication::WriteOf(RowKey(Bytes(key), row.tag), std::nullopt));
    } else if (is_absent && row.saved.has_value()) {
      pb::SavedItem absence = *row.saved;
      absence.clear_value();
      absence.set_cause(pb::HistoryEntry::NAMED);
      absence.set_was_absent(true);
      writes->push_back(
          replication::WriteOf(RowKey(Bytes(key), row.tag), absence.SerializeAsString()));
    }
    is_next_absent = is_absent;
  }
  return Status::Ok();
}

void EraseRows(ByteView subject, const std::vector<Row>& rows, int64_t until, Writes* writes) {
  for (const Row& row : rows) {
    if (row.tag <= until) {
      writes->push_back(replication::WriteOf(RowKey(Bytes(subject), row.tag), std::nullopt));
    }
  }
  if (ParseSubject(subject).is_chunk()) {
    writes->push_back(
        replication::WriteOf(ChunkKey(Table::kRelease, ChunkOfKey(subject)), Bytes()));
  }
}

}  // namespace

Result<bool> VersionWalk::Run() {
  KVFS_RETURN_IF_ERROR(VisitInode({kRootIno, kRootIno}, {}));
  return is_found_;
}

Status VersionWalk::VisitInode(InodeRef ref, const Place& place) {
  // An inode can have had several names, and each of its rows is visited only once.
  const auto seen = seen_until_.find(ref.ino);
  const int64_t after = seen != seen_until_.end() ? seen->second : 0;
  if (place.until <= after) {
    return Status::Ok();
  }
  const bool is_wanted = place.depth >= wanted_depth();
  is_found_ |= is_wanted;
  const Bytes subject = RecordSubject(ref);
  KVFS_ASSIGN_OR_RETURN(const std::vector<Row> rows, rows_->Of(subject));
  if (ref.ino == ref.home || !rows.empty()) {
    seen_until_[ref.ino] = place.until;
  }
  if (ref.ino == ref.home && place.depth <= history::kMaxDepth && (descends_ || !is_wanted)) {
    KVFS_RETURN_IF_ERROR(VisitDirectory(ref, rows, place));
  }
  return is_wanted ? visit_({place.path, place.depth, subject, rows, after, place.until})
                   : Status::Ok();
}

Status VersionWalk::VisitDirectory(InodeRef ref, const std::vector<Row>& versions,
                                   const Place& place) {
  KVFS_ASSIGN_OR_RETURN(std::optional<pb::Inode> record, rows_->ShownRecord(ref, kPresent));
  record = record.has_value() ? record : LastRecord(versions);
  if (!record.has_value() ||
      !history::MayRead({.uid = wanted_.uid(), .gid = wanted_.gid()}, *record)) {
    return Status::Ok();
  }
  if (place.depth < wanted_depth()) {
    const pb::MomentPath::Name& name = wanted_.names(static_cast<int>(place.depth));
    return VisitName(ref.ino, keys::Dentry(name.hash(), name.name()), place);
  }
  std::set<Bytes> entries;
  const Bytes table = NumberKey(Table::kItem, ref.ino);
  if (skips_unchanged_ && !with_versions_.has_value()) {
    KVFS_ASSIGN_OR_RETURN(with_versions_, InodesWithVersions(*rows_));
  }
  std::vector<std::pair<int64_t, Bytes>> deletions;  // time and ck
  const auto add = [&](ByteView subject, const std::vector<Row>& rows) {
    if (count_ && IsPlainDeletion(rows, place)) {
      deletions.emplace_back(rows.back().first.wall_until, ParseSubject(subject).ck);
    } else if (!skips_unchanged_ || rows.size() > 1 || rows.front().saved.has_value()) {
      entries.emplace(ParseSubject(subject).ck);
    }
    return true;
  };
  KVFS_RETURN_IF_ERROR(
      rows_->Visit(table + keys::DentryPrefix(), table + keys::DentryEnd(), add).status());
  for (Bytes next = keys::DentryPrefix(); !next.empty();) {
    pb::MomentReply page;
    KVFS_RETURN_IF_ERROR(
        rows_->ScanAt(ref.ino, next, keys::DentryEnd(), kNamesPerScan, kPresent, &page));
    for (const pb::MomentReply::Item& item : page.items()) {
      const Result<pb::Dentry> entry = DecodeDentry(item.value());
      if (!skips_unchanged_ || (entry.ok() && with_versions_->contains(entry->ino()))) {
        entries.insert(item.ck());
      }
    }
    next = page.more() ? page.items().rbegin()->ck() + '\0' : Bytes();
  }
  for (const Bytes& ck : entries) {
    KVFS_RETURN_IF_ERROR(VisitName(ref.ino, ck, place));
  }
  for (const auto& [wall_until, ck] : deletions) {
    if (!entries.contains(ck) && !count_(wall_until)) {
      KVFS_RETURN_IF_ERROR(VisitName(ref.ino, ck, place));
    }
  }
  return Status::Ok();
}

bool VersionWalk::IsPlainDeletion(const std::vector<Row>& rows, const Place& place) const {
  const auto has_value = [](const Row& row) { return row.saved.has_value(); };
  const Row& last = rows.back();
  if (std::ranges::count_if(rows, has_value) != 1 || !has_value(last) || last.tag > place.until ||
      last.saved->cause() != pb::HistoryEntry::DELETED) {
    return false;
  }
  const Result<pb::Dentry> entry = DecodeDentry(last.saved->value());
  return entry.ok() && entry->ino() != entry->home() && !with_versions_->contains(entry->ino());
}

// What happens to an inode after it has lost the name is the history of another path. But an editor
// renames the old version only to delete it.
Result<int64_t> VersionWalk::NamedUntil(InodeRef ref, const Row& row) const {
  KVFS_ASSIGN_OR_RETURN(const auto present, rows_->ShownRecord(ref, kPresent));
  if (present.has_value() ||
      (ref.ino == ref.home && row.saved->cause() == pb::HistoryEntry::RENAMED)) {
    return row.tag;
  }
  KVFS_ASSIGN_OR_RETURN(const auto named, rows_->ShownRecord(ref, row.tag));
  KVFS_ASSIGN_OR_RETURN(const std::vector<Row> rows, rows_->Of(RecordSubject(ref)));
  const std::optional<pb::Inode> last = LastRecord(rows);
  return named.has_value() && last.has_value() && !HaveSameContent(*named, *last) ? row.tag
                                                                                  : kPresent;
}

Status VersionWalk::VisitName(Ino directory, const Bytes& ck, Place place) {
  place.path.append("/").append(keys::ParseDentry(ck).value_or(keys::DentryParts()).name);
  ++place.depth;
  const Bytes subject = ItemSubject(directory, ck);
  KVFS_ASSIGN_OR_RETURN(const std::vector<Row> rows, rows_->Of(subject));
  struct Holder {
    InodeRef ref;
    int64_t until = 0;  // its history belongs to this path up to that tag
  };
  std::map<Ino, Holder> inodes;
  for (const Row& row : rows) {
    if (const auto entry = DecodeDentry(row.saved ? row.saved->value() : "?"); entry.ok()) {
      const InodeRef ref{entry->ino(), entry->home()};
      KVFS_ASSIGN_OR_RETURN(const int64_t until, NamedUntil(ref, row));
      inodes[ref.ino] = {ref, until};
    }
  }
  KVFS_ASSIGN_OR_RETURN(const auto present, rows_->At(directory, ck, kPresent));
  if (const auto entry = DecodeDentry(present.value_or("?")); entry.ok()) {
    inodes[entry->ino()] = {{entry->ino(), entry->home()}, kPresent};
  }
  for (const auto& [ino, named] : inodes) {
    KVFS_RETURN_IF_ERROR(
        VisitInode(named.ref, {place.path, place.depth, std::min(place.until, named.until)}));
  }
  return place.depth >= wanted_depth()
             ? visit_({place.path, place.depth, subject, rows, 0, place.until})
             : Status::Ok();
}

// Absences go too, or a rewind would take one for the truth about an earlier time. The rows of
// entries and records go last, so that an interrupted purge finds the rest again.
Status Purge(const Rows* rows, const pb::MomentPath& path) {
  std::map<Ino, int64_t> files;  // until when
  std::set<Bytes> tables;
  std::vector<std::pair<Bytes, int64_t>> subjects;
  VersionWalk walk(rows, &path, /*descends=*/true, [&](const VersionWalk::Found& found) {
    const Subject subject = ParseSubject(found.subject);
    const int64_t until = std::min(found.until, path.until_tag());
    if (subject.is_record()) {
      files[subject.owner] = until;
      tables.insert(NumberKey(Table::kItem, subject.home));
    }
    if (!found.rows.empty()) {
      subjects.emplace_back(found.subject, until);
    }
    return Status::Ok();
  });
  KVFS_RETURN_IF_ERROR(walk.Run().status());
  Writes writes;
  const auto flush = [&](size_t at_least) {
    return writes.size() < at_least ? Status::Ok()
                                    : rows->store()->Apply(std::exchange(writes, {}), {}).status();
  };
  const auto erase_part = [&](ByteView key, const std::vector<Row>& all) -> Result<bool> {
    const Subject subject = ParseSubject(key);
    if (const auto file = files.find(subject.owner); file != files.end() && !subject.is_record()) {
      EraseRows(key, all, file->second, &writes);
    }
    KVFS_RETURN_IF_ERROR(flush(kErasuresPerBatch));
    return true;
  };
  tables.insert(PrefixOf(Table::kChunk));
  for (const Bytes& table : tables) {
    KVFS_RETURN_IF_ERROR(rows->Visit(table, keys::PrefixEnd(table), erase_part).status());
  }
  for (const auto& [subject, until] : subjects) {
    KVFS_ASSIGN_OR_RETURN(const std::vector<Row> all, rows->Of(subject));
    EraseRows(subject, all, until, &writes);
    KVFS_RETURN_IF_ERROR(flush(kErasuresPerBatch));
  }
  return flush(1);
}

Status PurgeFiles(const Rows* rows, const std::set<Ino>& files) {
  Writes writes;
  const auto flush = [&](size_t at_least) {
    return writes.size() < at_least ? Status::Ok()
                                    : rows->store()->Apply(std::exchange(writes, {}), {}).status();
  };
  const auto purge = [&](ByteView key, const std::vector<Row>& all) -> Result<bool> {
    if (const Subject subject = ParseSubject(key); subject.is_entry()) {
      KVFS_RETURN_IF_ERROR(PurgeEntry(*rows, key, all, files, &writes));
    } else if (files.contains(subject.owner)) {
      EraseRows(key, all, kPresent, &writes);
    }
    KVFS_RETURN_IF_ERROR(flush(kErasuresPerBatch));
    return true;
  };
  for (const Table table : {Table::kItem, Table::kChunk}) {
    const Bytes begin = PrefixOf(table);
    KVFS_RETURN_IF_ERROR(rows->Visit(begin, keys::PrefixEnd(begin), purge).status());
  }
  return flush(1);
}

}  // namespace kvfs::fs::moments
