// Conflicts as a person settles them: one item for each file, database or repository. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "kvcore/proto/admin.pb.h"

namespace kvfs::tools {

struct ConflictSide {
  std::string path{};
  std::string machine{};  // empty if unknown
  uint64_t size = 0;
  int64_t wall_micros = 0;
};

struct ConflictItem {
  enum class Type : uint8_t { kFile, kDatabase, kRepository, kOther };

  std::string path{};  // of a repository, its working tree
  Type type = Type::kOther;
  std::string kind{};  // of its first conflict
  size_t conflicts = 0;
  // First the version that has the name, and then the copies. Empty unless there is one to choose.
  std::vector<ConflictSide> sides{};
};

// Returns the items in the order of their oldest conflicts, with paths below `mountpoint`.
std::vector<ConflictItem> ConflictItemsOf(const admin::ConflictsResponse& all,
                                          const std::string& mountpoint);

// Its paths are quoted for a shell. Only a file takes more than one line.
std::string ConflictItemText(const ConflictItem& item);
std::string ConflictSideText(const ConflictSide& side);
nlohmann::json ConflictItemJson(const ConflictItem& item);

}  // namespace kvfs::tools
