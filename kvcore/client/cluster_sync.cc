// ClusterClient: making durable what was acknowledged before.

#include <algorithm>
#include <set>

#include "kvcore/client/cluster_client.h"

namespace kvfs::client {

using replication::Method;

Task<Status> ClusterClient::SyncChunks() {
  const UnsyncedChunks::Seen chunks = unsynced_.BeforeSync();
  if (chunks.partitions.empty()) {
    co_return Status::Ok();
  }
  if (chunks.partitions.back() != UnsyncedChunks::kAnywhere) {
    const uint64_t version = parts_.placement->Version();
    std::set<env::NodeId> homes;
    for (const uint32_t partition : chunks.partitions) {
      const std::vector<env::NodeId> its = parts_.placement->HomesOf(partition);
      homes.insert(its.begin(), its.end());
    }
    std::vector<env::NodeId> asked(homes.begin(), homes.end());
    const auto answers = co_await AskAll(std::move(asked), Method::kSync);
    if (std::ranges::all_of(answers, [](const auto& answer) { return answer.second.ok(); }) &&
        parts_.placement->Version() == version) {
      unsynced_.Synced(chunks);
      co_return Status::Ok();
    }
  }
  co_return co_await Sync();
}

Task<Status> ClusterClient::Sync() {
  co_await keys_.Sync();
  const UnsyncedChunks::Seen chunks = unsynced_.BeforeSync();
  const int64_t deadline = Deadline();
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
    again = (again || parts_.placement->Version() != version) && Left(deadline) > 0;
    if (again) {
      co_await env::SleepFor(parts_.scheduler, options_.retry_micros);
    }
  }
  if (last.ok()) {
    unsynced_.Synced(chunks);
    co_return last;
  }
  if (keys_.AllowsDegradedWrites() && !synced.empty()) {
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
  unsynced_.Synced(chunks);
  co_return Status::Ok();
}

}  // namespace kvfs::client
