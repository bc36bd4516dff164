#include "tools/admin/commands/files/quota_command.h"

#include "kvcore/base/plural.h"
#include "tools/admin/connect/ask.h"
#include "tools/admin/connect/locate.h"
#include "tools/admin/render/print.h"
#include "tools/common/cli/size.h"
#include "tools/common/cli/terminal.h"
#include "tools/common/os/paths.h"

namespace kvfs::tools {

Result<int> QuotaCommand(const AdminFlags& flags, const QuotaFlags& quota) {
  KVFS_ASSIGN_OR_RETURN(const std::string path, ResolvedPath(quota.path));
  AdminFlags mounted = flags;
  KVFS_ASSIGN_OR_RETURN(mounted.store, StoreOfFile(path));
  mounted.peer.clear();
  ops::AdminRequest request;
  admin::QuotaRequest* const asked = request.mutable_quota();
  asked->set_path(PathInMount(path));
  KVFS_ASSIGN_OR_RETURN(auto response, AskOnce(mounted, request));
  if (quota.remove) {
    asked->set_action(admin::QuotaRequest::REMOVE);
    KVFS_ASSIGN_OR_RETURN(response, AskOnce(mounted, request));
  } else if (!quota.bytes.empty() || quota.files.has_value()) {
    asked->set_action(admin::QuotaRequest::SET);
    asked->set_limit_bytes(response.quota().limit_bytes());
    if (!quota.bytes.empty()) {
      KVFS_ASSIGN_OR_RETURN(const uint64_t bytes, ParseSize(quota.bytes));
      asked->set_limit_bytes(bytes);
    }
    asked->set_limit_files(quota.files.value_or(response.quota().limit_files()));
    KVFS_ASSIGN_OR_RETURN(response, AskOnce(mounted, request));
  }
  const admin::QuotaResponse& state = response.quota();
  if (flags.json) {
    PrintJson({{"path", path},
               {"has_quota", state.has_quota()},
               {"limit_bytes", state.limit_bytes()},
               {"limit_files", state.limit_files()},
               {"used_bytes", state.used_bytes()},
               {"used_files", state.used_files()}});
    return kExitOk;
  }
  if (!state.has_quota()) {
    PrintLine(path + " has no quota");
    return kExitOk;
  }
  const auto limit = [](uint64_t value, const std::string& text) {
    return value == 0 ? std::string(", no limit") : " of " + text;
  };
  PrintLine(path + ": " + FormatSize(state.used_bytes()) +
            limit(state.limit_bytes(), FormatSize(state.limit_bytes())) + "; " +
            Plural(state.used_files(), "file or directory", "files and directories") +
            limit(state.limit_files(), std::to_string(state.limit_files())));
  return kExitOk;
}

}  // namespace kvfs::tools
