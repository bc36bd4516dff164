#include "fs/history/moments/largest_versions.h"

#include <algorithm>
#include <functional>
#include <map>
#include <utility>
#include <vector>

#include "fs/history/moments/directory_paths.h"

namespace kvfs::fs::moments {

Status ListLargestVersions(const Rows& rows, const pb::MomentRequest::List& request,
                           pb::MomentReply* reply) {
  struct Sum {
    uint64_t bytes = 0;
    int64_t tag = 0;  // at which the name existed
  };
  std::map<Place, Sum> sums;
  const Rows::Visitor visit = [&](ByteView key, const std::vector<Row>& saved) -> Result<bool> {
    for (const Row& row : saved) {
      if (!row.saved.has_value() || row.saved->cause() == pb::HistoryEntry::NAMED ||
          row.saved->cause() == pb::HistoryEntry::ATTRIBUTES || !ParseSubject(key).is_record()) {
        continue;
      }
      KVFS_ASSIGN_OR_RETURN(const pb::Inode record, DecodeInode(row.saved->value()));
      if (record.allocated_bytes() > 0) {  // the content of a small file takes next to nothing
        const pb::Link& link = record.sole_link();
        Sum& sum = sums[{.directory = link.parent(), .name = link.name()}];
        sum = {.bytes = sum.bytes + record.allocated_bytes(), .tag = row.tag};
      }
    }
    return true;
  };
  KVFS_RETURN_IF_ERROR(rows.VisitItems(visit));
  std::vector<std::pair<Place, Sum>> largest(sums.begin(), sums.end());
  std::ranges::sort(largest, std::greater(), [](const auto& one) { return one.second.bytes; });
  DirectoryPaths paths(&rows, {.uid = request.path().uid(), .gid = request.path().gid()});
  for (const auto& [place, sum] : largest) {
    if (std::cmp_greater_equal(reply->versions_size(), request.limit())) {
      break;
    }
    KVFS_ASSIGN_OR_RETURN(const auto* directory, paths.Find(place.directory, sum.tag, kPresent));
    if (directory != nullptr) {
      pb::MomentReply::Version* const version = reply->add_versions();
      version->set_path(directory->path + "/" + place.name);
      version->mutable_entry()->set_size(sum.bytes);
    }
  }
  return Status::Ok();
}

}  // namespace kvfs::fs::moments
