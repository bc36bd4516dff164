// Opens a store for its rescue.
#pragma once

#include <memory>
#include <string>

#include "kvcore/engine/db/db.h"
#include "kvcore/engine/util/file_names.h"

namespace kvfs::engine {

// As Db::Open(), but read-only. The caller knows that the directory is a store, so a missing FORMAT
// file is kCorruption too.
inline Result<std::unique_ptr<Db>> OpenDamaged(Options options, env::Env env,
                                               const std::string& directory) {
  const std::string format = FilePath(directory, FileKind::kFormat);
  KVFS_ASSIGN_OR_RETURN(const bool has_format, env.files->Exists(format));
  if (!has_format) {
    return Status::Corruption(format + " is missing");
  }
  options.read_only = true;
  return Db::Open(options, env, directory);
}

}  // namespace kvfs::engine
