// Committer: takes a commit to where it is decided. That is this node's journal, except for strong
// directories, which go to the ExactLog, and for locks, which go to the trunk.
//
// Borrows its parts. Thread-safe.
#pragma once

#include <map>

#include "kvcore/journal/exact_item.h"
#include "kvcore/journal/exact_log.h"
#include "kvcore/journal/state/unsent_inodes.h"

namespace kvfs::journal {

inline client::CommitResult FailedCommit(Status status) {
  client::CommitResult result;
  result.status = std::move(status);
  return result;
}

class Committer {
 public:
  struct Options {
    bool sync_majority = false;  // as in LocalFirstOptions
    int64_t timeout_micros = 0;
  };
  struct Parts {
    Replicator* replicator = nullptr;
    Trunk::Session* trunk = nullptr;
    ExactLog* exact = nullptr;
    UnsentInodes* unsent = nullptr;
    client::Client* chunks = nullptr;  // reads those that this node lacks
  };
  enum class Order : uint8_t {
    kExact,          // fails without a majority
    kExactIfStrong,  // waits a few seconds for a majority then
  };

  Committer(const Options& options, const Parts& parts)
      : options_(options), parts_(parts), shared_(parts.replicator->shared()) {}

  // As Client::Submit(). The node must have its tree.
  Task<client::CommitResult> Submit(client::Commit* commit, Author author, Order order);
  // With `sync_majority`, waits until the other members have this node's commits.
  Task<Status> AwaitPeers();

 private:
  int64_t Deadline() const { return shared_.Now() + options_.timeout_micros; }

  Task<client::CommitResult> SubmitExact(client::Commit* commit, Author author, Order order);
  Task<client::CommitResult> SubmitLock(const client::Commit* commit, Author author, Order order);
  // Fails with kConflict unless the item has the version that the commit asserts.
  Result<ExactItem> ReadLock(const client::Commit& commit) const;
  // Changes a lock without a majority, when it is this node's turn.
  Task<client::CommitResult> AppendLock(const client::Commit* commit, Author author);
  // Appends the commit to the journal, after getting the chunks that it refers to.
  Task<client::CommitResult> SubmitWithChunks(client::Commit* commit, Author author);
  Task<client::CommitResult> Append(const client::Commit* commit, MissingChunks missing,
                                    Author author);
  // Fetches the chunks that the commit refers to and this node lacks into `bytes`.
  Task<Status> SupplyChunks(client::Commit* commit, std::map<client::ChunkId, Bytes>* bytes);

  const Options options_;
  const Parts parts_;
  const Shared& shared_;
};

}  // namespace kvfs::journal
