// Roster: what the cluster's list of keys says about its members. Any one machine can change it,
// and the layout follows when a majority is on (doc/design/members.md). A value.
#pragma once

#include <cstdint>
#include <map>
#include <set>

#include "kvcore/env/message_bus.h"

namespace kvfs::journal {

// How much content a machine keeps. The numbers are stored.
enum class Storage : uint8_t {
  kUnlisted = 0,  // the layout decides, also whether it is a member
  kThin = 1,
  kFilling = 2,  // it is to hold all content, and may still lack some
  kFull = 3,
};

struct Roster {
  std::map<env::NodeId, Storage> listed;  // members, whether or not they vote
  // No members, although they may still count as voters; with the time in milliseconds since 1970.
  std::map<env::NodeId, int64_t> removed;
  // The nodes from which nothing is accepted but requests and their progress, also removed ones.
  std::set<env::NodeId> read_only;
  std::map<env::NodeId, int64_t> joined;  // when each was first let in, in the same unit as above

  bool IsReadOnly(env::NodeId node) const { return read_only.contains(node); }
  Storage StorageOf(env::NodeId node) const {
    const auto found = listed.find(node);
    return found == listed.end() ? Storage::kUnlisted : found->second;
  }
  int64_t JoinedAt(env::NodeId node) const {
    const auto found = joined.find(node);
    return found == joined.end() ? 0 : found->second;
  }
  bool operator==(const Roster&) const = default;
};

}  // namespace kvfs::journal
