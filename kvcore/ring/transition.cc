#include "kvcore/ring/transition.h"

namespace kvfs::ring {

std::set<uint32_t> StillMoving(const RingView& view, const Moved& moved,
                               const std::function<bool(NodeId)>& is_alive, bool chunks_need_majority) {
  std::set<uint32_t> still;
  const Layout* const next = view.next();
  for (uint32_t partition = 0; next != nullptr && partition < next->partition_count();
       ++partition) {
    if (!view.Moves(partition)) {
      continue;
    }
    const auto are_waiting = [&](const std::vector<NodeId>& replicas) {
      size_t have = 0;
      for (const NodeId node : replicas) {
        const auto found = moved.find(node);
        if (found != moved.end() && found->second.contains(partition)) {
          ++have;
        } else if (is_alive(node)) {
          return true;
        }
      }
      return have <= replicas.size() / 2;
    };
    if (are_waiting(next->PreferenceList(partition)) ||
        (chunks_need_majority && view.MovesChunks(partition) && are_waiting(next->ChunkReplicas(partition)))) {
      still.insert(partition);
    }
  }
  return still;
}

}  // namespace kvfs::ring
