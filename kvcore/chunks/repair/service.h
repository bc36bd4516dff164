// Service: answers what peers ask to find out what they hold differently. Borrowed store, no
// state; thread-safe.
#pragma once

#include <functional>

#include "kvcore/chunks/repair/merkle_store.h"
#include "kvcore/chunks/repair/messages.h"
#include "kvcore/model/peers.h"

namespace kvfs::antientropy {

struct ServiceOptions {
  uint64_t page_bytes = 256u << 10;  // of what places hold, told at a time; a place is told whole
  // References that this node is about to drop, at once or with their deleted file. Peers are not
  // shown them: one that has dropped them already would fetch them again, and keep them. May be
  // empty.
  std::function<Result<bool>(const replication::ChunkId&, const replication::ChunkRef&)>
      is_being_dropped{};
};

class Service {
 public:
  explicit Service(MerkleStore* store, const ServiceOptions& options = {})
      : options_(options), store_(store) {}

  static bool Serves(replication::Method method) {
    return method == replication::Method::kSums || method == replication::Method::kPlaces;
  }
  // REQUIRES: Serves(method).
  Result<Bytes> Handle(replication::Method method, ByteView body) const;

  // The same for the node itself. `places` are of the tree asked for; at least one is told of.
  Result<pb::PlacesReply> List(const pb::PlacesRequest& request) const { return List(request, {}); }

 private:
  using Filter = decltype(ServiceOptions::is_being_dropped);
  Result<pb::PlacesReply> List(const pb::PlacesRequest& request, const Filter& is_hidden) const;

  const ServiceOptions options_;
  MerkleStore* const store_;
};

}  // namespace kvfs::antientropy
