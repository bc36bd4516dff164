// ClusterClient: making durable what was acknowledged before.

#include <algorithm>

#include "kvcore/client/cluster_client.h"

namespace kvfs::client {

using replication::Method;

Task<Status> ClusterClient::Sync() {
  co_await keys_.Sync();
  KVFS_CO_RETURN_IF_ERROR(tree_.Sync());
  const env::Deadline deadline = Deadline();
  std::vector<env::NodeId> synced;
  Status last;
  bool again = true;
  while (again) {
    const uint64_t version = parts_.placement->Version();
    const auto answers = co_await AskAll(parts_.nodes(), Method::kSync);
    again = false;
    synced.clear();
    last = Status::Ok();
    for (const auto& [node, answer] : answers) {
      if (answer.ok()) {
        synced.push_back(node);
      } else {
        again = again || answer.status().code() == Code::kBusy;
        last = answer.status();
      }
    }
    // Others keep what was written, as soon as the layouts change.
    again = (again || parts_.placement->Version() != version) && !deadline.IsOver();
    if (again) {
      co_await env::SleepFor(parts_.scheduler, options_.retry_micros);
    }
  }
  if (last.ok()) {
    co_return last;
  }
  if (keys_.AllowsDegradedChunks() && !synced.empty()) {
    // What was taken in without a majority is where it was taken in. What the others have comes to
    // their disks when they are there again, or a moment after it was written.
    co_return Status::Ok();
  }
  for (uint32_t partition = 0; partition >> options_.partition_bits == 0; ++partition) {
    const auto has_synced = [&](env::NodeId home) {
      return std::find(synced.begin(), synced.end(), home) != synced.end();
    };
    const auto electorate = ElectorateAt(std::max(options_.write_level, Level::kQuorum), {},
                                         parts_.placement->ElectorateOf(partition));
    if (!electorate.HasMajority(has_synced)) {
      co_return last.Annotate("cannot sync to enough replicas");
    }
  }
  co_return Status::Ok();
}

}  // namespace kvfs::client
