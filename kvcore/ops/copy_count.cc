#include "kvcore/ops/copy_count.h"

#include <algorithm>
#include <set>

#include "kvcore/base/plural.h"

namespace kvfs::ops {
namespace {

using Replica = std::pair<uint32_t, env::NodeId>;  // of a partition

// A node that may lack chunks has a copy once that equals the copy of a node that lacks none, or
// of a majority. New disks agree too, but only on holding nothing.
std::set<Replica> FindIncomplete(const admin::CompareHomesResponse& comparison,
                                 const std::vector<admin::NodeStatus>& lines) {
  const auto is_filling = [&](const admin::HomeSums& home) {
    const auto line = std::ranges::find(lines, home.node_id(), &admin::NodeStatus::node_id);
    return line != lines.end() && line->may_lack_chunks();
  };
  std::set<Replica> incomplete;
  for (const admin::PartitionOfHomes& partition : comparison.partitions()) {
    for (const admin::HomeSums& home : partition.homes()) {
      const auto confirms = [&](const admin::HomeSums& other) {
        return !is_filling(other) && other.chunks() == home.chunks();
      };
      const auto agreeing =
          std::ranges::count(partition.homes(), home.chunks(), &admin::HomeSums::chunks);
      const bool holds_nothing = home.chunks().find_first_not_of('\0') == Bytes::npos;
      const bool is_of_majority = !holds_nothing && 2 * agreeing > partition.homes_size();
      if (partition.differs_in_chunks() && !home.chunks().empty() && !is_of_majority &&
          std::ranges::none_of(partition.homes(), confirms)) {
        incomplete.emplace(partition.partition(), home.node_id());
      }
    }
  }
  return incomplete;
}

std::set<env::NodeId> FindAnswering(const std::vector<admin::NodeStatus>& lines) {
  std::set<env::NodeId> nodes;
  for (const admin::NodeStatus& line : lines) {
    if (line.answers()) {
      nodes.insert(line.node_id());
    }
  }
  return nodes;
}

}  // namespace

void AddLag(const admin::CompareHomesResponse& comparison, const ReplicaLag& keys,
            const ReplicaLag& chunks, std::vector<admin::NodeStatus>* lines) {
  std::map<env::NodeId, std::set<uint32_t>> lacking_in;
  std::map<env::NodeId, uint64_t> missing;
  std::map<env::NodeId, uint32_t> lagging;
  for (const auto& [partition, node] : FindIncomplete(comparison, *lines)) {
    lacking_in[node].insert(partition);
  }
  for (const auto& [replica, count] : chunks.missing_chunks) {
    lacking_in[replica.second].insert(replica.first);
    missing[replica.second] += count;
  }
  for (const auto& [partition, node] : keys.behind) {
    ++lagging[node];
  }
  for (admin::NodeStatus& line : *lines) {
    const env::NodeId node = line.node_id();
    line.mutable_lacking_in()->Add(lacking_in[node].begin(), lacking_in[node].end());
    line.set_incomplete_partitions(static_cast<uint32_t>(lacking_in[node].size()));
    line.set_missing_chunks(std::max(line.missing_chunks(), missing[node]));
    line.set_lagging_partitions(lagging[node]);
    if (keys.silent.contains(node) || chunks.silent.contains(node)) {
      line.set_answers(false);  // its copies are not known to exist
    }
  }
}

admin::Copies CountCopies(const ring::RingView& layouts,
                          const std::vector<admin::NodeStatus>& lines) {
  std::set<Replica> incomplete;
  for (const admin::NodeStatus& line : lines) {
    for (const uint32_t partition : line.lacking_in()) {
      incomplete.emplace(partition, line.node_id());
    }
  }
  const std::set<env::NodeId> answering = FindAnswering(lines);
  const ring::Layout& layout = layouts.current();
  admin::Copies copies;
  copies.set_wanted(static_cast<uint32_t>(layout.ChunkReplicas(0).size()));
  copies.set_fewest(copies.wanted());
  for (uint32_t partition = 0; partition < layout.partition_count(); ++partition) {
    uint32_t count = 0;
    bool is_reachable = false;
    for (const env::NodeId node : layout.ChunkReplicas(partition)) {
      is_reachable |= answering.contains(node);
      count += answering.contains(node) && !incomplete.contains({partition, node}) ? 1 : 0;
    }
    // Partial copies add up to one, unless the check of the files finds otherwise.
    count = std::max<uint32_t>(count, is_reachable ? 1 : 0);
    copies.set_fewest(std::min(copies.fewest(), count));
    copies.set_partitions_lacking(copies.partitions_lacking() + (count < copies.wanted() ? 1 : 0));
  }
  for (const admin::NodeStatus& line : lines) {
    copies.set_pending_hints(copies.pending_hints() + line.pending_hints());
    if (line.has_seconds_left()) {
      copies.set_seconds_left(std::max(copies.seconds_left(), line.seconds_left()));
    }
    if (line.content_check() == admin::CONTENT_CHECK_PENDING) {
      copies.set_is_unconfirmed(true);
    } else if (line.content_check() == admin::CONTENT_CHECK_FOUND_LOSS) {
      copies.set_fewest(0);
    }
  }
  return copies;
}

void WarnOfHints(admin::ClusterStatus* status) {
  const uint64_t hints = status->copies().pending_hints();
  if (hints == 0) {
    return;
  }
  admin::Warning* const warning = status->add_warnings();
  warning->set_kind("pending-hints");
  warning->set_message(Plural(hints, "hinted chunk has", "hinted chunks have") +
                       " yet to reach all replicas.");
  warning->set_advice("Bring all replicas up, and wait; `kvfs-admin hints` shows the progress.");
}

void WarnOfDeparted(const ring::RingView& layouts, const std::vector<admin::NodeStatus>& lines,
                    admin::ClusterStatus* status) {
  const std::set<env::NodeId> answering = FindAnswering(lines);
  for (const ring::Member& member : layouts.current().members()) {
    if (member.weight > 0 && !answering.contains(member.node) &&
        layouts.newest().FindMember(member.node) == nullptr) {
      const admin::Copies& copies = status->copies();
      admin::Warning* const warning = status->add_warnings();
      warning->set_kind("missing-copies");
      warning->set_message(
          "The copies of node " + std::to_string(member.node) + " are being rebuilt on the others" +
          (copies.has_seconds_left() ? "; " + TimeLeftText(copies.seconds_left()) : "") + ".");
      warning->set_advice("Keep the other nodes up; `kvfs-admin transfers` shows the progress.");
    }
  }
  for (const ring::Member& absentee : layouts.newest().spec().absentees) {
    if (!answering.contains(absentee.node)) {
      const std::string node = std::to_string(absentee.node);
      admin::Warning* const warning = status->add_warnings();
      warning->set_kind("node-down");
      warning->set_message("Node " + node + " is down, and the others have taken its share.");
      warning->set_advice(
          "Start it, and it takes a share again. If it is gone for good, run `kvfs-admin leave " +
          node + "`; deleted files keep their space until then.");
    }
  }
}

std::string TimeLeftText(uint64_t seconds) {
  constexpr uint64_t kMinuteSeconds = 60;
  constexpr uint64_t kHourSeconds = 3600;
  if (seconds >= 2 * kHourSeconds) {
    return "about " + std::to_string(seconds / kHourSeconds) + " h left";
  }
  if (seconds >= 2 * kMinuteSeconds) {
    return "about " + std::to_string(seconds / kMinuteSeconds) + " min left";
  }
  return "about " + std::to_string(std::max<uint64_t>(seconds, 1)) + " s left";
}

}  // namespace kvfs::ops
