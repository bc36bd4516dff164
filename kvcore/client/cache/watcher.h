// Watcher: has the nodes tell a client what others change in the partitions that it uses. An
// accelerator: what is told may be late, twice, or not at all, and then there are the time-outs
// of whoever keeps what he has read.
//
// What others change before the nodes know whom to tell is told by nobody: so once they do, all
// that was used until then counts as changed.
//
// Owned by the client; what it is built from is borrowed. Thread-safe. Until there is a listener
// nothing is asked for.
#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <vector>

#include "kvcore/api/client.h"
#include "kvcore/env/clock.h"
#include "kvcore/env/task_set.h"
#include "kvcore/model/peers.h"

namespace kvfs::client {

struct WatcherOptions {
  int64_t renew_micros = 10'000'000;   // the nodes forget after 30 s. 100 ms .. 10 s
  int64_t forget_micros = 60'000'000;  // partitions not used for so long are left out. 1 s .. 1 h
  int64_t batch_micros = 20'000;       // between requests because of newly used ones. 0 .. 1 s
  int64_t ask_micros = 2'000'000;      // time-out of one request. 10 ms .. 10 s
  // Partition keys remembered until the nodes know that they are used; of more, all count as
  // changed. 1 .. 1 M
  size_t max_unsure = 10'000;
};

class Watcher {
 public:
  struct Parts {
    std::function<std::vector<env::NodeId>()> nodes;  // of this moment
    replication::Peers* peers = nullptr;
    env::Clock* clock = nullptr;
    env::Scheduler* scheduler = nullptr;
  };
  Watcher(const WatcherOptions& options, uint32_t partition_bits, uint64_t session, Parts parts);
  ~Watcher();

  // Called from then on, in the course of other calls or as a foreground task; must not wait. An
  // empty one ends it: no call runs after that returns.
  void SetListener(ChangeListener listener);
  // Something of the pk is about to be read or written.
  void Used(ByteView pk);
  // What a node says, one way; not trusted.
  void Take(env::NodeId from, ByteView body);
  // This client itself has done what another one began: its listener is told too.
  void Tell(const std::vector<Change>& changes);

  // Nothing is asked for, and no listener is called, any more.
  Task<void> Close();

 private:
  struct Node {
    Bytes partitions;      // that it tells of; a bitmap
    bool asking = false;   // one request at a time: the last one counts
    bool again = false;    // there is more to ask for since
    bool missing = false;  // has not answered: what it may have done meanwhile nobody knows
  };

  // Asks all nodes when there is something new to ask for, and again and again.
  Task<void> Loop();
  void Ask(int64_t now_micros);
  Task<void> AskNode(env::NodeId node);
  // What counts as changed now that a node has answered, or has not.
  std::vector<Change> Answered(env::NodeId node, Bytes partitions, bool ok);
  // REQUIRES mutex_ held, for the two below. Something of the partition is used that not all nodes
  // tell of yet.
  void NoteUnsure(uint32_t partition, ByteView pk);
  bool AllTellOf(uint32_t partition) const;

  const WatcherOptions options_;
  const uint32_t partition_bits_;
  const uint64_t session_;
  const Parts parts_;
  // When each partition was last used; 0: never.
  const std::unique_ptr<std::atomic<int64_t>[]> used_;
  // Of which all nodes tell that answer. Written with mutex_ held.
  const std::unique_ptr<std::atomic<bool>[]> sure_;
  std::atomic<bool> is_watching_{false};
  std::mutex telling_;  // held while the listener is called; guards it; before mutex_
  ChangeListener listener_;
  std::mutex mutex_;  // guards the rest
  bool closing_ = false;
  bool has_news_ = false;  // partitions that the nodes were not asked for yet
  Bytes wanted_;           // a bitmap; empty: nothing was asked for yet
  std::map<env::NodeId, Node> nodes_;
  std::map<uint32_t, std::set<Bytes>> unsure_;  // pks used, of partitions that are not sure
  size_t unsure_pks_ = 0;
  env::Completion<bool> wake_;                 // what the loop waits for
  std::map<env::NodeId, uint64_t> sequences_;  // of the last notice
  env::TaskSet tasks_;
};

}  // namespace kvfs::client
