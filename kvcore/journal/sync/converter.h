// Converter: the background job that gives a store its derived tree, and removes the old items once
// all members have them (doc/design/converting.md). It needs no other machine.
//
// Converting is a join of the base with this store's own items, so an interrupted run leaves
// nothing to undo. Thread-safe.
#pragma once

#include <atomic>
#include <functional>
#include <string>

#include "kvcore/journal/convert/base_store.h"
#include "kvcore/journal/sync/log_syncer.h"
#include "kvcore/journal/sync/shared.h"

namespace kvfs::journal {

class Converter {
 public:
  struct Parts {
    LogSyncer* syncer = nullptr;
    // Makes this node refuse transactions on the old items. Returns when none is running.
    std::function<Task<void>()> close_trunk;
    std::function<void()> on_converted;           // must not wait
    std::function<void(const std::string&)> log;  // may be empty
  };
  struct Progress {
    uint64_t done = 0;  // partition keys
    uint64_t total = 0;
  };

  Converter(const Shared& shared, Parts parts) : shared_(shared), parts_(std::move(parts)) {}

  // Returns when nothing is left to do, or the node stops.
  Task<void> Run();

  // Whether the store is about to be converted. It is not while the last attempt has failed.
  bool is_due() const { return IsWanted() && !has_failed_; }
  Progress progress() const { return {.done = done_, .total = total_}; }

 private:
  bool IsWanted() const;
  bool IsAgreed() const;
  // Repeats `step` until it succeeds. Returns false if the node stops.
  Task<bool> Insist(const env::JobKind* kind, Task<Status> (Converter::*step)());
  Task<Result<OldKeys>> ListKeys();
  Status CheckSpace(uint64_t old_bytes) const;
  Task<Status> Convert();
  Task<Status> ConvertKeys(const OldKeys* keys);
  Task<Status> JoinParts(std::vector<BasePart>* parts);
  Task<Status> RetireIfAgreed();
  Task<Status> EraseOldItems();
  Task<Status> EraseTable(Table table);
  void Log(const std::string& line) const;

  const Shared shared_;
  const Parts parts_;
  std::atomic<bool> has_failed_{false};
  std::atomic<uint64_t> done_{0};
  std::atomic<uint64_t> total_{0};
};

}  // namespace kvfs::journal
