// `kvfs history`, `kvfs rewind` and `kvfs undo`. Each returns its exit code.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include "kvcore/base/status.h"

namespace kvfs::tools {

struct HistoryFlags {
  std::string path = ".";
  std::optional<std::string> at;
  std::optional<std::string> keep;
  std::optional<std::string> to;
  std::optional<std::string> id;    // of a step
  std::optional<std::string> plan;  // as a dry run has printed it
  std::string machine;
  bool before_merge = false;
  uint32_t limit = 100;
  bool purge = false;
  bool print = false;
  bool diff = false;
  bool only_groups = false;
  bool versions = false;
  bool dry_run = false;
  bool yes = false;
  bool json = false;
};

Result<int> HistoryCommand(const HistoryFlags& flags);
Result<int> RewindCommand(const HistoryFlags& flags);
Result<int> UndoCommand(const HistoryFlags& flags);

}  // namespace kvfs::tools
