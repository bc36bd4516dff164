// SiteRelay: one message to each remote site. What several homes there are to be asked goes to one
// of them, which asks the others and answers for all. Whom it does not answer for has to be asked
// directly, so nothing depends on it.
//
// Owned by whoever asks homes; borrows the peers. Thread-safe.
#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <string_view>
#include <vector>

#include "kvcore/model/peers.h"
#include "kvcore/proto/replication.pb.h"
#include "kvcore/replication/quorum/placement.h"

namespace kvfs::replication {

// Of those that answered, by node.
using SiteAnswers = std::map<env::NodeId, Bytes>;

class SiteRelay {
 public:
  // Each home once: those of a remote site together, those in `datacentre` one by one. Without
  // `datacentre`, all are.
  static std::vector<std::vector<env::NodeId>> Groups(const Electorate& electorate,
                                                      std::string_view datacentre);

  explicit SiteRelay(Peers* peers) : peers_(peers) {}

  // The same request to all of `homes`, which stand in one site: two at least. `method` is one that
  // IsRelayed.
  Task<SiteAnswers> Call(std::vector<env::NodeId> homes, Method method, Bytes body,
                         int64_t timeout_micros);
  // The same, through the first of `homes`, wherever the others stand.
  Task<Result<SiteAnswers>> CallThroughFirst(std::vector<env::NodeId> homes, Method method,
                                             Bytes body, int64_t timeout_micros);

 private:
  Peers* const peers_;
  std::atomic<size_t> turn_{0};  // another home stands in after one that did not answer
};

// The other end. `answer` is how this node, `self`, answers a request itself.
Task<Result<Bytes>> AnswerForSite(pb::RelayRequest request, env::NodeId self,
                                  std::function<Task<Result<Bytes>>(Method, Bytes)> answer,
                                  Peers* peers);

}  // namespace kvfs::replication
