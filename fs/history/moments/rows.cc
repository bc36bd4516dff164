#include "fs/history/moments/rows.h"

#include <algorithm>
#include <cassert>

#include "fs/model/posix.h"
#include "kvcore/base/coding.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/store_items.h"

namespace kvfs::fs::moments {
namespace {

using keys::Tag;

constexpr size_t kTableBytes = 3;
constexpr size_t kNumberBytes = sizeof(uint64_t);
constexpr size_t kMaxScanBytes = 4U << 20;

Status MalformedRow() { return Status::Corruption("a row of the history is malformed"); }

uint64_t NumberAt(ByteView key, size_t offset) {
  key.remove_prefix(offset);
  uint64_t number = 0;
  GetBigEndian64(&key, &number);
  return number;
}

bool IsOfChunk(ByteView key) {
  return key.size() >= kTableBytes && key[kTableBytes - 1] == static_cast<char>(Table::kChunk);
}

struct RowKeyParts {
  ByteView subject;
  int64_t tag = 0;
};

Result<RowKeyParts> SplitRowKey(ByteView key) {
  const bool is_chunk = IsOfChunk(key);
  if (key.size() < kTableBytes + (is_chunk ? sizeof(client::ChunkId) : 1) + 2 * kNumberBytes + 1) {
    return MalformedRow();
  }
  const size_t tag_at = key.size() - kNumberBytes;
  return RowKeyParts{.subject = key.substr(0, tag_at),
                     .tag = static_cast<int64_t>(NumberAt(key, tag_at))};
}

// Parses in place, because moving a message costs as much again.
Status ParseSaved(ByteView stored, std::optional<pb::SavedItem>* saved) {
  if (!stored.empty() &&
      !saved->emplace().ParseFromArray(stored.data(), static_cast<int>(stored.size()))) {
    return MalformedRow();
  }
  return Status::Ok();
}

Result<std::optional<Bytes>> ValueOfRow(ByteView stored) {
  std::optional<pb::SavedItem> saved;
  KVFS_RETURN_IF_ERROR(ParseSaved(stored, &saved));
  if (!saved.has_value() || saved->was_absent()) {
    return std::optional<Bytes>();
  }
  return std::optional(std::move(*saved->mutable_value()));
}

Origin OriginOf(const pb::SavedItem& saved) {
  return {
      .wall_until = saved.wall_until(),
      .author = saved.author(),
      .resumed_at = saved.resumed_at(),
      .step = {
          .id = saved.step(), .undoes = saved.undoes(), .program = ProgramLabel(saved.program())}};
}

Status LoadRow(ByteView stored, Row* row) {
  KVFS_RETURN_IF_ERROR(ParseSaved(stored, &row->saved));
  if (row->saved.has_value()) {
    row->first = OriginOf(*row->saved);
    for (const pb::SavedItem& later : row->saved->later()) {
      row->later.push_back(OriginOf(later));
    }
    if (row->saved->was_absent()) {
      row->saved.reset();
    }
  }
  return Status::Ok();
}

Result<std::optional<Bytes>> ValueOfItem(ByteView stored) {
  KVFS_ASSIGN_OR_RETURN(const auto item, replication::DecodeItem({}, stored));
  return item.has_value() ? std::optional(item->value()) : std::nullopt;
}

// Moves to the next row with a tag from `tag` on whose ck is in [begin, end), and returns that ck.
// Stops at `end`, so that a later call can go on from there.
Result<std::optional<Bytes>> SeekRow(replication::StoreIterator* rows, ByteView begin, ByteView end,
                                     int64_t tag) {
  for (; rows->Valid(); rows->Next()) {
    KVFS_ASSIGN_OR_RETURN(const auto key, SplitRowKey(rows->key()));
    const ByteView ck = ParseSubject(key.subject).ck;
    if (ck >= end) {
      break;
    }
    if (key.tag >= tag && ck >= begin) {
      return std::optional(Bytes(ck));
    }
  }
  KVFS_RETURN_IF_ERROR(rows->status());
  return std::optional<Bytes>();
}

std::optional<Subject> SubjectInHome(Ino home, ByteView ck) {
  constexpr Tag kOfTree[] = {Tag::kSelf,   Tag::kAlive, Tag::kTimes,  Tag::kHeir,  Tag::kMember,
                             Tag::kDentry, Tag::kInode, Tag::kInline, Tag::kXattr, Tag::kBlock};
  if (home == 0 || ck.empty() || !std::ranges::contains(kOfTree, static_cast<Tag>(ck.front()))) {
    return std::nullopt;
  }
  Subject subject{.home = home, .ck = ck};
  if (!subject.is_entry()) {
    subject.owner = subject.tag() < Tag::kDentry ? home : keys::ParseOwner(ck).value_or(home);
  }
  return subject;
}

}  // namespace

// ---- Keys ----

Bytes PrefixOf(Table table) {
  return replication::NodeLocalKey(replication::kHistoryNotes) + static_cast<char>(table);
}

Bytes NumberKey(Table table, uint64_t number) {
  Bytes key = PrefixOf(table);
  PutBigEndian64(&key, number);
  return key;
}

Bytes ChunkKey(Table table, const client::ChunkId& id) {
  return PrefixOf(table).append(AsBytes(id));
}

client::ChunkId ChunkOfKey(ByteView key) {
  client::ChunkId id{};
  std::ranges::copy(key.substr(kTableBytes, id.size()), id.begin());
  return id;
}

// No name has a zero byte, so the rows of a name come before those of a longer one.
Bytes ItemSubject(Ino home, ByteView ck) { return NumberKey(Table::kItem, home).append(ck) + '\0'; }

Bytes ChunkSubject(const client::ChunkId& id, Ino ino) {
  Bytes key = ChunkKey(Table::kChunk, id);
  PutBigEndian64(&key, ino);
  return key + '\0';
}

Bytes RowKey(Bytes subject, int64_t tag) {
  assert(tag > 0);
  PutBigEndian64(&subject, tag);
  return subject;
}

std::optional<Subject> SubjectOfItem(ByteView pk, ByteView ck) {
  return SubjectInHome(keys::HomeOfPk(pk).value_or(0), ck);
}

Subject ParseSubject(ByteView subject) {
  if (IsOfChunk(subject)) {
    return {.owner = NumberAt(subject, kTableBytes + sizeof(client::ChunkId))};
  }
  const Ino home = NumberAt(subject, kTableBytes);
  const ByteView ck = subject.substr(0, subject.size() - 1).substr(kTableBytes + kNumberBytes);
  return SubjectInHome(home, ck).value_or(Subject{.home = kRootIno, .ck = ck});
}

// ---- Values ----

bool IsVersion(const Subject& subject, const pb::SavedItem& saved) {
  return saved.cause() != pb::HistoryEntry::NAMED &&
         (subject.is_entry() ||
          (subject.is_record() && saved.cause() != pb::HistoryEntry::DELETED));
}

bool IsShown(const pb::Inode& record) {
  return (S_ISDIR(record.mode()) || record.nlink() > 0) && !record.is_frozen();
}

bool HaveSameContent(const pb::Inode& a, const pb::Inode& b) {
  return S_ISDIR(a.mode()) || (a.size() == b.size() && a.mtime().set_at() == b.mtime().set_at());
}

// ---- Reading ----

Result<std::optional<Bytes>> Rows::Present(ByteView pk, ByteView ck) const {
  KVFS_ASSIGN_OR_RETURN(const auto stored,
                        replication::StoreItems(store()).Read(host_->prefix_of(pk).append(ck)));
  return stored.has_value() ? ValueOfItem(*stored) : stored;
}

Result<std::optional<pb::Inode>> Rows::ShownRecord(InodeRef ref, int64_t tag) const {
  KVFS_ASSIGN_OR_RETURN(const auto value, At(ref.home, keys::Record(ref), tag));
  Result<pb::Inode> record = DecodeInode(value.value_or(Bytes()));
  return record.ok() && IsShown(*record) ? std::optional(std::move(*record)) : std::nullopt;
}

// The present is read first. A change after that has left a row.
Result<std::optional<Bytes>> Rows::At(Ino home, ByteView ck, int64_t tag) const {
  KVFS_ASSIGN_OR_RETURN(auto present, Present(keys::DirectoryPk(home), ck));
  if (tag == kPresent) {
    return present;
  }
  const Bytes subject = ItemSubject(home, ck);
  const auto rows = store()->Scan(RowKey(subject, tag), keys::PrefixEnd(subject));
  KVFS_RETURN_IF_ERROR(rows->status());
  return rows->Valid() ? ValueOfRow(rows->value()) : present;
}

Status Rows::ScanAt(Ino home, const Bytes& begin, const Bytes& end, uint32_t limit, int64_t tag,
                    pb::MomentReply* reply) const {
  const Bytes prefix = host_->prefix_of(keys::DirectoryPk(home));
  const auto present = store()->Scan(prefix + begin, prefix + end);
  const Bytes table = NumberKey(Table::kItem, home);
  const auto rows = store()->Scan(table + begin, table + end + '\xff');
  size_t bytes = 0;
  for (Bytes next = begin;;) {
    const Bytes shown = present->Valid() ? Bytes(present->key().substr(prefix.size())) : end;
    // Looking further than the next present item would read all older rows again for each page.
    const Bytes until = std::min(shown + '\0', end);
    KVFS_ASSIGN_OR_RETURN(const std::optional<Bytes> saved, SeekRow(rows.get(), next, until, tag));
    if (!saved.has_value() && !present->Valid()) {
      return present->status();
    }
    if (static_cast<uint32_t>(reply->items_size()) == limit || bytes >= kMaxScanBytes) {
      reply->set_more(true);
      return Status::Ok();
    }
    const Bytes ck = std::min(saved.value_or(end), shown);
    // An item that has changed since the moment has a row. Any other is still as it was then.
    auto found = saved == ck ? ValueOfRow(rows->value()) : ValueOfItem(present->value());
    KVFS_ASSIGN_OR_RETURN(auto value, std::move(found));
    if (value.has_value()) {
      bytes += value->size();
      pb::MomentReply::Item* const item = reply->add_items();
      item->set_ck(ck);
      item->set_value(std::move(*value));
    }
    if (shown == ck) {
      present->Next();
    }
    next = ck + '\0';
  }
}

Result<std::vector<pb::Link>> Rows::PresentLinks(InodeRef file) const {
  constexpr uint32_t kLinksPerPage = 1000;
  std::vector<pb::Link> links;
  const Bytes end = keys::PrefixEnd(keys::LinkPrefix(file.ino));
  for (Bytes next = keys::LinkPrefix(file.ino); !next.empty();) {
    pb::MomentReply page;
    KVFS_RETURN_IF_ERROR(ScanAt(file.home, next, end, kLinksPerPage, kPresent, &page));
    for (const pb::MomentReply::Item& item : page.items()) {
      KVFS_ASSIGN_OR_RETURN(links.emplace_back(), DecodeLink(item.value()));
    }
    next = page.more() && !page.items().empty() ? page.items().rbegin()->ck() + '\0' : Bytes();
  }
  return links;
}

Status Rows::VisitItems(const Visitor& visit) const {
  const Bytes items = PrefixOf(Table::kItem);
  return Visit(items, keys::PrefixEnd(items), visit).status();
}

Result<std::vector<Row>> Rows::Of(const Bytes& subject) const {
  std::vector<Row> found;
  const auto take = [&found](ByteView /*subject*/, const std::vector<Row>& rows) {
    found = rows;
    return false;
  };
  KVFS_RETURN_IF_ERROR(Visit(subject, keys::PrefixEnd(subject), take).status());
  return found;
}

Result<Bytes> Rows::Visit(const Bytes& begin, const Bytes& end, const Visitor& visit) const {
  const auto stored = store()->Scan(begin, end);
  Bytes subject;  // these two keep their memory from one subject to the next
  std::vector<Row> rows;
  while (stored->Valid()) {
    KVFS_ASSIGN_OR_RETURN(const auto first, SplitRowKey(stored->key()));
    subject = first.subject;
    const Subject parsed = ParseSubject(subject);
    const bool loads = parsed.is_chunk() || parsed.is_entry() || parsed.is_record();
    rows.clear();
    for (; stored->Valid() && stored->key().starts_with(subject); stored->Next()) {
      KVFS_ASSIGN_OR_RETURN(const auto key, SplitRowKey(stored->key()));
      Row& row = rows.emplace_back();
      row.tag = key.tag;
      row.bytes = stored->key().size() + stored->value().size();
      if (loads) {
        KVFS_RETURN_IF_ERROR(LoadRow(stored->value(), &row));
      } else if (!stored->value().empty()) {
        row.saved.emplace();
      }
    }
    KVFS_RETURN_IF_ERROR(stored->status());
    assert(!rows.empty() && "the subject was taken from the first row");
    KVFS_ASSIGN_OR_RETURN(const bool goes_on, visit(subject, rows));
    if (!goes_on && stored->Valid()) {
      return Bytes(stored->key());
    }
  }
  KVFS_RETURN_IF_ERROR(stored->status());
  return end;
}

}  // namespace kvfs::fs::moments
