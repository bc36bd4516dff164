#include "tools/admin/check/check_cluster.h"

#include <cstring>
#include <string>

#include "fs/admin/cluster_check.h"
#include "kvcore/env/posix/blocking_wait.h"
#include "kvcore/env/posix/posix_env.h"
#include "kvcore/node/store/store_check.h"
#include "tools/admin/check/piecewise_check.h"
#include "tools/admin/check/subtrees.h"
#include "tools/admin/connect/every_node.h"
#include "tools/common/cli/fsck_report.h"
#include "tools/common/cli/terminal.h"

namespace kvfs::tools {
namespace {

Status CheckNodes(const AdminFlags& cluster, const FsckFlags& fsck, admin::CheckResponse* sum) {
  KVFS_ASSIGN_OR_RETURN(const auto asker, Asker::Open(cluster));
  ops::AdminRequest request;
  request.mutable_members();
  KVFS_ASSIGN_OR_RETURN(const auto members, asker->Ask(request));
  for (const admin::NodeStatus& node : members.members().nodes()) {
    if (node.partitions() == 0) {
      continue;
    }
    const std::string name = "node " + std::to_string(node.node_id());
    PiecewiseCheck pieces;
    pieces.ask = [&](const auto& piece) { return AskNode(asker.get(), node.node_id(), piece); };
    pieces.what = "checking " + name;
    pieces.skip_chunk_bytes = fsck.skip_bytes;
    auto check =
        node.state() == "up" ? CheckInPieces(pieces, nullptr) : Status::Unavailable("it is not up");
    if (check.status().code() == Code::kCorruption) {
      admin::Problem* const problem = sum->add_problems();
      problem->set_kind("damaged");
      problem->set_message(name + ": " + check.status().message());
      sum->set_problem_count(sum->problem_count() + 1);
    } else if (!check.ok()) {
      PrintError("kvfs-admin fsck", name + " was not checked: " + check.status().message());
      sum->set_has_unchecked_nodes(true);
    } else {
      for (admin::Problem& problem : *check->mutable_problems()) {
        problem.set_message(name + ": " + problem.message());
      }
      AddCheck(std::move(*check), sum);
    }
  }
  return Status::Ok();
}

Result<admin::CheckResponse> CheckTree(const AdminFlags& flags, fs::ClusterRepair repair) {
  constexpr int kSchedulerThreads = 2;
  env::posix::PosixEnv env(kSchedulerThreads);
  KVFS_ASSIGN_OR_RETURN(const auto store, ConnectAsClient(flags, env.env()));
  const auto report = env::posix::BlockingWait(
      fs::CheckClusterFilesystem(store->client(), env.env(), repair, nullptr));
  if (!report.ok()) {
    return Status::IoError(std::string("cannot read the directory tree: ") +
                           std::strerror(report.error().value()));
  }
  admin::CheckResponse check;
  AddFsckReport(*report, &check);
  return check;
}

}  // namespace

Result<admin::CheckResponse> CheckCluster(const AdminFlags& cluster, const FsckFlags& fsck,
                                          const AskMount& ask_mount) {
  admin::CheckResponse sum;
  // First, since nodes fetch the chunks that they find damaged. A client's key may not ask them.
  if (const Status checked = CheckNodes(cluster, fsck, &sum); !checked.ok()) {
    PrintError("kvfs-admin fsck", "the nodes' stores were not checked: " + checked.message());
    sum.set_has_unchecked_nodes(true);
    if (checked.code() == Code::kUnavailable || checked.code() == Code::kOutcomeUnknown) {
      admin::Problem* const problem = sum.add_problems();
      problem->set_kind("unchecked");
      problem->set_message(
          "no node answered, so no content was checked; run fsck where the nodes are reachable");
      sum.set_problem_count(sum.problem_count() + 1);
    }
  }
  const fs::ClusterRepair repair = !fsck.repair   ? fs::ClusterRepair::kNone
                                   : fsck.is_idle ? fs::ClusterRepair::kIdle
                                                  : fs::ClusterRepair::kInUse;
  if (ask_mount == nullptr) {
    KVFS_ASSIGN_OR_RETURN(admin::CheckResponse tree, CheckTree(cluster, repair));
    AddCheck(std::move(tree), &sum);
  } else {
    ops::AdminRequest request;
    request.mutable_check()->set_cluster_repair(static_cast<uint32_t>(repair));
    KVFS_ASSIGN_OR_RETURN(const auto response, ask_mount(request));
    AddCheck(response.check(), &sum);
  }
  sum.set_next_place(node::kEndOfPlaces);
  return sum;
}

}  // namespace kvfs::tools
