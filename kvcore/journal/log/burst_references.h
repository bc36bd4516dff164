// BurstReferences: what the commits of a burst together do to chunk references. Pure.
#pragma once

#include <map>
#include <set>
#include <utility>
#include <vector>

#include "kvcore/journal/log/record.h"

namespace kvfs::journal {

class BurstReferences {
 public:
  // Adds the puts of one commit, and then its drops.
  void Add(const pb::Record& commit);
  // Whether the latest change of the reference is a put.
  bool Puts(const replication::ChunkId& id, const replication::ChunkRef& ref) const;

  // Adds the latest change of each reference to `record`. Returns the references that it leaves
  // out, because they have come and gone within the burst: no other node needs to hear of them.
  std::vector<pb::Reference> AddTo(pb::Record* record) const;

 private:
  struct Change {
    bool is_put = false;
    bool is_new = false;  // the reference did not exist before the burst
  };

  std::map<std::pair<replication::ChunkRef, replication::ChunkId>, Change> changes_;
  std::set<replication::ChunkId> new_chunks_;
};

}  // namespace kvfs::journal
