// Tidier: decides when a checkpoint is worth writing and which files it retires, and deletes them
// once no machine needs them (doc/design/vault.md). It also checks all files. One task uses it.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "kvcore/journal/vault/archive.h"
#include "kvcore/journal/vault/host.h"

namespace kvfs::journal::vault {

// When a checkpoint is written.
enum class Urge : uint8_t {
  kUsual,
  kEager,       // any gain will do
  kSparing,     // as usual, but it copies next to no live chunks
  kFull,        // both: it must fit in the reserve
  kCompacting,  // any gain will do, at the cost of earlier states and of all free room
};

class Tidier {
 public:
  Tidier(const Host* host, Archive* archive) : host_(host), archive_(archive) {}

  // Call it before the others, in each visit. Unless it `may_free`, no file is retired or deleted.
  void Prepare(const Retention& retention, bool may_free);
  const Retention& retention() const { return retention_; }

  // Call it before each plan. nullopt: it is not known.
  void SetFreeBytes(std::optional<uint64_t> bytes) { free_bytes_ = bytes; }

  // The content of the tree, by its size in the vault.
  struct Need {
    uint64_t live_bytes = 0;     // that the vault has
    uint64_t lacking_bytes = 0;  // an estimate
  };
  Task<Result<Need>> MeasureNeed();

  // Returns whether the next upload is to be a checkpoint, and then marks what that retires. It
  // notes in `upkeep` when it has walked the tree. `held` has what the upload may build on.
  Task<Result<bool>> PlanCheckpoint(const Contents* contents, const Contents* held, Urge urge,
                                    pb::Upkeep* upkeep);
  // Whether the last plan had live chunks to copy.
  bool has_planned_copies() const { return has_planned_copies_; }
  // Takes back the marks of the last plan, whose checkpoint has found no room.
  Status CancelPlan();
  // Notes in `upkeep` how long this machine has run since each checkpoint was released by all
  // users. That wait begins only when it `has_uploaded` just now.
  Status CountWaits(const Contents& contents, bool has_uploaded, pb::Upkeep* upkeep);
  Task<Status> DeleteTorn();
  // Deletes what may go of the oldest checkpoint's retired files, and returns whether there were
  // any. Unless `is_eager`, they stay until the wait has lasted a day, because a caching mount may
  // not have uploaded their replacements yet.
  Task<Result<bool>> DeleteRetired(const Contents* contents, Retention retention, bool is_eager,
                                   const pb::Upkeep* upkeep);
  // Returns the retention that gives up the oldest states, as far as a full vault may.
  Retention Shortened(const Contents& contents, bool is_eager) const;
  // Deletes the batches of former users that follow a missing one, and so are of no use for good.
  Task<Status> DeleteStranded(const Contents* readable);
  // Writes the reserve, unless files are being freed, which may need its room.
  Task<Status> RenewReserve(const Contents* contents, bool may_grow);
  // Returns the users that keep retired files from being deleted.
  Result<std::set<env::NodeId>> Awaited(const Contents& contents, const Retention& retention) const;
  // Reads every file, and marks the damaged ones.
  Task<Status> Check();

 private:
  using LiveBytes = std::map<std::string, uint64_t>;  // by path

  bool IsFreeing(const Contents& contents) const;
  // Of the chunks without a reliable copy.
  struct Lacking {
    uint64_t count = 0;
    std::set<replication::ChunkId> sample;  // the smallest ids, which are as good as random ones
  };

  Task<Result<LiveBytes>> CountLiveBytes(Lacking* lacking);
  // Returns how many bytes of live chunks a checkpoint may copy.
  uint64_t CopyBudget(Urge urge, uint64_t tree_bytes) const;
  Result<std::vector<std::string>> ChooseRetired(const Contents& contents, const LiveBytes& live,
                                                 Urge urge) const;
  // Returns false if an item is damaged.
  Task<Result<bool>> CanRead(std::string path, google::protobuf::RepeatedPtrField<pb::Item> items);
  // Marks it as damaged and fails with kBusy, unless all of it is readable.
  Task<Status> ReadBack(std::string checkpoint);
  Task<Result<bool>> DeleteRetiredBy(std::string checkpoint, const Contents* contents,
                                     Retention retention);
  Task<Status> DeleteFiles(std::vector<std::string> paths);

  const Host* const host_;
  Archive* const archive_;
  Retention retention_;
  bool may_free_ = false;
  std::optional<uint64_t> free_bytes_;
  bool has_planned_copies_ = false;
  std::vector<std::string> planned_;       // the files that the last plan has marked
  std::optional<int64_t> counted_micros_;  // when this process last counted the waits
};

}  // namespace kvfs::journal::vault
