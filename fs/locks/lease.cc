#include "fs/locks/lease.h"

#include <algorithm>
#include <utility>

namespace kvfs::fs {

void ObservedLeases::Observe(const std::map<uint64_t, LockSession>& sessions, int64_t now) {
  std::map<uint64_t, Seen> seen;
  for (const auto& [session, state] : sessions) {
    const auto before = seen_.find(session);
    const bool is_same = before != seen_.end() && before->second.state == state;
    seen[session] = is_same ? before->second : Seen{state, now};
  }
  seen_ = std::move(seen);
}

std::optional<int64_t> ObservedLeases::EndOf(uint64_t session, int64_t awake_since) const {
  const auto found = seen_.find(session);
  if (found == seen_.end()) {
    return std::nullopt;
  }
  const Seen& seen = found->second;
  return std::max(seen.since, awake_since) + int64_t{seen.state.lease_millis} * 1000;
}

}  // namespace kvfs::fs
