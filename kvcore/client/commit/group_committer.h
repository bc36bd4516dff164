// GroupCommitter: joins concurrent transactions on one partition key into one transaction, so that
// they share its messages and its sync. A primary runs a key's transactions one at a time, so those
// that arrive while one is in flight would have to wait anyway.
//
// Only transactions on disjoint items are joined. If the group is refused, each runs on its own.
// Thread-safe.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <utility>

#include "kvcore/api/types.h"
#include "kvcore/base/task.h"
#include "kvcore/env/deadline.h"
#include "kvcore/env/scheduler.h"

namespace kvfs::client {

class GroupCommitter {
 public:
  using Sender = std::function<Task<CommitResult>(Txn txn, bool sync, env::Deadline deadline)>;

  // The longest wait for a transaction in flight. Over a slow link, transactions overlap instead.
  static constexpr int64_t kGatherMicros = 2'000;

  GroupCommitter(env::Scheduler* scheduler, Sender sender)
      : scheduler_(scheduler), sender_(std::move(sender)) {}

  // Commits `txn` as the sender would. The members of a group get the same version and state.
  Task<CommitResult> Submit(Txn txn, bool sync, env::Deadline deadline);

 private:
  struct Group;
  struct Key {
    int in_flight = 0;            // includes `open`; the entry is erased at 0
    std::shared_ptr<Group> open;  // the group that still accepts members, or null
  };

  // Waits for more members, sends the group, and passes the result to all members.
  Task<void> Lead(std::shared_ptr<Group> group, env::Deadline deadline);
  // Sends a transaction that Key::in_flight already counts.
  Task<CommitResult> Send(Txn txn, bool sync, env::Deadline deadline);

  env::Scheduler* const scheduler_;
  const Sender sender_;
  std::mutex mutex_;  // guards keys_ and the open groups
  std::map<Bytes, Key> keys_;
};

}  // namespace kvfs::client
