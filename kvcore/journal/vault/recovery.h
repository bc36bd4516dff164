// Recovery: rebuilds the tree of a vault in an empty store, with only the phrase. It never writes
// to the vault, and the chunks stay there (doc/design/vault.md). Borrows its parts.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "kvcore/journal/log/tree_store.h"
#include "kvcore/journal/vault/read_ahead.h"
#include "kvcore/journal/vault/salvaging_storage.h"

namespace kvfs::journal::vault {

class Recovery {
 public:
  struct Parts {
    Storage* storage = nullptr;
    replication::LocalStore* store = nullptr;
    const client::TreeRules* rules = nullptr;
    // Returns a roster that has only the founder.
    std::function<std::unique_ptr<Membership>(const Founder&)> new_membership;
    env::Clock* clock = nullptr;
    env::Scheduler* scheduler = nullptr;
  };
  struct LastWrite {
    env::NodeId node = 0;
    std::string name;  // empty for a removed machine
    int64_t millis = 0;
  };
  struct State {
    Frontier records;
    int64_t millis = 0;             // of the latest write
    std::vector<LastWrite> writes;  // the latest of each machine that the tree holds
    // Batches that are damaged or follow a missing one, and whose changes the tree lacks.
    uint64_t unusable_batches = 0;
    // Batches that may have had later changes. An interrupted upload leaves one too.
    uint64_t unreadable_batches = 0;
  };

  // Fails with kNotFound if the place has no vault, and with kInvalidArgument if the phrase is
  // another's.
  static Task<Result<std::unique_ptr<Recovery>>> Open(Parts parts, Bytes phrase_secret);

  // Returns the time of the last state of each day, the oldest first.
  Task<Result<std::vector<int64_t>>> ListStates(int64_t utc_offset_millis);
  // Writes the latest tree up to that time to the store, even if some of its content is missing.
  // Fails with kNotFound if all states are later.
  Task<Result<State>> Rebuild(int64_t until_millis = INT64_MAX);
  // Reads the content of that tree. It uses only the store's index.
  ReadAhead* chunks() { return chunks_.get(); }

 private:
  explicit Recovery(Parts parts) : parts_(std::move(parts)) {}

  Task<Status> ReadIndex();
  // Copies the messages of the chain to the store. Returns a batch of which one is damaged.
  Task<Result<std::optional<std::string>>> FetchMessages(const Contents* contents);
  Bytes MessageKey(const pb::Item& item) const;
  Task<Status> CopyTree(const pb::Batch* checkpoint);
  Task<Status> ApplyRecords(const pb::Batch* batch, Frontier* applied);
  Status ApplyPlan(Result<TreePlan> plan);
  Result<State> Describe(const Contents& contents, int64_t until_millis) const;

  const Parts parts_;
  SalvagingStorage storage_{parts_.storage};
  const TreeStore tree_{parts_.store, parts_.rules};
  std::unique_ptr<Membership> membership_;
  std::unique_ptr<Archive> archive_;
  std::unique_ptr<ReadAhead> chunks_;
};

}  // namespace kvfs::journal::vault
