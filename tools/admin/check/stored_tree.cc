#include "tools/admin/check/stored_tree.h"

#include <sys/stat.h>

#include <utility>

#include "fs/model/conflict_items.h"
#include "fs/model/item_pages.h"
#include "fs/model/keys.h"
#include "fs/model/names.h"
#include "fs/names/hidden_names.h"
#include "fs/names/moved_directories.h"
#include "kvcore/env/posix/blocking_wait.h"

namespace kvfs::tools {
namespace {

using env::posix::BlockingWait;
using fs::Errno;

constexpr uint64_t kTreeCacheBytes = 16U << 20;
// A page that meets damage is lost as a whole.
constexpr uint32_t kItemsPerPage = 32;

}  // namespace

StoredTree::StoredTree(OfflineStore* store, env::Env env)
    : store_(store),
      client_(store->client()),
      env_(env),
      chunks_(client_, env, {.chunk_bytes = client_->info().chunk_bytes}, kTreeCacheBytes),
      contents_(client_, &chunks_) {}

Errno StoredTree::ForEachItem(fs::Ino home, const Bytes& prefix,
                              const std::function<Errno(const client::Item&)>& visit) {
  Errno first;
  fs::ItemPages pages(client_, fs::keys::DirectoryPk(home), prefix, fs::keys::PrefixEnd(prefix),
                      kItemsPerPage);
  while (pages.HasMore()) {
    KVFS_ASSIGN_OR_RETURN(const auto items, BlockingWait(pages.Next()));
    for (const client::Item& item : items) {
      const Errno visited = visit(item);
      first = first.ok() ? visited : first;
    }
  }
  return first;
}

bool StoredTree::IsLeftover(fs::Ino directory, const Bytes& name, const fs::pb::Dentry& dentry) {
  if (dentry.home() == directory) {  // then the record changes together with the entry
    return false;
  }
  const auto inode = BlockingWait(fs::LoadInode(client_, {dentry.ino(), dentry.home()}));
  return inode.ok() &&
         (fs::IsOutdatedName(*inode, {directory, directory}, name, dentry.is_provisional()) ||
          BlockingWait(fs::IsReachableElsewhere(client_, &*inode, directory, name)));
}

Errno StoredTree::ListNames(fs::Ino directory, std::vector<Name>* names) {
  return ForEachItem(directory, fs::keys::DentryPrefix(), [&](const client::Item& item) -> Errno {
    const auto parts = fs::keys::ParseDentry(item.ck);
    auto versions = fs::DentryVersions(item);
    if (!parts.has_value() || !fs::CheckName(parts->name).ok() || !versions.ok()) {
      return EIO;
    }
    const Bytes name(parts->name);
    std::erase_if(*versions, [&](const fs::DentryVersion& version) {
      return IsLeftover(directory, name, version.dentry);
    });
    if (versions->empty()) {
      return 0;
    }
    const fs::MergedDentry merged = fs::MergeDentry(std::move(*versions));
    names->push_back({name, {merged.winner.dentry.ino(), merged.winner.dentry.home()}});
    for (const fs::DentryVersion& loser : merged.losers) {
      names->push_back(
          {fs::ConflictName(name, loser.stamp), {loser.dentry.ino(), loser.dentry.home()}});
    }
    return 0;
  });
}

Errno StoredTree::ListInodes(fs::Ino home, std::vector<fs::pb::Inode>* records) {
  const auto add = [&](const client::Item& item) -> Errno {
    auto record = fs::MergedRecord(item, nullptr);
    if (record.ok() && (record->nlink() > 0 || S_ISDIR(record->mode()))) {
      records->push_back(std::move(*record));
    }
    return fs::ToErrno(record.status());
  };
  const Errno self = ForEachItem(home, fs::keys::Self(), add);
  const Errno files = ForEachItem(home, fs::keys::InodePrefix(), add);
  return self.ok() ? files : self;
}

fs::FsResult<std::vector<StoredTree::Version>> StoredTree::Load(fs::InodeRef ref) {
  KVFS_ASSIGN_OR_RETURN(fs::LoadedInode inode, BlockingWait(fs::LoadInode(client_, ref)));
  std::vector<Version> versions{{.ref = ref, .record = std::move(inode.record)}};
  Version& winner = versions.front();
  if (S_ISDIR(winner.record.mode()) || !(inode.in_conflict || fs::HasInlineBytes(winner.record))) {
    return versions;
  }
  const auto items = BlockingWait(client_->GetMany(
      {fs::keys::RecordItem(ref), {fs::keys::DirectoryPk(ref.home), fs::keys::Inline(ref.ino)}}));
  KVFS_RETURN_IF_ERROR(fs::ToErrno(items.status()));
  const std::optional<client::Item>& record = (*items)[0];
  const std::optional<client::Item>& content = (*items)[1];
  if (content.has_value()) {
    winner.inline_bytes = fs::InlineBytesOf(winner.record, *content).value_or(Bytes());
  }
  if (!inode.in_conflict || !record.has_value()) {
    return versions;
  }
  auto records = fs::RecordVersions(*record);
  KVFS_RETURN_IF_ERROR(fs::ToErrno(records.status()));
  fs::MergedInode merged =
      fs::MergeInode(std::move(*records), fs::ContentVersions(content ? &*content : nullptr));
  if (merged.inline_content.has_value()) {
    winner.inline_bytes = merged.inline_content->substr(fs::ContentMark(merged.record).size());
  }
  for (fs::LostContent& lost : merged.lost) {
    versions.push_back({ref, std::move(lost.record), std::move(lost.inline_content), lost.stamp});
  }
  return versions;
}

Errno StoredTree::ReadXattrs(fs::InodeRef ref, backup::Entry* entry) {
  return ForEachItem(ref.home, fs::keys::XattrPrefix(ref.ino), [&](const client::Item& item) {
    const auto name = fs::keys::ParseXattrName(item.ck);
    if (!name.has_value()) {
      return Errno(EIO);
    }
    backup::Xattr* const xattr = entry->add_xattrs();
    xattr->set_name(Bytes(*name));
    xattr->set_value(item.value());
    return Errno();
  });
}

fs::FsResult<uint64_t> StoredTree::NextChunk(const fs::ChunkTree& tree, uint64_t from) {
  fs::NodeSet nodes(chunks_.geometry().fan_out);
  for (;;) {
    if (const auto found = fs::NextData(chunks_.geometry(), tree, from, &nodes)) {
      return *found;
    }
    KVFS_RETURN_IF_ERROR(fs::ToErrno(BlockingWait(chunks_.Fetch(&nodes))));
  }
}

Errno StoredTree::ReadData(const Version& version, const DataSink& sink) {
  const fs::Geometry& geometry = chunks_.geometry();
  const auto content = fs::ParseContent(version.record, geometry);
  KVFS_RETURN_IF_ERROR(fs::ToErrno(content.status()));
  const Bytes& bytes = version.inline_bytes;
  if (content->chunked ? content->patch != 0 && content->patch != fs::PatchId(bytes)
                       : bytes.size() < content->size) {
    return ENOENT;  // reading on would give zeros or old bytes
  }
  if (!content->chunked) {
    return sink(0, ByteView(bytes).substr(0, content->size)) ? 0 : ECANCELED;
  }
  fs::FileState state(version.ref, env_.scheduler);
  const fs::Snapshot snapshot{version.ref, std::make_shared<const fs::Content>(*content),
                              std::make_shared<const Bytes>(bytes)};
  for (uint64_t chunk = 0;; ++chunk) {
    KVFS_ASSIGN_OR_RETURN(chunk, NextChunk(content->tree, chunk));
    if (chunk >= geometry.ChunkCount(content->size)) {
      return 0;
    }
    uint64_t offset = geometry.StartOf(chunk);
    const uint64_t end = offset + geometry.LengthIn(chunk, content->size);
    KVFS_ASSIGN_OR_RETURN(const fs::ReadPieces pieces,
                          BlockingWait(contents_.Read(&state, snapshot, offset, end, true)));
    for (const fs::ReadPiece& piece : pieces) {
      if (piece.buffer != nullptr &&
          !sink(offset, ByteView(*piece.buffer).substr(piece.offset, piece.size))) {
        return ECANCELED;
      }
      offset += piece.size;
    }
  }
}

}  // namespace kvfs::tools
