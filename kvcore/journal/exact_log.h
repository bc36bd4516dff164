// ExactLog: puts the commits of strong directories and quorum mounts into one order, so that each
// is checked against all that precede it (doc/design/local-first.md).
//
// One item of the trunk holds the latest *exact record*. A member drafts the next one on its tree,
// and replaces the item on condition that it is unchanged. No node applies the record before that,
// and a majority holds all that it depends on, the previous exact record included.
//
// Borrows its parts. Thread-safe.
#pragma once

#include "kvcore/api/client.h"
#include "kvcore/journal/replicator.h"

namespace kvfs::journal {

class ExactLog {
 public:
  ExactLog(Replicator* replicator, client::Client* trunk)
      : replicator_(replicator),
        shared_(replicator->shared()),
        trunk_(trunk),
        commit_lock_(shared_.scheduler) {}

  // Waits until this node's tree has every exact commit, and every record that a majority had, as
  // of the call. Returns the version of the item. Fails with kUnavailable without a majority.
  Task<Result<client::VersionId>> Confirm(int64_t deadline);
  // Fails as Client::Submit does. Earlier records of this node must have put the commit's chunks.
  Task<client::CommitResult> Commit(const client::Commit* commit, Author author, int64_t deadline);

 private:
  Task<Status> ApplyDecided(const pb::Record* record, const client::Commit* own, int64_t deadline);
  Task<Status> Decide(const pb::Record* record, client::VersionId previous, bool may_use_reserve);
  // Returns nullopt if another member's record was decided first.
  Task<std::optional<client::CommitResult>> TryCommit(const client::Commit* commit, Author author,
                                                      int64_t deadline);

  Replicator* const replicator_;
  const Shared& shared_;
  client::Client* const trunk_;

  env::AsyncMutex commit_lock_;  // guards last_
  // Of this object's last decided record. It has an actor of its own, so the node's other records
  // never wait for a decision.
  Dot last_;
};

}  // namespace kvfs::journal
