// CommitTracker: follows the steps of two-phase commits as they reach one replica, and finds the
// keys that lag. A key lags if the replica shows a commit's writes elsewhere, but has neither those
// writes nor an intent in that key.
//
// A state machine without I/O. Not thread-safe.
#pragma once

#include <deque>
#include <set>
#include <vector>

#include "kvcore/client/commit/intent.h"

namespace kvfs::journal {

class CommitTracker {
 public:
  // Older commits are forgotten.
  static constexpr size_t kMaxCommits = 256;

  // Both return the keys that may lag from now on. `intents` are those that the transaction has
  // stored, or all that the key has after the state transfer.
  std::set<Bytes> OnTransaction(const replication::pb::ApplyRequest& transaction,
                                const std::vector<client::Intent>& intents);
  std::set<Bytes> OnTransfer(const Bytes& pk, const std::vector<client::Intent>& intents);

 private:
  struct Commit {
    replication::OpId op;
    std::set<Bytes> prepared;  // keys whose intent is here
    std::set<Bytes> awaited;   // keys without any step here, until the commit is visible
  };

  void AddIntents(const Bytes& pk, const std::vector<client::Intent>& intents);

  std::deque<Commit> commits_;  // oldest first
};

}  // namespace kvfs::journal
