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
  kEager,  // any gain will do
  kFull,   // the same, but it must fit in the reserve
};

class Tidier {
 public:
  Tidier(const Host* host, Archive* archive) : host_(host), archive_(archive) {}

  // Returns whether the next upload is to be a checkpoint, and then marks what that retires. It
  // notes in `upkeep` when it has walked the tree.
  Task<Result<bool>> PlanCheckpoint(const Contents* contents, Urge urge, pb::Upkeep* upkeep);
  // Takes back the marks of the last plan, whose checkpoint has found no room.
  Status CancelPlan();
  // Notes in `upkeep` how long this machine has run since each checkpoint was released by all
  // users. That wait begins only when it `has_uploaded` just now.
  Status CountWaits(const Contents& contents, bool has_uploaded, pb::Upkeep* upkeep);
  // Deletes what may go. Unless `is_eager`, retired files stay until the wait has lasted a day,
  // because a caching mount may not have uploaded their replacements yet.
  Task<Status> Delete(const Contents* contents, bool is_eager, const pb::Upkeep* upkeep);
  // Writes the reserve, unless files are being freed, which may need its room.
  Task<Status> RenewReserve(const Contents* contents, bool may_grow);
  // Returns the users that keep retired files from being deleted.
  Result<std::set<env::NodeId>> Awaited(const Contents& contents) const;
  // Reads every file, and marks the damaged ones.
  Task<Status> Check();

 private:
  using LiveBytes = std::map<std::string, uint64_t>;  // by path

  bool IsFreeing(const Contents& contents) const;
  Task<Result<LiveBytes>> CountLiveBytes();
  Result<std::vector<std::string>> ChooseRetired(const Contents& contents,
                                                 const LiveBytes& live) const;
  // Returns false if an item is damaged.
  Task<Result<bool>> CanRead(std::string path, google::protobuf::RepeatedPtrField<pb::Item> items);
  Task<Status> DeleteRetiredBy(std::string checkpoint, const Contents* contents);
  Task<Status> DeleteFiles(std::vector<std::string> paths);

  const Host* const host_;
  Archive* const archive_;
  std::vector<std::string> planned_;       // the files that the last plan has marked
  std::optional<int64_t> counted_micros_;  // when this process last counted the waits
};

}  // namespace kvfs::journal::vault
