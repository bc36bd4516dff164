// The options that all commands of kvfs-admin share: which store or node to ask, and how.
#pragma once

#include <string>

#include "tools/common/os/secrets.h"

namespace kvfs::tools {

struct AdminFlags {
  std::string store;    // as the user named it: data directory or mount point; may be empty
  std::string peer;     // a node of a cluster, "host:port"; empty: `store` is meant
  std::string cluster;  // its name
  std::string key;      // files of keys, where the cluster has some
  std::string allow;
  KeySource encryption;  // of a data directory that is read without its daemon
  bool json = false;
};

}  // namespace kvfs::tools
