// LinkTable: which members cannot reach each other, as far as their reports say. Pure.
#pragma once

#include <map>
#include <set>
#include <vector>

#include "kvcore/env/message_bus.h"

namespace kvfs::journal {

class LinkTable {
 public:
  // Replaces the peer's report. Returns whether it has changed.
  bool Take(env::NodeId peer, const std::set<env::NodeId>& unreachable);

  // Moves the *hubs*, which reach all running members, to the front. `connected` are the peers that
  // answer `self`. A member that no node reaches is off, and changes nothing.
  void PutHubsFirst(env::NodeId self, const std::set<env::NodeId>& connected,
                    std::vector<env::NodeId>* members) const;
  // Whether the peer's last report says that it reaches `node`.
  bool Reaches(env::NodeId peer, env::NodeId node) const;

 private:
  std::map<env::NodeId, std::set<env::NodeId>> unreachable_;  // by reporting peer
};

}  // namespace kvfs::journal
