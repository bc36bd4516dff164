#include "fs/offline/stored_tree.h"

#include <algorithm>
#include <utility>

#include "fs/model/conflict_items.h"
#include "fs/model/item_pages.h"
#include "fs/model/keys.h"
#include "fs/model/names.h"
#include "fs/model/posix.h"
#include "fs/names/hidden_names.h"
#include "fs/names/moved_directories.h"

namespace kvfs::fs {
namespace {

constexpr uint64_t kTreeCacheBytes = 16U << 20;
// A page that meets damage is lost as a whole.
constexpr uint32_t kItemsPerPage = 32;

}  // namespace

StoredTree::StoredTree(OfflineStore* store, env::Env env, Waiter wait)
    : store_(store),
      client_(store->client()),
      env_(env),
      wait_(std::move(wait)),
      chunks_(client_, env, {.chunk_bytes = client_->info().chunk_bytes}, kTreeCacheBytes),
      contents_(client_, &chunks_) {}

Errno StoredTree::ForEachItem(Ino home, const Bytes& prefix,
                              const std::function<Errno(const client::Item&)>& visit) {
  Errno first;
  ItemPages pages(client_, keys::DirectoryPk(home), prefix, keys::PrefixEnd(prefix), kItemsPerPage);
  while (pages.HasMore()) {
    KVFS_ASSIGN_OR_RETURN(const auto items, wait_(pages.Next()));
    for (const client::Item& item : items) {
      const Errno visited = visit(item);
      first = first.ok() ? visited : first;
    }
  }
  return first;
}

bool StoredTree::IsLeftover(Ino directory, const Bytes& name, const pb::Dentry& dentry) {
  if (dentry.home() == directory) {  // then the record changes together with the entry
    return false;
  }
  const auto inode = wait_(LoadInode(client_, {dentry.ino(), dentry.home()}));
  return inode.ok() &&
         (IsOutdatedName(*inode, {directory, directory}, name, dentry.is_provisional()) ||
          wait_(IsReachableElsewhere(client_, &*inode, directory, name)));
}

Errno StoredTree::ListNames(Ino directory, std::vector<Name>* names) {
  return ForEachItem(directory, keys::DentryPrefix(), [&](const client::Item& item) -> Errno {
    const auto parts = keys::ParseDentry(item.ck);
    auto versions = DentryVersions(item);
    if (!parts.has_value() || !CheckName(parts->name).ok() || !versions.ok()) {
      return EIO;
    }
    const Bytes name(parts->name);
    std::erase_if(*versions, [&](const DentryVersion& version) {
      return IsLeftover(directory, name, version.dentry);
    });
    if (versions->empty()) {
      return 0;
    }
    const MergedDentry merged = MergeDentry(std::move(*versions));
    names->push_back({name, {merged.winner.dentry.ino(), merged.winner.dentry.home()}});
    for (const DentryVersion& loser : merged.losers) {
      names->push_back(
          {ConflictName(name, loser.stamp), {loser.dentry.ino(), loser.dentry.home()}});
    }
    return 0;
  });
}

Errno StoredTree::ListInodes(Ino home, std::vector<pb::Inode>* records) {
  const auto add = [&](const client::Item& item) -> Errno {
    auto record = MergedRecord(item, nullptr);
    if (record.ok() && (record->nlink() > 0 || S_ISDIR(record->mode()))) {
      records->push_back(std::move(*record));
    }
    return ToErrno(record.status());
  };
  const Errno self = ForEachItem(home, keys::Self(), add);
  const Errno files = ForEachItem(home, keys::InodePrefix(), add);
  return self.ok() ? files : self;
}

fs::Errno StoredTree::ListNameless(const std::set<Ino>& seen, std::vector<pb::Inode>* records) {
  std::set<Bytes> pks;
  bool is_complete = store_->ListKeys(&pks).ok();
  std::map<Ino, pb::Inode> nameless;
  for (const Bytes& pk : pks) {
    std::vector<pb::Inode> born_here;
    if (const std::optional<Ino> home = keys::HomeOfPk(pk)) {
      is_complete &= ListInodes(*home, &born_here).ok();
    }
    for (const pb::Inode& record : born_here) {
      if (!seen.contains(record.ino())) {
        nameless.emplace(record.ino(), record);
      }
    }
  }
  for (const auto& [ino, record] : nameless) {
    records->push_back(record);
  }
  std::ranges::stable_partition(*records, [&](const pb::Inode& record) {
    return record.has_sole_link() && !nameless.contains(record.sole_link().parent());
  });
  return is_complete ? 0 : EIO;
}

FsResult<std::vector<StoredTree::Version>> StoredTree::Load(InodeRef ref) {
  KVFS_ASSIGN_OR_RETURN(LoadedInode inode, wait_(LoadInode(client_, ref)));
  std::vector<Version> versions{{.ref = ref, .record = std::move(inode.record)}};
  Version& winner = versions.front();
  if (S_ISDIR(winner.record.mode()) || !(inode.in_conflict || HasInlineBytes(winner.record))) {
    return versions;
  }
  const auto items = wait_(client_->GetMany(
      {keys::RecordItem(ref), {keys::DirectoryPk(ref.home), keys::Inline(ref.ino)}}));
  KVFS_RETURN_IF_ERROR(ToErrno(items.status()));
  const std::optional<client::Item>& record = (*items)[0];
  const std::optional<client::Item>& content = (*items)[1];
  if (content.has_value()) {
    winner.inline_bytes = InlineBytesOf(winner.record, *content).value_or(Bytes());
  }
  if (!inode.in_conflict || !record.has_value()) {
    return versions;
  }
  auto records = RecordVersions(*record);
  KVFS_RETURN_IF_ERROR(ToErrno(records.status()));
  MergedInode merged =
      MergeInode(std::move(*records), ContentVersions(content ? &*content : nullptr));
  if (merged.inline_content.has_value()) {
    winner.inline_bytes = merged.inline_content->substr(ContentMark(merged.record).size());
  }
  for (LostContent& lost : merged.lost) {
    versions.push_back({ref, std::move(lost.record), std::move(lost.inline_content), lost.stamp});
  }
  return versions;
}

Errno StoredTree::ReadXattrs(InodeRef ref, std::map<Bytes, Bytes>* xattrs) {
  return ForEachItem(ref.home, keys::XattrPrefix(ref.ino), [&](const client::Item& item) {
    const auto name = keys::ParseXattrName(item.ck);
    if (!name.has_value()) {
      return Errno(EIO);
    }
    xattrs->emplace(*name, item.value());
    return Errno();
  });
}

fs::FsResult<uint64_t> StoredTree::NextChunk(const ChunkTree& tree, uint64_t from) {
  NodeSet nodes(chunks_.geometry().fan_out);
  for (;;) {
    if (const auto found = NextData(chunks_.geometry(), tree, from, &nodes)) {
      return *found;
    }
    KVFS_RETURN_IF_ERROR(ToErrno(wait_(chunks_.Fetch(&nodes))));
  }
}

Errno StoredTree::ReadData(const Version& version, const DataSink& sink) {
  const Geometry& geometry = chunks_.geometry();
  const auto content = ParseContent(version.record, geometry);
  KVFS_RETURN_IF_ERROR(ToErrno(content.status()));
  const Bytes& bytes = version.inline_bytes;
  if (content->chunked ? content->patch != 0 && content->patch != PatchId(bytes)
                       : bytes.size() < content->size) {
    return ENOENT;  // reading on would give zeros or old bytes
  }
  if (!content->chunked) {
    return sink(0, ByteView(bytes).substr(0, content->size)) ? 0 : ECANCELED;
  }
  FileState state(version.ref, env_.scheduler);
  const Snapshot snapshot{version.ref, std::make_shared<const Content>(*content),
                          std::make_shared<const Bytes>(bytes)};
  for (uint64_t chunk = 0;; ++chunk) {
    KVFS_ASSIGN_OR_RETURN(chunk, NextChunk(content->tree, chunk));
    if (chunk >= geometry.ChunkCount(content->size)) {
      return 0;
    }
    uint64_t offset = geometry.StartOf(chunk);
    const uint64_t end = offset + geometry.LengthIn(chunk, content->size);
    KVFS_ASSIGN_OR_RETURN(const ReadPieces pieces,
                          wait_(contents_.Read(&state, snapshot, offset, end, true)));
    for (const ReadPiece& piece : pieces) {
      if (piece.buffer != nullptr &&
          !sink(offset, ByteView(*piece.buffer).substr(piece.offset, piece.size))) {
        return ECANCELED;
      }
      offset += piece.size;
    }
  }
}

}  // namespace kvfs::fs
