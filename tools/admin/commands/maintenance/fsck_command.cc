#include "tools/admin/commands/maintenance/fsck_command.h"

#include <algorithm>
#include <functional>
#include <optional>
#include <string>

#include "kvcore/node/store/store_check.h"
#include "kvcore/ops/findings.h"
#include "tools/admin/check/check_cluster.h"
#include "tools/admin/check/piecewise_check.h"
#include "tools/admin/connect/ask.h"
#include "tools/admin/connect/cluster_of.h"
#include "tools/admin/connect/locate.h"
#include "tools/admin/connect/long_request.h"
#include "tools/admin/render/print.h"

namespace kvfs::tools {
namespace {

Result<ops::AdminResponse> AskWithProgress(const std::string& data,
                                           const ops::AdminRequest& request) {
  const std::function<Result<ops::AdminResponse>()> ask = [&] { return Ask(data, request); };
  return Watch(ask, [&](double seconds) {
    ops::AdminRequest walk;  // the directory walk is part of the last piece
    walk.mutable_walk_progress();
    const auto progress = Ask(data, walk);
    return !progress.ok() || progress->walk_progress().directories() == 0
               ? std::string()
               : WalkText(progress->walk_progress().directories(), progress->walk_progress().all(),
                          seconds);
  });
}

// Whether a mount of a cluster runs on the data directory.
bool IsClusterMount(const std::string& data) {
  ops::AdminRequest request;
  request.mutable_config();
  const auto response = Ask(data, request);
  const auto has = [&response](const char* name) {
    return std::ranges::any_of(response->config().options(),
                               [name](const auto& option) { return option.name() == name; });
  };
  return response.ok() && has("mountpoint") && has("cluster");
}

Result<int> Report(const AdminFlags& flags, const Result<admin::CheckResponse>& check) {
  KVFS_RETURN_IF_ERROR(check.status());
  Print(flags, *check);
  return ops::HasProblems(*check) ? kExitProblems : kExitOk;
}

}  // namespace

Result<int> FsckCommand(const AdminFlags& flags, const FsckFlags& fsck) {
  if (flags.store.empty() && !flags.peer.empty()) {
    return Report(flags, CheckCluster(flags, fsck, nullptr));
  }
  KVFS_ASSIGN_OR_RETURN(const std::string data, LocateStore(flags.store));
  const AskMount ask = [&data](const auto& request) { return AskWithProgress(data, request); };
  if (IsClusterMount(data)) {
    KVFS_ASSIGN_OR_RETURN(const AdminFlags cluster, WithCluster(flags));
    return Report(flags, CheckCluster(cluster, fsck, ask));
  }
  // Only a repair must stop cleanly. Signals have to be blocked before any thread starts.
  std::optional<Interrupts> caught;  // can be neither copied nor moved
  const Interrupts* const interrupts = fsck.repair ? &caught.emplace() : nullptr;
  PiecewiseCheck pieces;
  pieces.ask = ask;
  pieces.what = "checking";
  pieces.skip_chunk_bytes = fsck.skip_bytes;
  auto check = fsck.repair ? Result<admin::CheckResponse>(Status::NotFound(""))
                           : CheckInPieces(pieces, interrupts);
  if (!check.ok() && check.error().code() == Code::kNotFound) {
    check = CheckDirectory(data, fsck, flags.encryption, interrupts);
  }
  KVFS_RETURN_IF_ERROR(check.status());
  if (check->next_place() < node::kEndOfPlaces) {
    return Status::Unavailable(
        "interrupted; no repair was left incomplete; run the command again to finish");
  }
  return Report(flags, check);
}

}  // namespace kvfs::tools
