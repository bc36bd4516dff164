#include "kvcore/node/rpc/round_trips.h"

#include <algorithm>
#include "kvcore/node/rpc/lanes.h"

namespace kvfs::node {
namespace {

// How many round trips of its own the receiver may need for a request.
int NestedTrips(replication::Method method) {
  using enum replication::Method;
  switch (method) {
    case kInstall:
    case kBranchInstall:
      return 3;
    case kSubmit:
    case kRead:
    case kRepair:
    case kMerge:
    case kMergeNow:
      return 6;  // to become primary, recover the key and commit
    default:
      return 0;
  }
}

}  // namespace

void RoundTrips::NoteReply(env::NodeId node, int64_t took, bool is_ping) {
  if (is_ping) {
    Link& link = links_[node];
    link.last_ping = std::min(took, kMaxMicros);
    link.path = std::min(link.last_ping, (link.path + link.last_ping) / 2);
  } else if (const auto link = links_.find(node); link != links_.end()) {
    link->second.path = std::min(link->second.path, took);
  }
}

void RoundTrips::NotePage(env::NodeId node, int64_t took) {
  constexpr int64_t kMaxPageMicros = 60'000'000;
  int64_t& page = links_[node].page;
  page = std::min(std::max(page / 2, 2 * took), kMaxPageMicros);
}

int64_t RoundTrips::To(env::NodeId node) const {
  const auto link = links_.find(node);
  return link == links_.end() ? 0 : link->second.path;
}

int64_t RoundTrips::Allowance(env::NodeId node, replication::Method method) const {
  const auto link = links_.find(node);
  const Link known = link == links_.end() ? Link() : link->second;
  const int64_t there_and_back = known.last_ping + (IsPage(method) ? known.page : 0);
  const int nested = NestedTrips(method);
  // The longest link is the best guess at the receiver's own.
  return there_and_back + (nested == 0 ? 0 : nested * Longest());
}

int64_t RoundTrips::Longest() const {
  int64_t longest = 0;
  for (const auto& [node, link] : links_) {
    longest = std::max(longest, link.path);
  }
  return longest;
}

}  // namespace kvfs::node
