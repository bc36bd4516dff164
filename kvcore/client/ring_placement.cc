#include "kvcore/client/ring_placement.h"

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

}  // namespace

replication::Electorate RingPlacement::ElectorateOf(uint32_t partition) const {
  const auto layouts = view();
  replication::Electorate electorate;
  electorate.homes = layouts->PreferenceList(partition);
  for (ring::ReplicaSet& set : layouts->ReplicaSets(partition)) {
    const ring::Layout& current = layouts->current();
    AddSites(set.layout == current.id() ? current : layouts->newest(), set.nodes,
             &electorate.sites);
    electorate.sets.push_back(std::move(set.nodes));
  }
  electorate.version = layouts->stage().version();
  return electorate;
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
