#include "tools/admin/commands/cluster/cluster_commands.h"

#include <utility>

#include "kvcore/ring/layout.h"
#include "kvcore/ring/plan.h"
#include "tools/admin/connect/cluster_of.h"
#include "tools/admin/render/key_text.h"
#include "tools/admin/render/print.h"
#include "tools/admin/render/ring_strips.h"
#include "tools/admin/render/ring_svg.h"
#include "tools/common/cli/terminal.h"

namespace kvfs::tools {
namespace {

using nlohmann::json;

Result<ops::AdminResponse> AskCluster(const AdminFlags& flags, const ops::AdminRequest& request) {
  KVFS_ASSIGN_OR_RETURN(const auto asker, OpenCluster(flags));
  return asker->Ask(request);
}

int PrintDone(const AdminFlags& flags, const char* what) {
  if (flags.json) {
    PrintJson({{"done", what}});
  }
  return kExitOk;
}

}  // namespace

Result<admin::MembersResponse> AskForMembers(const AdminFlags& flags) {
  ops::AdminRequest request;
  request.mutable_members()->set_wants_reports(true);
  KVFS_ASSIGN_OR_RETURN(const auto response, AskCluster(flags, request));
  return response.members();
}

Result<int> MembersCommand(const AdminFlags& flags) {
  KVFS_ASSIGN_OR_RETURN(const admin::MembersResponse members, AskForMembers(flags));
  return Print(flags, members);
}

Result<int> RingCommand(const AdminFlags& flags, bool svg) {
  ops::AdminRequest request;
  request.mutable_ring();
  KVFS_ASSIGN_OR_RETURN(const auto response, AskCluster(flags, request));
  KVFS_ASSIGN_OR_RETURN(const ring::Layout layout, ring::DecodeLayout(response.ring().layout()));
  if (svg) {
    PrintRaw(RingSvg(layout));
  } else if (flags.json) {
    PrintJson(LayoutJson(layout));
  } else {
    PrintText(ring::Picture(layout) + "\n" + RingStrips(layout));
  }
  return kExitOk;
}

Result<admin::ExplainKeyResponse> ExplainKey(const AdminFlags& flags, const Bytes& pk) {
  ops::AdminRequest request;
  request.mutable_explain_key()->set_pk(pk);
  KVFS_ASSIGN_OR_RETURN(const auto response, AskCluster(flags, request));
  return response.explain_key();
}

Result<int> KvGetCommand(const AdminFlags& flags, const KvFlags& kv) {
  ops::AdminRequest request;
  KVFS_ASSIGN_OR_RETURN(*request.mutable_kv_get()->mutable_pk(), ParseKey(kv.pk));
  KVFS_ASSIGN_OR_RETURN(*request.mutable_kv_get()->mutable_ck(), ParseKey(kv.ck));
  request.mutable_kv_get()->set_level(kv.level);
  KVFS_ASSIGN_OR_RETURN(const auto response, AskCluster(flags, request));
  if (!response.kv_get().has_item()) {
    return Status::NotFound("there is no item '" + kv.ck + "' under partition key '" + kv.pk + "'");
  }
  if (!flags.json) {
    PrintRaw(ToText(response.kv_get().item()));
    return kExitOk;
  }
  return Print(flags, response.kv_get().item());
}

Result<int> KvPutCommand(const AdminFlags& flags, const KvFlags& kv) {
  ops::AdminRequest request;
  admin::KvPutRequest* const put = request.mutable_kv_put();
  KVFS_ASSIGN_OR_RETURN(*put->mutable_pk(), ParseKey(kv.pk));
  KVFS_ASSIGN_OR_RETURN(*put->mutable_ck(), ParseKey(kv.ck));
  put->set_value(kv.value);
  put->set_force(kv.force);
  put->set_level(kv.level);
  KVFS_RETURN_IF_ERROR(AskCluster(flags, request).status());
  return PrintDone(flags, "put");
}

Result<int> KvDeleteCommand(const AdminFlags& flags, const KvFlags& kv) {
  ops::AdminRequest request;
  KVFS_ASSIGN_OR_RETURN(*request.mutable_kv_delete()->mutable_pk(), ParseKey(kv.pk));
  KVFS_ASSIGN_OR_RETURN(*request.mutable_kv_delete()->mutable_ck(), ParseKey(kv.ck));
  request.mutable_kv_delete()->set_force(kv.force);
  request.mutable_kv_delete()->set_level(kv.level);
  KVFS_RETURN_IF_ERROR(AskCluster(flags, request).status());
  return PrintDone(flags, "delete");
}

Result<int> KvScanCommand(const AdminFlags& flags, const KvFlags& kv) {
  ops::AdminRequest request;
  admin::KvScanRequest* const scan = request.mutable_kv_scan();
  KVFS_ASSIGN_OR_RETURN(*scan->mutable_pk(), ParseKey(kv.pk));
  KVFS_ASSIGN_OR_RETURN(*scan->mutable_begin(), ParseKey(kv.begin));
  KVFS_ASSIGN_OR_RETURN(*scan->mutable_end(), ParseKey(kv.end));
  scan->set_limit(kv.limit);
  scan->set_level(kv.level);
  KVFS_ASSIGN_OR_RETURN(const auto response, AskCluster(flags, request));
  return Print(flags, response.kv_scan());
}

}  // namespace kvfs::tools
