// The options that `kvfs resolve` and `kvfs-admin conflicts resolve` share.
#pragma once

#include <CLI/CLI.hpp>
#include <string>
#include <utility>
#include <vector>

#include "kvcore/base/status.h"
#include "tools/admin/commands/files/resolve_command.h"

namespace kvfs::tools {

// The command's options point into this object.
class ResolveOptions {
 public:
  void AddTo(CLI::App* command, const std::string& path_help);
  // Adds the options that only `kvfs resolve` has.
  void AddPreviews(CLI::App* command);
  // Returns what was given. The path may be empty, and the choice none.
  Result<ResolveFlags> Parse() const;

 private:
  ResolveFlags flags_;
  const CLI::Option* path_ = nullptr;
  std::vector<std::pair<const CLI::Option*, ResolveChoice>> choices_;
};

}  // namespace kvfs::tools
