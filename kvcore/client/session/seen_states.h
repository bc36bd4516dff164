// SeenStates: the latest state of each partition key that this client was told of. A read that asks
// fewer homes than a majority goes by it, so that it never takes its user back behind what he has
// written or read; and a home that does without a majority learns from it that it is behind.
// Bounded: what was not told of for long is forgotten. Thread-safe.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <mutex>
#include <utility>

#include "kvcore/base/bytes.h"
#include "kvcore/model/epoch.h"

namespace kvfs::client {

class SeenStates {
 public:
  using PkState = replication::PkState;
  // Remembers so many keys at least, and twice as many at most. 0: none.
  explicit SeenStates(size_t pks) : pks_(pks) {}

  void Saw(const Bytes& pk, const PkState& state) {
    std::lock_guard lock(mutex_);
    const PkState known = Known(pk);
    Remember(pk, known == kDoubted ? state : std::max(known, state));
  }
  // What was read has proved to be old: every state is, until the next one is told.
  void Doubt(const Bytes& pk) {
    std::lock_guard lock(mutex_);
    Remember(pk, kDoubted);
  }
  // The first state where none is known.
  PkState Latest(const Bytes& pk) const {
    std::lock_guard lock(mutex_);
    const PkState known = Known(pk);
    return known == kDoubted ? PkState() : known;
  }
  bool IsBehind(const Bytes& pk, const PkState& state) const {
    std::lock_guard lock(mutex_);
    return state < Known(pk);
  }
  // Calls `visit(pk, state)` for every state that is remembered, older ones first.
  template <typename Visit>
  void ForEach(const Visit& visit) const {
    std::lock_guard lock(mutex_);
    for (const auto* const states : {&older_, &recent_}) {
      for (const auto& [pk, state] : *states) {
        visit(pk, state);
      }
    }
  }

 private:
  static constexpr PkState kDoubted{{UINT64_MAX, UINT64_MAX}, UINT64_MAX};

  // REQUIRES mutex_, as does the next.
  PkState Known(const Bytes& pk) const {
    for (const auto* const states : {&recent_, &older_}) {
      if (const auto found = states->find(pk); found != states->end()) {
        return found->second;
      }
    }
    return {};
  }
  void Remember(const Bytes& pk, const PkState& state) {
    if (pks_ == 0) {
      return;
    }
    if (recent_.size() >= pks_ && !recent_.contains(pk)) {
      older_ = std::exchange(recent_, {});
    }
    recent_[pk] = state;
  }

  const size_t pks_;
  mutable std::mutex mutex_;  // guards the rest
  std::map<Bytes, PkState> recent_;
  std::map<Bytes, PkState> older_;
};

}  // namespace kvfs::client
