#include "tools/mount_daemon/admin/largest_files_admin.h"

#include <algorithm>
#include <functional>
#include <map>
#include <ranges>
#include <set>
#include <string>
#include <utility>

#include "fs/cache/content_walk.h"
#include "fs/cache/on_demand.h"
#include "fs/names/paths.h"
#include "kvcore/api/local_replica.h"
#include "kvcore/env/stop_flag.h"
#include "tools/mount_daemon/admin/filesystem_admin.h"

namespace kvfs::tools {
namespace {

// A thin machine may have none of the largest files, and finding that out costs reads for each.
constexpr size_t kCandidatesWhenThin = 500;

uint64_t ContentBytes(const fs::pb::Inode& record) {
  return record.content().is_chunked() ? record.allocated_bytes() : record.size();
}

void KeepLargest(size_t limit,
                 google::protobuf::RepeatedPtrField<admin::LargestFiles::File>* files) {
  std::ranges::sort(*files, std::greater(), &admin::LargestFiles::File::bytes);
  while (std::cmp_greater(files->size(), limit)) {
    files->RemoveLast();
  }
}

}  // namespace

Task<ops::AdminResponse> LargestFilesAdmin::Handle(ops::AdminRequest request) {
  ops::AdminResponse response;
  const size_t limit = std::min<size_t>(request.largest_files().limit(), kCandidatesWhenThin);
  const Status served = co_await Serve(limit, response.mutable_largest_files());
  if (!served.ok()) {
    response = ops::ErrorResponse(served.Annotate("cannot measure the files"));
  }
  co_return response;
}

Task<Result<std::vector<fs::LoadedInode>>> LargestFilesAdmin::FindLargest(
    size_t limit, admin::LargestFiles* answer) {
  std::multimap<uint64_t, fs::LoadedInode> largest;
  std::set<fs::Ino> linked;
  const fs::FileVisitor visit = [&](const std::vector<fs::LoadedInode>* files) -> Task<Status> {
    for (const fs::LoadedInode& file : *files) {
      if (file.record.is_frozen() ||
          (file.record.nlink() > 1 && !linked.insert(file.ref.ino).second)) {
        continue;
      }
      const uint64_t bytes = ContentBytes(file.record);
      answer->set_bytes(answer->bytes() + bytes);
      if (largest.empty() || largest.size() < limit || bytes > largest.begin()->first) {
        largest.emplace(bytes, file);
      }
      if (largest.size() > limit) {
        largest.erase(largest.begin());
      }
    }
    co_return Status::Ok();
  };
  const env::StopFlag never;
  const std::vector<fs::InodeRef> roots(1, fs::RootOf(client_));
  const Status visited = co_await fs::VisitFiles(client_, roots, &visit, &never);
  KVFS_CO_RETURN_IF_ERROR(visited);
  co_return largest | std::views::values | std::ranges::to<std::vector>();
}

Task<Status> LargestFilesAdmin::Serve(size_t limit, admin::LargestFiles* answer) {
  client::LocalReplica* const replica = client_->local_replica();
  const bool is_thin = replica != nullptr && replica->cache()->is_on();
  KVFS_CO_ASSIGN_OR_RETURN(const auto largest,
                           co_await FindLargest(is_thin ? kCandidatesWhenThin : limit, answer));
  for (const fs::LoadedInode& file : largest) {
    uint64_t bytes = ContentBytes(file.record);
    bool is_cached = false;
    if (is_thin) {
      const std::vector<fs::InodeRef> roots(1, file.ref);
      KVFS_CO_ASSIGN_OR_RETURN(const auto presence, co_await vfs_->on_demand()->PresenceOf(roots));
      bytes = presence.bytes - presence.absent_bytes;
      is_cached = !presence.is_pinned && presence.unsent_bytes == 0;
    }
    const fs::FsResult<std::string> path = co_await fs::PathOfFile(client_, &file);
    if (!path.ok()) {
      co_return FromErrno(path.error());
    }
    if (bytes > 0 && !path->empty()) {
      admin::LargestFiles::File* const listed =
          is_cached ? answer->add_cached() : answer->add_kept();
      listed->set_path(*path);
      listed->set_bytes(bytes);
    }
  }
  KeepLargest(limit, answer->mutable_kept());
  KeepLargest(limit, answer->mutable_cached());
  co_return Status::Ok();
}

}  // namespace kvfs::tools
