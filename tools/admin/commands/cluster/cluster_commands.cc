#include "tools/admin/commands/cluster/cluster_commands.h"

#include <utility>

#include "kvcore/ring/layout.h"
#include "kvcore/ring/plan.h"
#include "tools/admin/connect/cluster_of.h"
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

}  // namespace kvfs::tools
