// Tidier: decides when a checkpoint is worth writing and which files it retires, and deletes them
// once no machine needs them (doc/design/vault.md). It also checks all files. One task uses it.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "kvcore/journal/vault/archive.h"
#include "kvcore/journal/vault/host.h"

namespace kvfs::journal::vault {

class Tidier {
 public:
  Tidier(const Host* host, Archive* archive) : host_(host), archive_(archive) {}

  // Returns whether the next upload is to be a checkpoint, and then marks what that retires. With
  // `is_eager` any gain will do. It notes in `upkeep` when it has walked the tree.
  Task<Result<bool>> PlanCheckpoint(const Contents* contents, bool is_eager, pb::Upkeep* upkeep);
  // Deletes what may go. Call it only right after an upload. Unless `is_eager`, a file stays for a
  // day after its replacement was seen, because a caching mount may not have uploaded that yet.
  Task<Status> Delete(const Contents* contents, bool is_eager);
  // Returns the users that keep retired files from being deleted.
  Result<std::set<env::NodeId>> Awaited(const Contents& contents) const;
  // Reads every file, and marks the damaged ones.
  Task<Status> Check();

 private:
  using LiveBytes = std::map<std::string, uint64_t>;  // by path

  Task<Result<LiveBytes>> CountLiveBytes();
  Result<std::vector<std::string>> ChooseRetired(const Contents& contents,
                                                 const LiveBytes& live) const;
  // Returns false if an item is damaged.
  Task<Result<bool>> CanRead(std::string path, google::protobuf::RepeatedPtrField<pb::Item> items);
  Task<Status> DeleteRetiredBy(std::string checkpoint, const Contents* contents);
  Task<Status> DeleteFiles(std::vector<std::string> paths);

  const Host* const host_;
  Archive* const archive_;
};

}  // namespace kvfs::journal::vault
