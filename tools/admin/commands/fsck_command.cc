#include "tools/admin/commands/fsck_command.h"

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

// The data directory of a mount with --peers holds no store that a repair could open.
Status RefuseRepairOfClientMount(const std::string& data) {
  AdminFlags mount;
  mount.store = data;
  const auto cluster = WithCluster(mount);
  if (!cluster.ok() || cluster->peer.empty()) {
    return Status::Ok();
  }
  const std::string keys =
      cluster->key.empty() ? "" : " --key " + cluster->key + " --allow " + cluster->allow;
  return Status::InvalidArgument(
      "this mount is a client of a cluster and has no local store to repair; run fsck without "
      "--repair to check it, `kvfs-admin scrub` to repair damaged chunks, or `kvfs-admin fsck "
      "--repair --peer " +
      cluster->peer + " --cluster " + cluster->cluster + keys +
      "` to repair duplicate inode numbers");
}

}  // namespace

Result<int> FsckCommand(const AdminFlags& flags, const FsckFlags& fsck) {
  if (flags.store.empty() && !flags.peer.empty()) {
    KVFS_ASSIGN_OR_RETURN(const admin::CheckResponse check, CheckCluster(flags, fsck.repair));
    Print(flags, check);
    return ops::HasProblems(check) ? kExitProblems : kExitOk;
  }
  KVFS_ASSIGN_OR_RETURN(const std::string data, LocateStore(flags.store));
  if (fsck.repair) {
    KVFS_RETURN_IF_ERROR(RefuseRepairOfClientMount(data));
  }
  // Only a repair must stop cleanly. Signals have to be blocked before any thread starts.
  std::optional<Interrupts> caught;  // can be neither copied nor moved
  const Interrupts* const interrupts = fsck.repair ? &caught.emplace() : nullptr;
  PiecewiseCheck pieces;
  pieces.ask = [&](const ops::AdminRequest& request) {
    const std::function<Result<ops::AdminResponse>()> ask = [&] { return Ask(data, request); };
    return Watch(ask, [&](double seconds) {
      ops::AdminRequest walk;  // the directory walk is part of the last piece
      walk.mutable_walk_progress();
      const auto progress = Ask(data, walk);
      return !progress.ok() || progress->walk_progress().directories() == 0
                 ? std::string()
                 : WalkText(progress->walk_progress().directories(),
                            progress->walk_progress().all(), seconds);
    });
  };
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
  Print(flags, *check);
  return ops::HasProblems(*check) ? kExitProblems : kExitOk;
}

}  // namespace kvfs::tools
