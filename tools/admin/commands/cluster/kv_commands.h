// The `kvfs-admin kv` commands (doc/operations/key-value-store.md). Each prints its answer and
// returns an exit code, or the error to be printed.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "kvcore/base/status.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

struct KvFlags {
  std::string pk;
  std::string ck;
  std::optional<std::string> value;
  std::string file;  // holds the value; "-" is standard input
  std::string begin;
  std::string end;
  uint32_t limit = 100;
  std::string level;  // R or W; empty: a majority
  std::optional<std::string> context;
  bool if_unchanged = false;
  bool shows_versions = false;
  bool is_raw = false;
  bool force = false;
};

Result<int> KvGetCommand(const AdminFlags& flags, const KvFlags& kv);
Result<int> KvPutCommand(const AdminFlags& flags, const KvFlags& kv);
Result<int> KvDeleteCommand(const AdminFlags& flags, const KvFlags& kv);
Result<int> KvScanCommand(const AdminFlags& flags, const KvFlags& kv);

}  // namespace kvfs::tools
