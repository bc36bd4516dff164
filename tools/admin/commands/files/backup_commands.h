// `kvfs-admin backup`, `restore`, `backups` and `export`. Each prints its answer and returns an exit
// code, or the error to be printed.
#pragma once

#include <string>

#include "kvcore/base/status.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

struct BackupFlags {
  std::string path;        // a directory of a mount; of `restore`: where to
  std::string repository;  // the directory with the backups
  std::string name;        // of `backup`: empty: the time; of `restore`: the latest
  bool plain = false;      // of `backup`: also if the store is encrypted
  bool verify = false;     // of `backups`
  std::string remove;
};

Result<int> BackupCommand(const AdminFlags& flags, const BackupFlags& backup);
Result<int> RestoreCommand(const AdminFlags& flags, const BackupFlags& backup);
Result<int> BackupsCommand(const AdminFlags& flags, const BackupFlags& backup);
// Writes the files of the data directory `flags.store` to `target`.
Result<int> ExportCommand(const AdminFlags& flags, const std::string& target);

}  // namespace kvfs::tools
