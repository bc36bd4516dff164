#include "tools/admin/render/ring_strips.h"

#include <algorithm>
#include <map>

namespace kvfs::tools {
namespace {

constexpr uint32_t kStretches = 64;

}  // namespace

std::string RingStrips(const ring::Layout& layout) {
  const uint32_t stretches = std::min(kStretches, layout.partition_count());
  const uint32_t each = layout.partition_count() / stretches;
  std::map<ring::NodeId, std::string> strips;
  for (const ring::Member& member : layout.members()) {
    strips[member.node] = std::string(stretches, '.');
  }
  for (uint32_t stretch = 0; stretch < stretches; ++stretch) {
    std::map<ring::NodeId, uint32_t> held;  // partitions that each node comes first for
    for (uint32_t partition = stretch * each; partition < (stretch + 1) * each; ++partition) {
      const auto homes = layout.PreferenceList(partition);
      for (const ring::NodeId node : homes) {
        held[node] += node == homes.front() ? 1 : 0;
      }
    }
    const auto first = std::max_element(
        held.begin(), held.end(), [](const auto& a, const auto& b) { return a.second < b.second; });
    for (const auto& [node, primaries] : held) {
      strips[node][stretch] = node == first->first ? '#' : '+';
    }
  }
  std::string out = "ring positions by node: # primary, + other replica, . no replica\n";
  for (const auto& [node, strip] : strips) {
    const std::string number = std::to_string(node);
    out +=
        std::string(number.size() < 6 ? 6 - number.size() : 0, ' ') + number + "  " + strip + "\n";
  }
  return out;
}

}  // namespace kvfs::tools
