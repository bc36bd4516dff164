// Recovery: rebuilds the tree of a vault in an empty store, with only the phrase. It never writes
// to the vault, and the chunks stay there (doc/design/vault.md). Borrows its parts.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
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
    std::vector<LastWrite> writes;  // the latest of each machine that the tree holds
    // Batches that are damaged or follow a missing one, and whose changes the tree lacks.
    uint64_t unusable_batches = 0;
    // Batches that may have had later changes. An interrupted upload leaves one too.
    uint64_t unreadable_batches = 0;
  };
  struct Verdict {
    uint64_t bytes = 0;
    uint64_t unreadable_files = 0;
  };

  // Fails with kNotFound if the place has no vault, and with kInvalidArgument if the phrase is
  // another's.
  static Task<Result<std::unique_ptr<Recovery>>> Open(Parts parts, Bytes phrase_secret);

  // Writes the latest tree that the vault has whole to the store.
  Task<Result<State>> Rebuild();
  // Reads all content of that tree. `progress` gets the bytes so far.
  Task<Result<Verdict>> ReadContent(std::function<void(uint64_t)> progress);
  // For a caller that reads the content itself. It does not use the store's tree, but its index.
  ReadAhead* chunks() { return chunks_.get(); }

 private:
  explicit Recovery(Parts parts) : parts_(std::move(parts)) {}

  // Copies the messages of the chain to the store. Returns false if it has found one damaged.
  Task<Result<bool>> FetchMessages(const Contents* contents);
  Bytes MessageKey(const pb::Item& item) const;
  Task<Status> CopyTree(const pb::Batch* checkpoint);
  Task<Status> ApplyRecords(const pb::Batch* batch, Frontier* applied);
  Status ApplyPlan(Result<TreePlan> plan);
  Result<State> Describe(const Contents& contents) const;

  const Parts parts_;
  SalvagingStorage storage_{parts_.storage};
  const TreeStore tree_{parts_.store, parts_.rules};
  std::unique_ptr<Membership> membership_;
  std::unique_ptr<Archive> archive_;
  std::unique_ptr<ReadAhead> chunks_;
};

}  // namespace kvfs::journal::vault
