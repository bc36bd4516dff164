// LinkTable: which members cannot reach each other, as far as their reports say. Pure.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <vector>

#include "kvcore/env/message_bus.h"

namespace kvfs::journal {

class LinkTable {
 public:
  // Replaces the peer's report. Returns whether it has changed.
  bool Take(env::NodeId peer, const std::set<env::NodeId>& unreachable, int64_t now);

  // Returns since when one of two peers reports the other as unreachable, if it does.
  std::optional<int64_t> ApartSince(env::NodeId a, env::NodeId b) const;

  // Moves the *hubs*, which reach all running members, to the front. `connected` are the peers that
  // answer `self`. A member that no node reaches is off, and changes nothing.
  void PutHubsFirst(env::NodeId self, const std::set<env::NodeId>& connected,
                    std::vector<env::NodeId>* members) const;

 private:
  bool ReportsUnreachable(env::NodeId peer, env::NodeId other) const;

  // By reporting peer. Peers of earlier releases have no entry.
  std::map<env::NodeId, std::map<env::NodeId, int64_t>> unreachable_since_;
};

}  // namespace kvfs::journal
