#include "fs/resolver/snapshot.h"

#include <algorithm>
#include "kvcore/base/coding.h"

namespace kvfs::fs::resolver {
namespace {

// Leaves out the attributes, which may differ each time that a planner runs.
Bytes KeyOf(const ContentQuery& query) {
  Bytes key(1, static_cast<char>(query.kind));
  PutFixed64(&key, query.file.ino);
  PutFixed64(&key, query.begin);
  PutFixed64(&key, query.end);
  for (const FileBytes* bytes : {&query.first, &query.second}) {
    PutFixed64(&key, bytes->record.ino());
    PutFixed64(&key, bytes->record.size());
    PutLengthPrefixed(&key, bytes->record.content().SerializeAsString());
    PutLengthPrefixed(&key, bytes->inline_bytes);
  }
  return key;
}

}  // namespace

Bytes Snapshot::EntryKey(ByteView name) const {
  return keys::Dentry(keys::NameHash(context_.name_hash_key, name), name);
}

Planned<std::vector<ItemPointer>> Snapshot::GetAll(std::vector<std::pair<Ino, Bytes>> keys) const {
  std::vector<ItemPointer> found;
  for (const auto& key : keys) {
    const auto known = items_.find(key);
    if (known == items_.end()) {
      return Blocker{.reads = {.items = std::move(keys)}};
    }
    found.push_back(known->second.has_value() ? &*known->second : nullptr);
  }
  return found;
}

Planned<ItemPointer> Snapshot::Get(Ino home, Bytes ck) const {
  KVFS_ASSIGN_OR_RETURN(const auto found, GetAll({{home, std::move(ck)}}));
  return found.front();
}

Planned<const Items*> Snapshot::Scan(Range range) const {
  const auto known = ranges_.find(range);
  if (known == ranges_.end()) {
    return Blocker{.reads = {.ranges = {std::move(range)}}};
  }
  return &known->second;
}

Planned<InodeItems> Snapshot::ItemsOf(InodeRef ref) const {
  const Ino home = ref.home;
  if (!IsDirectory(ref)) {
    KVFS_ASSIGN_OR_RETURN(const auto found,
                          GetAll({{home, keys::Inode(ref.ino)}, {home, keys::Inline(ref.ino)}}));
    return InodeItems{.record = found[0], .content = found[1]};
  }
  KVFS_ASSIGN_OR_RETURN(const auto found, GetAll({{home, keys::Self()},
                                                  {home, keys::Alive()},
                                                  {home, keys::Times()},
                                                  {home, keys::Grave()}}));
  return InodeItems{
      .record = found[0], .alive = found[1], .times = found[2], .tombstone = found[3]};
}

Planned<std::optional<LoadedInode>> Snapshot::Inode(InodeRef ref) const {
  KVFS_ASSIGN_OR_RETURN(const InodeItems items, ItemsOf(ref));
  if (items.record == nullptr) {
    return std::optional<LoadedInode>();
  }
  FsResult<LoadedInode> inode = InodeFromItems(ref, *items.record, items.times, items.content);
  if (!inode.ok()) {
    return Fail(inode.error());
  }
  return std::optional(std::move(*inode));
}

Planned<bool> Snapshot::AreMerged(std::vector<Ino> directories) const {
  if (std::ranges::all_of(directories, [this](Ino one) { return merges_.contains(one); })) {
    return std::ranges::all_of(directories, [this](Ino one) { return merges_.at(one); });
  }
  return Blocker{.reads = {.merges = std::move(directories)}};
}

Planned<const ContentAnswer*> Snapshot::Ask(ContentQuery query) const {
  const auto known = answers_.find(KeyOf(query));
  if (known == answers_.end()) {
    return Blocker{.reads = {.contents = {std::move(query)}}};
  }
  return &known->second;
}

Planned<std::optional<Bytes>> Snapshot::Read(const FileBytes& file, uint64_t begin,
                                             uint64_t end) const {
  assert(begin <= end);
  if (!HasChunks(file.record)) {
    return std::optional(
        file.inline_bytes.substr(std::min<uint64_t>(begin, file.inline_bytes.size()), end - begin));
  }
  KVFS_ASSIGN_OR_RETURN(
      const ContentAnswer* read,
      Ask({.kind = ContentQuery::Kind::kRead, .first = file, .begin = begin, .end = end}));
  // No later step would notice that the content is out of reach, and a log would get a copy.
  KVFS_RETURN_IF_ERROR(
      Fail(context_.defers_references && read->error == ETIMEDOUT ? read->error : Errno()));
  return read->holds ? std::optional(read->bytes) : std::nullopt;
}

void Snapshot::AddItem(std::pair<Ino, Bytes> key, std::optional<client::Item> item) {
  items_[std::move(key)] = std::move(item);
}

void Snapshot::AddRange(Range range, Items items) { ranges_[std::move(range)] = std::move(items); }

void Snapshot::AddMerge(Ino directory, bool is_merged) {
  merges_[directory] = is_merged;
  items_.clear();
  ranges_.clear();
}

void Snapshot::AddAnswer(const ContentQuery& query, ContentAnswer answer) {
  answers_[KeyOf(query)] = std::move(answer);
}

}  // namespace kvfs::fs::resolver
