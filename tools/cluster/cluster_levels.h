// ClusterLevels: how many nodes have to agree on what a mount reads, and to hold what it writes. A
// value.
#pragma once

#include <optional>
#include <string>

#include "kvcore/replication/quorum/level.h"

namespace kvfs::tools {

struct ClusterLevels {
  std::optional<replication::Level> read;  // none: a majority, and names may be a moment old
  replication::Level write = replication::Level::kQuorum;
  std::string datacentre;  // where this machine stands; empty: in the only one there is
  bool continues_without_quorum = false;  // both sides of a network partition may change a directory

  bool IsDefault() const {
    return !read.has_value() && write == replication::Level::kQuorum && datacentre.empty();
  }
};

}  // namespace kvfs::tools
