#include "kvcore/ops/convergence.h"

#include <algorithm>
#include <utility>

#include "kvcore/base/plural.h"

namespace kvfs::ops {

bool Convergence::KeysMatch() const { return differ_in_keys == 0 && comparison.silent().empty(); }

bool Convergence::KeysAndChunksMatch() const { return KeysMatch() && differ_in_chunks == 0; }

bool Convergence::MayLackContent() const {
  return is_refilling || is_checking_content || has_lost_content;
}

bool Convergence::IsQuiescent() const {
  return KeysMatch() && pending_handoffs == 0 && recovering == 0 && comparison.to_settle() == 0;
}

Convergence AssessConvergence(admin::CompareHomesResponse comparison,
                              const std::vector<admin::HintsResponse>& hints) {
  Convergence result{.comparison = std::move(comparison)};
  for (const auto& partition : result.comparison.partitions()) {
    result.differ_in_keys += partition.differs_in_keys() ? 1 : 0;
    result.differ_in_chunks += partition.differs_in_chunks() ? 1 : 0;
  }
  for (const admin::HintsResponse& of_node : hints) {
    result.pending_handoffs +=
        of_node.chunks() + of_node.unmerged_keys() + of_node.unmerged_changes();
    result.is_refilling |= of_node.may_lack_chunks() && result.differ_in_chunks > 0;
    result.is_checking_content |= of_node.content_check() == admin::CONTENT_CHECK_PENDING;
    result.has_lost_content |= of_node.content_check() == admin::CONTENT_CHECK_FOUND_LOSS;
    result.recovering += of_node.recovering_partitions();
  }
  return result;
}

bool RepairFoundNothing(const Status& status, const admin::RepairResponse& round) {
  if (!status.ok()) {
    // If a node that is down holds replicas, its peers count it in `unheard`.
    return status.code() == Code::kUnavailable;
  }
  return round.healed() + round.failed() + round.unheard() == 0;
}

std::string DescribeFileLag(const admin::ExplainResponse& file,
                            const admin::ExplainKeyResponse& record) {
  if (file.dirty_bytes() > 0) {
    return Plural(file.dirty_bytes(), "byte is", "bytes are") + " not yet written back";
  }
  for (const auto& replica : record.homes()) {
    if (!file.holders().empty() && !std::ranges::contains(file.holders(), replica.node_id())) {
      return "node " + std::to_string(replica.node_id()) + " has not received it";
    }
    if (!replica.answers() || replica.behind()) {
      return "node " + std::to_string(replica.node_id()) +
             (replica.answers() ? " has outdated metadata" : " is unreachable");
    }
  }
  const auto lagging = std::count_if(
      file.chunks().begin(), file.chunks().end(),
      [](const auto& chunk) { return chunk.lacking_size() + chunk.silent_size() > 0; });
  return lagging == 0 ? std::string()
                      : Plural(static_cast<uint64_t>(lagging), "chunk is", "chunks are") +
                            " not confirmed on all replicas";
}

}  // namespace kvfs::ops
