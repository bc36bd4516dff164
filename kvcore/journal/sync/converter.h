// Converter: the background job that gives a store its derived tree, and removes the old items once
// all members have them (doc/design/converting.md). It needs no other machine.
//
// Converting is a join of the base with this store's own items, so an interrupted run leaves
// nothing to undo. Thread-safe.
#pragma once

#include <atomic>
#include <functional>
#include <mutex>
#include <string>

#include "kvcore/journal/convert/base_store.h"
#include "kvcore/journal/log/keys.h"
#include "kvcore/journal/state/log_syncer.h"
#include "kvcore/journal/sync/trunk.h"

namespace kvfs::journal {

class Converter {
 public:
  struct Parts {
    LogSyncer* syncer = nullptr;
    Trunk* trunk = nullptr;
    std::function<void()> on_converted;           // must not wait
    std::function<void(const std::string&)> log;  // may be empty
  };
  struct Progress {
    uint64_t done = 0;  // partition keys
    uint64_t total = 0;
  };

  Converter(const Shared& shared, Parts parts) : shared_(shared), parts_(std::move(parts)) {}

  // Fails with kNoSpace if the conversion would not fit on the disk. It changes nothing.
  Task<Status> CheckSpace();
  // Returns when nothing is left to do, or the node stops.
  Task<void> Run();

  // Returns why the last attempt has failed, unless waiting will mend that.
  Status failure() const;
  Progress progress() const { return {.done = done_, .total = total_}; }

 private:
  bool IsAgreed() const;
  // Repeats `step` until it succeeds. Returns false if the node stops.
  Task<bool> Insist(const env::JobKind* kind, Task<Status> (Converter::*step)());
  Task<Status> Convert();
  Task<Status> ConvertKeys(const OldKeys* keys);
  Task<Status> JoinParts(std::vector<BasePart>* parts);
  Task<Status> RetireIfAgreed();
  Task<Status> EraseOldItems();
  Task<Status> EraseTable(Table table);
  void Log(const std::string& line) const;

  const Shared shared_;
  const Parts parts_;
  mutable std::mutex mutex_;  // guards failure_
  Status failure_;
  std::atomic<bool> has_space_{false};
  std::atomic<uint64_t> done_{0};
  std::atomic<uint64_t> total_{0};
};

}  // namespace kvfs::journal
