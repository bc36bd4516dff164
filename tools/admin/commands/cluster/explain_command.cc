#include "tools/admin/commands/cluster/explain_command.h"

#include <sys/stat.h>

#include <cerrno>
#include <cstdio>

#include "tools/admin/commands/cluster/cluster_commands.h"
#include "tools/admin/connect/ask.h"
#include "tools/admin/connect/cluster_of.h"
#include "tools/admin/connect/locate.h"
#include "tools/admin/render/key_text.h"
#include "tools/admin/render/print.h"
#include "tools/common/os/paths.h"

namespace kvfs::tools {
namespace {

using nlohmann::json;

}  // namespace

Result<admin::ExplainResponse> ExplainFile(const AdminFlags& flags, const std::string& path) {
  KVFS_ASSIGN_OR_RETURN(const std::string canonical, CanonicalPath(path));
  KVFS_ASSIGN_OR_RETURN(const std::string data, StoreOfFile(canonical));
  struct stat attr{};
  if (lstat(canonical.c_str(), &attr) != 0) {
    return ErrnoStatus("cannot access " + path, errno);
  }
  ops::AdminRequest request;
  request.mutable_explain()->set_path(PathInMount(canonical));
  request.mutable_explain()->set_ino(attr.st_ino);
  AdminFlags mounted = flags;
  mounted.store = data;
  mounted.peer.clear();
  KVFS_ASSIGN_OR_RETURN(auto response, AskOnce(mounted, request));
  response.mutable_explain()->set_path(canonical);
  return std::move(*response.mutable_explain());
}

Result<int> ExplainCommand(const AdminFlags& flags, const std::string& path) {
  struct stat named{};
  const bool may_be_key = !flags.peer.empty() || path.starts_with("dir:") || path.starts_with("0x");
  if (may_be_key && lstat(path.c_str(), &named) != 0) {
    KVFS_ASSIGN_OR_RETURN(const Bytes pk, ParseKey(path));
    KVFS_ASSIGN_OR_RETURN(const auto key, ExplainKey(flags, pk));
    return Print(flags, key);
  }
  KVFS_ASSIGN_OR_RETURN(const auto file, ExplainFile(flags, path));
  if (!file.local_reason().empty()) {
    return Print(flags, file);
  }
  const auto cluster = WithClusterOf(flags, path);
  const auto key = cluster.ok() ? ExplainKey(*cluster, file.partition_key())
                                : Result<admin::ExplainKeyResponse>(cluster.error());
  if (flags.json) {
    json out = ToJson(file);
    if (key.ok()) {
      out["record"] = ToJson(*key);
    }
    PrintJson(out);
    return kExitOk;
  }
  Print(flags, file);
  if (key.ok()) {
    std::printf("\nPartition key that holds the metadata of this file:\n");
    Print(flags, *key);
  }
  return kExitOk;
}

}  // namespace kvfs::tools
