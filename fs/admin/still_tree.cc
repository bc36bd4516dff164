#include "fs/admin/still_tree.h"

#include <algorithm>
#include <ranges>

#include "fs/model/lineage.h"
#include "fs/model/posix.h"
#include "fs/names/paths.h"

namespace kvfs::fs {
namespace {

// A page or piece must fit into one answer of the daemon.
constexpr uint64_t kStillPieceBytes = 4U << 20;
constexpr uint32_t kStillPageEntries = 1024;
constexpr uint64_t kStillNodeCacheBytes = 1U << 20;

StillTree::Entry EntryOfStandIn(const StandIn& stand_in) {
  return {.name = stand_in.record.sole_link().name(),
          .ref = stand_in.clone,
          .attr = AttrOf(stand_in.record),
          .xattrs = stand_in.xattrs};
}

uint64_t BytesOfEntry(const StillTree::Entry& entry) {
  uint64_t bytes = entry.name.size() + entry.target.size();
  for (const auto& [name, value] : entry.xattrs) {
    bytes += name.size() + value.size();
  }
  return bytes;
}

}  // namespace

StillTree::StillTree(client::Client* client, env::Env env, uint64_t node,
                     const pb::MomentView& moment, const StandIns* stand_ins)
    : stand_ins_(stand_ins),
      moment_(client, node, moment),
      items_(moment.tag() != 0 ? &moment_ : client),
      chunks_(client, env, GeometryOf(client->info()), kStillNodeCacheBytes),
      names_(NamespaceOptions(), items_, env, nullptr),
      contents_(items_, &chunks_),
      inodes_({}, items_, env, &contents_) {}

Task<FsResult<StillTree::Entry>> StillTree::Load(InodeRef ref) {
  KVFS_CO_ASSIGN_OR_RETURN(const LoadedInode inode,
                           co_await LoadInode(items_, ref, Freshness::kRecent));
  // Its writer may have finished between the clone and the moment.
  if (const auto held = stand_ins_->find(ref.ino);
      held != stand_ins_->end() && Precedes(inode.record, held->second.record)) {
    co_return EntryOfStandIn(held->second);
  }
  Entry entry{.ref = ref, .attr = AttrOf(inode.record)};
  KVFS_CO_ASSIGN_OR_RETURN(entry.xattrs, co_await history::ReadXattrs(items_, &inode));
  if (S_ISLNK(entry.attr.mode)) {
    KVFS_CO_ASSIGN_OR_RETURN(entry.target, co_await names_.ReadSymlink(ref));
  }
  co_return entry;
}

Task<FsResult<std::vector<StillTree::Entry>>> StillTree::NewFilesIn(Ino directory) {
  std::vector<Entry> files;
  for (const StandIn& stand_in : *stand_ins_ | std::views::values) {
    const pb::Inode& record = stand_in.record;
    if (record.sole_link().parent() != directory) {
      continue;
    }
    const auto past = co_await LoadInode(items_, {record.ino(), record.home()}, Freshness::kRecent);
    if (!past.ok() && past.error() != Errno(ENOENT)) {
      co_return past.error();
    }
    if (!past.ok()) {
      files.push_back(EntryOfStandIn(stand_in));
    }
  }
  co_return files;
}

Task<FsResult<StillTree::Entry>> StillTree::Find(Bytes path) {
  KVFS_CO_ASSIGN_OR_RETURN(const InodeRef ref, co_await FindPath(&names_, std::move(path)));
  co_return co_await Load(ref);
}

Task<FsResult<StillTree::Page>> StillTree::List(InodeRef directory, uint64_t cookie) {
  KVFS_CO_ASSIGN_OR_RETURN(const DirPage listed,
                           co_await names_.ReadDirectory(directory, cookie, kStillPageEntries,
                                                         /*with_attrs=*/false));
  KVFS_CO_ASSIGN_OR_RETURN(const std::vector<Entry> new_files, co_await NewFilesIn(directory.ino));
  Page page{.entries = cookie == 0 ? new_files : std::vector<Entry>()};
  uint64_t bytes = 0;
  for (const DirEntry& name : listed.entries) {
    if (std::ranges::contains(new_files, name.name, &Entry::name)) {
      continue;
    }
    if (bytes >= kStillPieceBytes && name.cookie != cookie) {  // names can share a cookie
      page.next_cookie = cookie;
      co_return page;
    }
    KVFS_CO_ASSIGN_OR_RETURN(Entry entry, co_await Load(name.ref));
    entry.name = name.name;
    bytes += BytesOfEntry(entry);
    page.entries.push_back(std::move(entry));
    cookie = name.cookie;
  }
  if (listed.more) {
    page.next_cookie = listed.next_cookie;
  }
  co_return page;
}

Task<FsResult<StillTree::Piece>> StillTree::Read(InodeRef file, uint64_t offset,
                                                 uint64_t alignment) {
  if (alignment == 0 || kStillPieceBytes % alignment != 0) {
    co_return Errno(EINVAL);
  }
  KVFS_CO_ASSIGN_OR_RETURN(const auto items, co_await inodes_.ReadFile(file));
  const FileBytes version{items.inode.record, items.inline_content.value_or(Bytes())};
  const Result<Content> content = ParseContent(version.record, chunks_.geometry());
  KVFS_CO_RETURN_IF_ERROR(ToErrno(content.status()));
  const FsResult<uint64_t> data = co_await chunks_.Seek(&*content, offset, SEEK_DATA);
  if (!data.ok() && data.error() == Errno(ENXIO)) {
    co_return Piece();
  }
  if (!data.ok()) {
    co_return data.error();
  }
  KVFS_CO_ASSIGN_OR_RETURN(const uint64_t hole, co_await chunks_.Seek(&*content, *data, SEEK_HOLE));
  Piece piece{.offset = *data - (*data - offset) % alignment};
  const uint64_t length = (hole - piece.offset + alignment - 1) / alignment * alignment;
  const uint64_t end = piece.offset + std::min(length, kStillPieceBytes);
  KVFS_CO_ASSIGN_OR_RETURN(piece.bytes, co_await contents_.Read(&version, piece.offset, end));
  co_return piece;
}

}  // namespace kvfs::fs
