#include "kvcore/ops/node_metrics.h"

#include "kvcore/ops/cluster_picture.h"
#include "kvcore/ops/journal_status.h"

#include <array>
#include <map>

namespace kvfs::ops {
namespace {

using replication::Method;

struct NamedMethod {
  Method method;
  const char* name;
};
constexpr std::array kNamedMethods =
    std::to_array<NamedMethod>({{Method::kSubmit, "submit"},
                                {Method::kRead, "read"},
                                {Method::kPutChunk, "put_chunk"},
                                {Method::kReadChunk, "read_chunk"},
                                {Method::kDropChunk, "drop_chunk"},
                                {Method::kChunkInfo, "chunk_info"},
                                {Method::kSync, "sync"},
                                {Method::kApply, "apply"},
                                {Method::kPromise, "promise"},
                                {Method::kState, "state"},
                                {Method::kInstall, "install"},
                                {Method::kPage, "page"},
                                {Method::kList, "list"},
                                {Method::kRepair, "repair"},
                                {Method::kBranchPush, "branch_push"},
                                {Method::kBranchInstall, "branch_install"},
                                {Method::kBranchPage, "branch_page"},
                                {Method::kMerge, "merge"},
                                {Method::kMergeNow, "merge_now"},
                                {Method::kRelay, "relay"},
                                {Method::kListChunks, "list_chunks"},
                                {Method::kDueWork, "due_work"},
                                {Method::kSpace, "space"},
                                {Method::kSums, "sums"},
                                {Method::kPlaces, "places"},
                                {Method::kMembers, "members"},
                                {Method::kWatch, "watch"},
                                {Method::kAdmin, "admin"}});

void AddRequests(const node::RequestMeters& requests, MetricList* list) {
  for (const auto& [method, name] : kNamedMethods) {
    list->Histogram("kvfs_request_seconds",
                    "Request latency by method, including waits for other nodes.",
                    requests.Of(method), {{"method", name}});
  }
  for (const auto& [method, name] : kNamedMethods) {
    list->Counter("kvfs_request_failures_total", "Failed requests by method.",
                  static_cast<double>(requests.Of(method).failures), {{"method", name}});
  }
}

void AddMembers(const membership::View& view, MetricList* list) {
  std::map<std::string, int> counts{{"up", 0}, {"suspect", 0}, {"down", 0}, {"left", 0}};
  for (const auto& [node, status] : view.peers()) {
    switch (status.state) {
      case membership::State::kAlive:
        ++counts["up"];
        break;
      case membership::State::kSuspect:
        ++counts["suspect"];
        break;
      case membership::State::kDead:
        ++counts["down"];
        break;
      case membership::State::kLeft:
        ++counts["left"];
        break;
    }
  }
  for (const auto& [state, count] : counts) {
    list->Gauge("kvfs_members", "Nodes by state as seen by this node, including itself.", count,
                {{"state", state}});
  }
}

// `refilling` is this node if it lacks content, and else 0.
void AddReplicas(const ring::Layout& layout, const membership::View& view,
                 const std::vector<admin::NodeStatus>& surveyed, env::NodeId refilling,
                 MetricList* list) {
  std::map<env::NodeId, const admin::NodeStatus*> lines;
  for (const admin::NodeStatus& line : surveyed) {
    lines[line.node_id()] = &line;
  }
  const auto is_down = [&](env::NodeId node) {
    return !view.IsAlive(node) || (lines.contains(node) && !lines.at(node)->answers());
  };
  double incomplete = 0;
  double without_quorum = 0;
  for (uint32_t partition = 0; partition < layout.partition_count(); ++partition) {
    const auto is_incomplete = [&](env::NodeId node) {
      return is_down(node) || (lines.contains(node) &&
                               std::ranges::binary_search(lines.at(node)->lacking_in(), partition));
    };
    const auto votes = [&](env::NodeId node) {
      return !is_down(node) && (!lines.contains(node) || Votes(*lines.at(node), partition));
    };
    const std::vector<env::NodeId> replicas = layout.PreferenceList(partition);
    const bool lacks_replica =
        std::ranges::any_of(replicas, is_incomplete) || layout.KeepsChunks(refilling, partition);
    incomplete += lacks_replica ? 1 : 0;
    without_quorum += 2 * std::ranges::count_if(replicas, votes) <= std::ssize(replicas) ? 1 : 0;
  }
  list->Gauge("kvfs_layout_nodes_down", "Members of the layout that this node cannot reach.",
              static_cast<double>(
                  std::ranges::count_if(layout.members(), is_down, &ring::Member::node) +
                  std::ranges::count_if(layout.spec().absentees, is_down, &ring::Member::node)));
  list->Gauge("kvfs_underreplicated_partitions",
              "Partitions with a replica that is on such a node, or lacks chunks.",
              incomplete);
  list->Gauge("kvfs_partitions_without_quorum", "Partitions where no majority can vote.",
              without_quorum);
}

}  // namespace

std::string MethodName(Method method) {
  for (const NamedMethod& named : kNamedMethods) {
    if (named.method == method) {
      return named.name;
    }
  }
  return "other";
}

Result<admin::HintsResponse> DescribeHints(node::ClusterNode* node) {
  admin::HintsResponse hints;
  KVFS_ASSIGN_OR_RETURN(const uint64_t chunks, node->chunks()->HintCount());
  KVFS_ASSIGN_OR_RETURN(const auto unmerged, node->replica()->branches.List({}, kMostUnmerged));
  KVFS_ASSIGN_OR_RETURN(const auto recovering, node->replica()->store.RecoveringPartitions());
  hints.set_recovering_partitions(static_cast<uint32_t>(recovering.size()));
  hints.set_chunks(chunks);
  hints.set_chunks_bound(node->chunks()->max_hints());
  hints.set_unmerged_keys(unmerged.size());
  hints.set_unmerged_changes(node->journal()->Summarize().unmerged);
  hints.set_unmerged_is_more(unmerged.size() == kMostUnmerged);
  for (const auto& [home, count] : node->primary()->Hints()) {
    admin::HomeBehind* const line = hints.add_behind();
    line->set_node_id(home);
    line->set_keys(count);
  }
  return hints;
}

antientropy::RefillMeter::Estimate EstimateRefill(node::ClusterNode* node) {
  antientropy::RefillMeter::Estimate refill;
  if (!node->journal()->is_enabled()) {  // else the journal says what a member lacks
    refill = node->anti_entropy()->GetRefill();
  }
  if (node->layouts()->next() == nullptr) {
    return refill;
  }
  if (const auto moves = node->Transfers(); moves.has_seconds_left()) {
    refill.seconds_left = std::max(refill.seconds_left.value_or(0), moves.seconds_left());
  }
  return refill;
}

void AddNodeMetrics(node::ClusterNode* node, const std::vector<admin::NodeStatus>& surveyed,
                    MetricList* list) {
  const antientropy::RefillMeter::Estimate refill = EstimateRefill(node);
  const auto found = std::ranges::find(surveyed, node->self(), &admin::NodeStatus::node_id);
  const admin::NodeStatus own = found == surveyed.end() ? admin::NodeStatus() : *found;
  list->Gauge("kvfs_missing_chunks", "Estimated chunks that this node has yet to get back.",
              static_cast<double>(std::max(refill.missing_chunks, own.missing_chunks())));
  list->Gauge("kvfs_lagging_partitions", "Partitions in which this node has missed changes.",
              own.lagging_partitions());
  list->Gauge("kvfs_unreachable_datacentres",
              "Datacentres that are up, but that this node cannot reach.",
              own.unreachable_datacentres_size());
  list->Gauge("kvfs_fetch_seconds_left",
              "Estimated time until it has these, and its part of a layout change.",
              static_cast<double>(refill.seconds_left.value_or(0)));
  AddRequests(node->requests(), list);
  if (const auto view = node->view(); view != nullptr) {
    AddMembers(*view, list);
    AddReplicas(node->layouts()->current(), *view, surveyed,
                refill.missing_chunks > 0 ? node->self() : 0, list);
  }
  if (const auto hints = DescribeHints(node); hints.ok()) {
    list->Gauge("kvfs_hinted_chunks", "Chunks awaiting hinted handoff.",
                static_cast<double>(hints->chunks()));
    list->Gauge("kvfs_unmerged_keys",
                "Unmerged partition keys written without a quorum, up to 10,000.",
                static_cast<double>(hints->unmerged_keys()));
    double behind = 0;
    for (const auto& home : hints->behind()) {
      behind += static_cast<double>(home.keys());
    }
    list->Gauge("kvfs_lagging_keys", "Partition keys with writes that another replica has missed.",
                behind);
  }
  if (node->journal()->is_enabled()) {
    AddJournalMetrics(DescribeJournal(node), node->env().clock->WallNanos() / 1'000'000, list);
  }
  if (const auto suspects = node->replica()->store.RecoveringPartitions(); suspects.ok()) {
    list->Gauge("kvfs_rebuilding_partitions", "Partitions being recovered from other replicas.",
                static_cast<double>(suspects->size()));
  }
  list->Counter("kvfs_client_waits_total", "Requests delayed or refused by per-client limits.",
                static_cast<double>(node->clients().held_back()));
  const antientropy::Scrubber::Counts scrubbed = node->scrubber()->GetCounts();
  list->Counter("kvfs_scrub_passes_total", "Background scrubs completed.",
                static_cast<double>(scrubbed.passes));
  if (const auto age = node->scrubber()->AgeSeconds()) {
    list->Gauge("kvfs_scrub_age_seconds", "Seconds since the last background scrub ended.",
                static_cast<double>(*age));
  }
  list->Counter("kvfs_scrub_read_bytes_total", "Bytes read by background scrubs.",
                static_cast<double>(scrubbed.read_bytes));
  list->Counter("kvfs_mended_chunks_total",
                "Damaged or missing chunks repaired from another replica.",
                static_cast<double>(scrubbed.mended_chunks));
  list->Counter("kvfs_mend_failures_total", "Failed attempts to repair damaged data.",
                static_cast<double>(scrubbed.failures));
  const antientropy::AntiEntropy::Counts rounds = node->anti_entropy()->GetCounts();
  list->Counter("kvfs_antientropy_rounds_total", "Anti-entropy rounds completed.",
                static_cast<double>(rounds.rounds));
  list->Counter("kvfs_antientropy_calm_rounds_total",
                "Anti-entropy rounds that found no difference.",
                static_cast<double>(rounds.calm_rounds));
  list->Counter("kvfs_antientropy_healed_total",
                "Partition keys and chunks repaired by anti-entropy.",
                static_cast<double>(rounds.healed));
  list->Counter("kvfs_antientropy_failures_total",
                "Partition keys and chunks that anti-entropy failed to repair.",
                static_cast<double>(rounds.failed));
  list->Counter("kvfs_antientropy_unheard_total",
                "Replicas that were unreachable during an anti-entropy round.",
                static_cast<double>(rounds.unheard));
  if (rounds.last_calm_micros != 0) {
    list->Gauge(
        "kvfs_antientropy_calm_age_seconds",
        "Seconds since the last anti-entropy round that found no difference.",
        static_cast<double>(node->env().clock->MonotonicMicros() - rounds.last_calm_micros) / 1e6);
  }
}

}  // namespace kvfs::ops
