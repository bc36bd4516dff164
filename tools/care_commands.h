// The command lines of the commands that look after a store, which `kvfs` and `kvfs-admin` share.
#pragma once

#include <CLI/CLI.hpp>
#include <functional>
#include <string>

#include "kvcore/base/status.h"
#include "tools/admin/commands/files/backup_commands.h"
#include "tools/admin/commands/maintenance/scrub_command.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

// Adds the options of a command that reads a data directory itself.
void AddEncryptionKey(CLI::App* sub, AdminFlags* flags);

// The commands' options point into this object, and into the flags, which it borrows.
class CareCommands {
 public:
  using Run = std::function<Result<int>()>;
  // Adds a command to a program. `define` adds its options, and returns what it does.
  using Adder = std::function<void(const std::string& name, const std::string& about,
                                   const std::function<Run(CLI::App*)>& define)>;

  explicit CareCommands(AdminFlags* flags) : flags_(flags) {}

  void AddBackups(const Adder& add);
  void AddKeyCommands(const Adder& add);
  void AddScrub(const Adder& add);

 private:
  AdminFlags* const flags_;
  BackupFlags backup_;
  ScrubFlags scrub_;
  KeySource new_key_;
  bool for_encryption_ = false;
  std::string path_;
};

}  // namespace kvfs::tools
