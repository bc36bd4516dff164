// InlineFetcher: gets a file that has come back the inline bytes that this node has withheld
// (client::CopyFilter), from a member that has them. Thread-safe.
#pragma once

#include <functional>
#include <utility>

#include "kvcore/journal/state/shared.h"

namespace kvfs::journal {

class InlineFetcher {
 public:
  // `new_id` returns a number that no actor has.
  InlineFetcher(const Shared& shared, std::function<uint64_t()> new_id)
      : shared_(shared), new_id_(std::move(new_id)) {}

  // Does nothing for a file that lacks no bytes. Fails with kNotFound if no reachable member has
  // them.
  Task<Status> Fetch(client::ChunkRef file);
  // Answers a peer's Fetch().
  Result<Bytes> Serve(const pb::InlineRequest& request) const;

 private:
  Task<Status> FetchFrom(env::NodeId peer, client::ChunkRef file);

  const Shared shared_;
  const std::function<uint64_t()> new_id_;
};

}  // namespace kvfs::journal
