// Copies the readable files of a damaged machine-local store into a new one, file by file, so that
// the new store is sound whatever the old one lacks (doc/design/repair.md).
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "fs/model/types.h"
#include "fs/offline/waiter.h"
#include "kvcore/node/node.h"

namespace kvfs::fs {

// The machine-local directory at the top of the folder that takes what has lost its place.
inline constexpr char kRescuedName[] = "kvfs-rescued";

struct LocalRescue {
  uint64_t files = 0;
  uint64_t displaced = 0;             // files and trees in kRescuedName
  std::vector<std::string> lost;      // the paths in the folder that are known to be unreadable
  bool has_lost_changes = false;      // in a log
  bool has_lost_keys = false;         // so files may be missing whose names are lost too
  std::vector<std::string> doubtful;  // the kept paths that lost changes may have concerned
};

struct LocalRescuePlaces {
  std::string from;
  std::string scratch;  // gets a store that the caller removes
  std::string to;       // gets the new store, synced
};

// `owner` gets the directories whose attributes are lost. Fails with kCorruption if nothing can be
// read.
Result<LocalRescue> RescueLocalFiles(const node::NodeOptions& options, env::Env env,
                                     const Waiter& wait, const LocalRescuePlaces& places,
                                     const Credentials& owner);

}  // namespace kvfs::fs
