// Membership: the roster, as far as a vault needs it. The node implements it, because it knows how
// lists of keys merge. Thread-safe.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "kvcore/base/bytes.h"
#include "kvcore/base/status.h"
#include "kvcore/base/task.h"
#include "kvcore/env/message_bus.h"
#include "kvcore/proto/vault.pb.h"

namespace kvfs::journal::vault {

struct Machine {
  Bytes key;  // public, of X25519
  std::string name;
};

struct Machines {
  std::map<env::NodeId, Machine> members;  // without the read-only ones
  std::map<env::NodeId, Bytes> read_only_keys;
  std::vector<Bytes> removed_keys;  // also the suspended and the replaced ones
};

class Membership {
 public:
  virtual ~Membership() = default;

  virtual pb::Roster Encode() const = 0;
  // Returns the machines as they would be after merging `others`, which may be empty.
  virtual Result<Machines> With(const std::vector<const pb::Roster*>& others) const = 0;
  // Makes the roster durable, and puts it in force.
  virtual Task<Status> Merge(pb::Roster roster) = 0;
};

}  // namespace kvfs::journal::vault
