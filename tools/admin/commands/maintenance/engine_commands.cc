#include "tools/admin/commands/maintenance/engine_commands.h"

#include <memory>

#include "kvcore/engine/db/dump.h"
#include "kvcore/engine/db/store_key.h"
#include "kvcore/env/posix/posix_env.h"
#include "tools/admin/commands/common/standard_error.h"
#include "tools/admin/connect/ask.h"
#include "tools/admin/render/print.h"
#include "tools/common/os/paths.h"

namespace kvfs::tools {
namespace {

using nlohmann::json;

}  // namespace

Result<int> EngineStatsCommand(const AdminFlags& flags) {
  ops::AdminRequest request;
  request.mutable_engine_stats();
  KVFS_ASSIGN_OR_RETURN(const auto response, AskOnce(flags, request));
  return Print(flags, response.engine_stats().stats());
}

Result<int> EngineDumpCommand(const AdminFlags& flags, const std::string& file) {
  env::posix::PosixFileSystem files;
  std::shared_ptr<const engine::Cipher> cipher;
  if (flags.encryption.IsGiven()) {
    KVFS_ASSIGN_OR_RETURN(const auto key, LoadEncryptionKey(flags.encryption));
    KVFS_ASSIGN_OR_RETURN(const std::string path, CanonicalPath(file));
    KVFS_ASSIGN_OR_RETURN(cipher,
                          engine::OpenCipher(&files, path.substr(0, path.rfind('/')), key.get()));
  }
  json lines = json::array();
  const Status status = engine::DumpFile(
      &files, file,
      [&](const std::string& line) {
        if (flags.json) {
          lines.push_back(line);
        } else {
          PrintRaw(line + "\n");
        }
      },
      cipher);
  if (flags.json) {
    PrintJson({{"file", file}, {"lines", lines}, {"error", status.ok() ? "" : status.message()}});
  }
  if (status.code() == Code::kCorruption) {
    PrintToStderr("kvfs-admin engine dump: " + status.message());
    return kExitProblems;
  }
  KVFS_RETURN_IF_ERROR(status);
  return kExitOk;
}

}  // namespace kvfs::tools
