// TreeServer: reads and commits on this node's derived tree for clients that have none, such as
// quorum mounts (doc/design/local-first.md). client::TreeClient is the other end.
//
// Owned by the node; borrows the replicator. Thread-safe.
#pragma once

#include <atomic>
#include <functional>
#include <memory>

#include "kvcore/journal/local_first_client.h"
#include "kvcore/proto/tree.pb.h"

namespace kvfs::journal {

class TreeServer {
 public:
  using Opener = std::function<Task<Result<std::unique_ptr<LocalFirstClient>>>(LocalFirstOptions)>;

  // `open` is called at the first request.
  TreeServer(Replicator* replicator, Opener open)
      : replicator_(replicator),
        shared_(replicator->shared()),
        open_(std::move(open)),
        open_lock_(shared_.scheduler) {}

  static bool Serves(replication::Method method);
  // Returns whether the body of a kTreeRead asks to change this node's history.
  bool ChangesHistory(const Bytes& body) const;
  // `realm` is what the sender is restricted to. It gets no history from before `joined_millis`.
  Task<Result<Bytes>> Handle(replication::Method method, Bytes body, replication::Realm realm,
                             int64_t joined_millis);
  // Call it when no request runs any more.
  Task<void> Close();

 private:
  Task<Result<LocalFirstClient*>> OpenClient();
  // Waits until this node can meet the terms, and says in `served` whether it has a majority.
  Task<Result<LocalFirstClient*>> Admit(const replication::pb::TreeTerms* terms,
                                        replication::pb::TreeService* served);
  Task<bool> HasMajority();
  // Whether the members that a wide level asks for are reachable and have `records`.
  bool MeetsLevel(const replication::pb::TreeTerms& terms, const Frontier& records) const;
  Task<Status> AwaitLevel(const replication::pb::TreeTerms* terms);
  Task<Status> TellSeen(const replication::pb::TreeTerms* terms,
                        replication::pb::TreeService* served);

  Task<Result<replication::pb::TreeReadReply>> Read(replication::pb::TreeReadRequest request,
                                                    replication::Realm realm);
  Task<Status> BringUpToDate(LocalFirstClient* client,
                             const replication::pb::TreeReadRequest* request, bool is_degraded);
  Task<Result<Bytes>> AskHistory(const replication::pb::TreeReadRequest* request,
                                 replication::Realm realm, int64_t joined_millis);
  Task<Status> ListJobs(LocalFirstClient* client,
                        const replication::pb::TreeReadRequest::Jobs* wanted,
                        replication::Realm realm, replication::pb::TreeReadReply* reply);
  Task<Result<replication::pb::TreeCommitReply>> Commit(replication::pb::TreeCommitRequest request,
                                                        replication::Realm realm);
  int64_t Deadline() const;

  Replicator* const replicator_;
  const Shared& shared_;
  const Opener open_;
  env::AsyncMutex open_lock_;  // guards client_
  std::unique_ptr<LocalFirstClient> client_;
  // When a request first found no majority under that connectivity.
  struct Cut {
    uint64_t connectivity = 0;
    int64_t micros = 0;
  };
  std::mutex mutex_;
  Cut cut_since_;
};

}  // namespace kvfs::journal
