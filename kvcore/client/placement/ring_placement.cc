#include "kvcore/client/placement/ring_placement.h"

#include <algorithm>
#include <string>
#include <utility>

namespace kvfs::client {
namespace {

void AddSites(const ring::Layout& layout, const std::vector<env::NodeId>& homes,
              std::vector<replication::Electorate::Site>* sites) {
  const auto first = static_cast<ptrdiff_t>(sites->size());  // those before are of another layout
  for (const env::NodeId home : homes) {
    const std::string& datacentre = layout.FindMember(home)->datacentre;
    auto site = std::find_if(sites->begin() + first, sites->end(),
                             [&](const auto& one) { return one.datacentre == datacentre; });
    if (site == sites->end()) {
      site = sites->insert(site, {datacentre, {}});
    }
    site->homes.push_back(home);
  }
}

using ReplicasIn = std::vector<env::NodeId> (ring::Layout::*)(uint32_t) const;

replication::Electorate ElectorateIn(const ring::RingView& view, ReplicasIn replicas,
                                     uint32_t partition) {
  replication::Electorate electorate;
  for (const ring::Layout* const layout : {&view.current(), view.next()}) {
    if (layout == nullptr) {
      break;
    }
    const auto& set = electorate.sets.emplace_back((layout->*replicas)(partition));
    AddSites(*layout, set, &electorate.sites);
    for (const env::NodeId node : set) {
      if (!electorate.Includes(node)) {
        electorate.homes.push_back(node);
      }
    }
  }
  electorate.version = view.stage().version();
  return electorate;
}

}  // namespace

replication::Electorate RingPlacement::ElectorateOf(uint32_t partition) const {
  return ElectorateIn(*view(), &ring::Layout::PreferenceList, partition);
}

replication::Electorate RingPlacement::ChunkElectorateOf(uint32_t partition) const {
  return ElectorateIn(*view(), &ring::Layout::ChunkReplicas, partition);
}

std::vector<env::NodeId> RingPlacement::FallbacksOf(uint32_t partition) const {
  const auto layouts = view();
  const std::vector<env::NodeId> keepers = layouts->Keepers();  // whom a client's sync reaches
  std::vector<env::NodeId> fallbacks = layouts->Fallbacks(partition, SIZE_MAX);
  std::erase_if(fallbacks,
                [&](env::NodeId node) { return !std::ranges::binary_search(keepers, node); });
  return fallbacks;
}

bool RingPlacement::Replace(ring::RingView view) {
  auto next = std::make_shared<const ring::RingView>(std::move(view));
  std::lock_guard lock(mutex_);
  if (next->stage().version() <= view_->stage().version()) {
    return false;
  }
  view_ = std::move(next);
  return true;
}

}  // namespace kvfs::client
