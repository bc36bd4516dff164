#include "fs/programs/git_files.h"

#include <algorithm>
#include <iterator>

#include "fs/files/content_reader.h"
#include "fs/model/names.h"
#include "fs/model/posix.h"
#include "fs/model/program_names.h"

namespace kvfs::fs {

Task<FsResult<std::optional<NodeInfo>>> GitFiles::Find(InodeRef directory, Bytes path) const {
  NodeInfo node{.ref = directory, .attr = {}};
  for (ByteView rest = path; !rest.empty();) {
    const Bytes name(rest.substr(0, rest.find('/')));
    rest.remove_prefix(std::min(rest.size(), name.size() + 1));
    if (node.ref.ino != node.ref.home || !CheckName(name).ok()) {
      co_return std::optional<NodeInfo>();
    }
    const FsResult<NodeInfo> found = co_await names_->Lookup(node.ref, name);
    if (!found.ok() && found.error() == Errno(ENOENT)) {
      co_return std::optional<NodeInfo>();
    }
    KVFS_CO_ASSIGN_OR_RETURN(node, found);
  }
  co_return std::optional(node);
}

Task<FsResult<Bytes>> GitFiles::Read(InodeRef directory, Bytes path) const {
  constexpr uint64_t kMaxBytes = 64U << 20;  // the packed refs of the largest projects
  KVFS_CO_ASSIGN_OR_RETURN(const auto file, co_await Find(directory, std::move(path)));
  if (!file.has_value() || !S_ISREG(file->attr.mode)) {
    co_return Bytes();
  }
  KVFS_CO_ASSIGN_OR_RETURN(
      const ReadPieces pieces,
      co_await files_->Read(file->ref, 0, std::min(file->attr.size, kMaxBytes)));
  co_return JoinPieces(pieces);
}

Task<FsResult<std::vector<DirEntry>>> GitFiles::List(InodeRef directory, Bytes path) const {
  constexpr uint32_t kPageEntries = 256;
  KVFS_CO_ASSIGN_OR_RETURN(const auto found, co_await Find(directory, std::move(path)));
  std::vector<DirEntry> entries;
  for (DirPage page{.more = found.has_value() && found->ref.ino == found->ref.home}; page.more;) {
    KVFS_CO_ASSIGN_OR_RETURN(
        page, co_await names_->ReadDirectory(found->ref, page.next_cookie, kPageEntries, false));
    std::ranges::move(page.entries, std::back_inserter(entries));
  }
  co_return entries;
}

Task<FsResult<std::optional<GitRef>>> GitFiles::RefAt(InodeRef directory, Bytes name) const {
  constexpr int kMaxLevels = 16;  // of a ref's name
  GitRef ref{.repository = directory, .name = std::move(name)};
  for (int level = 0; level < kMaxLevels && ref.repository != names_->Root(); ++level) {
    KVFS_CO_ASSIGN_OR_RETURN(const LoadedInode below,
                             co_await LoadInode(client_, ref.repository, Freshness::kRecent));
    const pb::Link& place = below.record.sole_link();
    ref = {.repository = {.ino = place.parent(), .home = place.parent()},
           .name = place.name() + "/" + ref.name};
    if (place.name() == "refs") {
      KVFS_CO_ASSIGN_OR_RETURN(const auto head,
                               co_await Find(ref.repository, Bytes(git::kHeadName)));
      if (head.has_value()) {
        co_return std::optional(std::move(ref));
      }
    }
  }
  co_return std::optional<GitRef>();
}

Task<FsResult<InodeRef>> GitFiles::CommonDirectory(InodeRef directory) const {
  KVFS_CO_ASSIGN_OR_RETURN(const Bytes pointer, co_await Read(directory, "commondir"));
  if (pointer != "../..\n") {  // as `git worktree add` writes it
    co_return directory;
  }
  KVFS_CO_ASSIGN_OR_RETURN(const InodeRef worktrees,
                           co_await names_->ParentOf(directory, Freshness::kRecent));
  co_return co_await names_->ParentOf(worktrees, Freshness::kRecent);
}

}  // namespace kvfs::fs
