// Difference: what a home has to change for its copy of a partition key to be what it is elsewhere,
// as far as it has found out. It lies beside the pk, which stays as it is meanwhile: in memory, and
// where it outgrows that, *staged* among the node's notes (doc/formats/item.md).
//
// Owned by the StateTransfer's Differences, which lends it to one task at a time.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <vector>

#include "kvcore/model/epoch.h"
#include "kvcore/replication/store/pk_pages.h"

namespace kvfs::replication {

// Where the changes of a pk are staged, each under its ck.
Bytes StagePrefix(ByteView pk);
// The pks of which something is.
Result<std::vector<Bytes>> StagedPks(LocalStore* store);
// Those behind `after`, about `max_bytes` of them. Adds the writes that take them off the stage.
Result<Changes> Unstage(LocalStore* store, ByteView pk, ByteView after, uint64_t max_bytes,
                        std::vector<StoreWrite>* writes);

class Difference {
 public:
  Difference(LocalStore* store, Bytes pk, uint64_t page_bytes)
      : store_(store), pk_(std::move(pk)), page_bytes_(page_bytes) {}

  // Forgets all. The pk is in state `base` here; with no changes, its entries up to `compared` are
  // those of `state`.
  void Begin(const PkState& base, const PkState& state, ByteView compared);
  void End() { *this = Difference(store_, pk_, page_bytes_); }

  Result<pb::PageRequest> NextRequest();
  // Takes the valid answer to that. After an error of the store it has ended.
  Task<Status> Add(const pb::PageRequest* request, const pb::PageReply* reply);
  // Takes off the stage whatever lies there.
  Task<Status> ClearStage();

  const Bytes& pk() const { return pk_; }
  const std::optional<PkState>& base() const { return base_; }  // nothing: not begun
  const PkState& state() const { return state_; }
  bool is_complete() const { return compared_ == kBehindAllCks; }
  bool is_long() const { return pages_ > 1 || (pages_ == 1 && !is_complete()); }
  // When it is complete, all changes are staged, or else all are in memory.
  bool is_staged() const { return is_staged_; }
  Changes TakeChanges() { return std::move(changes_); }

 private:
  Task<Status> Stage();

  LocalStore* store_;
  Bytes pk_;
  uint64_t page_bytes_;
  std::optional<PkState> base_;
  PkState state_;
  Bytes compared_;
  uint64_t pages_ = 0;
  Changes changes_;     // later than those that are staged
  uint64_t bytes_ = 0;  // no less than they take
  bool is_staged_ = false;
};

// The differences of one home. Long ones outlast a failed attempt, so that the next goes on where
// it has stopped. Thread-safe.
class Differences {
 public:
  using Loan = std::unique_ptr<Difference, std::function<void(Difference*)>>;

  Differences(LocalStore* store, uint64_t page_bytes) : store_(store), page_bytes_(page_bytes) {}

  // Null: somebody else has it.
  Loan Borrow(const Bytes& pk);
  // By who has borrowed it: he will keep it for more than a round trip or two.
  void SetBusy(const Bytes& pk);
  bool IsBusy(const Bytes& pk) const;
  bool Has(const Bytes& pk) const;
  // Those that nobody has borrowed since the last call.
  void ForgetIdle();

 private:
  enum class Use : uint8_t { kIdle, kReturned, kLent, kBusy };
  struct Kept {
    Difference difference;
    Use use = Use::kIdle;
  };

  LocalStore* const store_;
  const uint64_t page_bytes_;
  mutable std::mutex mutex_;  // guards kept_, but for differences that are lent
  std::map<Bytes, Kept> kept_;
};

}  // namespace kvfs::replication
