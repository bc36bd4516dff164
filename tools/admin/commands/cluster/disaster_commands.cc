#include "tools/admin/commands/cluster/disaster_commands.h"

#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <iostream>
#include <sstream>
#include <thread>

#include "kvcore/base/plural.h"
#include "kvcore/env/posix/blocking_wait.h"
#include "kvcore/env/posix/posix_env.h"
#include "kvcore/node/node.h"
#include "kvcore/node/store/opened_store.h"
#include "kvcore/ring/forced_layout.h"
#include "tools/admin/connect/cluster_of.h"
#include "tools/admin/connect/every_node.h"
#include "tools/admin/render/print.h"
#include "tools/common/cli/terminal.h"
#include "tools/common/os/durable_files.h"
#include "tools/common/os/secrets.h"
#include "tools/common/os/text_input.h"

namespace kvfs::tools {
namespace {

using Nodes = google::protobuf::RepeatedField<uint64_t>;

constexpr std::chrono::seconds kMostWait{120};

std::string ListOf(const Nodes& nodes) {
  std::string list;
  for (const uint64_t node : nodes) {
    list += (list.empty() ? "" : ", ") + std::to_string(node);
  }
  return (nodes.size() == 1 ? "node " : "nodes ") + list;
}

Status Confirm(const ConfirmFlags& confirm) {
  if (confirm.yes) {
    return Status::Ok();
  }
  std::cout.flush();
  std::cerr << "This cannot be undone. Type yes to go on: ";
  std::string line;
  std::getline(std::cin, line);
  return strcasecmp(std::string(Trim(line)).c_str(), "yes") == 0
             ? Status::Ok()
             : Status::InvalidArgument("not confirmed, so nothing was changed; scripts pass --yes");
}

std::string LossText(const admin::ForceResponse& plan) {
  std::string text = "Lost for good, and refused from now on: " + ListOf(plan.lost()) +
                     ".\nThe cluster will consist of " + ListOf(plan.survivors()) + ".\n";
  const std::string of_all = " of " + Plural(plan.partitions(), "partition");
  if (plan.gone() > 0) {
    text += std::to_string(plan.gone()) + of_all +
            " have no replica left. Their directories and content are lost.\n";
  }
  if (plan.at_risk() > 0) {
    text += std::to_string(plan.at_risk()) + of_all +
            " may lose recent writes, even synced ones, that reached only the lost nodes.\n";
  }
  return text +
         (plan.gone() + plan.at_risk() == 0 ? "Everything that a majority acknowledged survives. "
                                            : "") +
         "Writes that only the lost nodes accepted stay on their disks.\n";
}

// Returns what forcing would do, once every survivor is known to be able to follow.
Result<admin::ForceResponse> PlanForce(Asker* asker, bool is_abort) {
  ops::AdminRequest request;
  request.mutable_force()->set_is_abort(is_abort);
  KVFS_ASSIGN_OR_RETURN(const auto plan, asker->Ask(request));
  request.mutable_force()->set_is_probe(true);
  for (const uint64_t node : plan.force().survivors()) {
    if (const Status status = AskNode(asker, node, request).status(); !status.ok()) {
      return status.Annotate("node " + std::to_string(node) + " must be up and run this release");
    }
  }
  return plan.force();
}

// Returns whether all survivors have compared their partitions.
bool AwaitSurvivors(Asker* asker, const admin::ForceResponse& plan) {
  ProgressLine line;
  ops::AdminRequest request;
  request.mutable_status();
  const auto deadline = std::chrono::steady_clock::now() + kMostWait;
  while (std::chrono::steady_clock::now() < deadline) {
    const auto response = asker->Ask(request);
    int ready = 0;
    for (int i = 0; response.ok() && i < response->status().nodes_size(); ++i) {
      const admin::NodeStatus& node = response->status().nodes(i);
      ready += node.in_layout() && node.layout_number() >= plan.layout_number() &&
                       node.suspect_partitions() == 0
                   ? 1
                   : 0;
    }
    if (ready >= plan.survivors_size()) {
      return true;
    }
    line.Show("comparing replicas: " + std::to_string(ready) + " of " +
              Plural(plan.survivors_size(), "node") + " done");
    std::this_thread::sleep_for(std::chrono::milliseconds(300));
  }
  return false;
}

void PrintPlanJson(const admin::ForceResponse& plan, bool is_applied) {
  PrintJson({{"applied", is_applied},
             {"layout_number", plan.layout_number()},
             {"lost", std::vector(plan.lost().begin(), plan.lost().end())},
             {"survivors", std::vector(plan.survivors().begin(), plan.survivors().end())},
             {"partitions_lost", plan.gone()},
             {"partitions_at_risk", plan.at_risk()}});
}

Result<int> Force(const AdminFlags& flags, Asker* asker, const admin::ForceResponse& plan,
                  bool is_abort) {
  ops::AdminRequest request;
  request.mutable_force()->set_is_abort(is_abort);
  request.mutable_force()->set_confirmed_hash(plan.layout_hash());
  KVFS_RETURN_IF_ERROR(asker->Ask(request).status());
  const bool is_ready = AwaitSurvivors(asker, plan);
  if (flags.json) {
    PrintPlanJson(plan, true);
    return kExitOk;
  }
  PrintLine("The cluster consists of " + ListOf(plan.survivors()) + " now" +
            (is_ready ? "." : "; `kvfs-admin status` shows when they have compared their data."));
  if (!is_abort) {
    PrintLine(
        "Run `kvfs-admin repair` to restore all copies, and `kvfs-admin fsck` to find damage.");
  }
  return kExitOk;
}

// Removes the former cluster's addresses from what `kvfs join` has saved. Returns false if the
// directory has no such settings.
Result<bool> ForgetSeeds(const std::string& data_directory) {
  const std::string path = data_directory + "/mount.conf";
  const Result<std::string> text = ReadWholeFile(path);
  if (text.status().code() == Code::kNotFound) {
    return false;
  }
  KVFS_RETURN_IF_ERROR(text.status());
  std::istringstream file(*text);
  std::string kept;
  for (std::string line; std::getline(file, line);) {
    kept += Trim(line).starts_with("join") ? "" : line + "\n";
  }
  const std::string temporary = path + ".tmp";
  unlink(temporary.c_str());
  KVFS_RETURN_IF_ERROR(WriteSecretFile(temporary, kept));
  if (rename(temporary.c_str(), path.c_str()) != 0) {
    return Status::IoError("cannot replace " + path + "; remove its join lines by hand");
  }
  return true;
}

}  // namespace

Result<int> RecoverCommand(const AdminFlags& flags, const ConfirmFlags& confirm) {
  KVFS_ASSIGN_OR_RETURN(const auto asker, OpenCluster(flags));
  KVFS_ASSIGN_OR_RETURN(const admin::ForceResponse plan, PlanForce(asker.get(), false));
  if (!flags.json) {
    PrintText(LossText(plan));
    std::fflush(stdout);
  } else if (confirm.dry_run) {
    PrintPlanJson(plan, false);
  } else if (!confirm.yes) {
    std::cerr << LossText(plan);
  }
  if (confirm.dry_run) {
    return kExitOk;
  }
  KVFS_RETURN_IF_ERROR(Confirm(confirm));
  return Force(flags, asker.get(), plan, false);
}

Result<int> AbortCommand(const AdminFlags& flags) {
  KVFS_ASSIGN_OR_RETURN(const auto asker, OpenCluster(flags));
  KVFS_ASSIGN_OR_RETURN(const admin::ForceResponse plan, PlanForce(asker.get(), true));
  return Force(flags, asker.get(), plan, true);
}

Result<int> SalvageCommand(const AdminFlags& flags, const std::string& data_directory,
                           const ConfirmFlags& confirm) {
  using env::posix::BlockingWait;
  if (access((data_directory + "/FORMAT").c_str(), F_OK) != 0) {
    return Status::NotFound(data_directory + " is not a data directory that this user can read");
  }
  env::posix::PosixEnv env(2);
  node::NodeOptions options;
  options.holder = "kvfs-admin salvage";
  KVFS_ASSIGN_OR_RETURN(options.encryption_key, LoadEncryptionKey(flags.encryption));
  KVFS_ASSIGN_OR_RETURN(
      node::OpenedStore opened,
      BlockingWait(node::OpenStore(node::EngineOptions(options), env.env(), data_directory)));
  if (!opened.identity.has_value() || !opened.layouts.has_value()) {
    return Status::InvalidArgument(data_directory + " belongs to no cluster; just mount it");
  }
  const ring::RingView& view = opened.layouts->view;
  std::set<env::NodeId> others;
  for (const ring::Member& member : view.current().members()) {
    others.insert(member.node);
  }
  others.erase(opened.identity->node_id);
  KVFS_ASSIGN_OR_RETURN(ring::Layout alone, ring::ForceLayout(view, others));
  const uint32_t held = alone.partition_count() - ring::EstimateLoss(view, others).gone;
  const std::string summary = "Node " + std::to_string(opened.identity->node_id) + " holds " +
                              std::to_string(held) + " of " +
                              Plural(alone.partition_count(), "partition") +
                              ". It will become a cluster of its own.\n";
  (flags.json ? std::cerr : std::cout) << summary;
  KVFS_RETURN_IF_ERROR(Confirm(confirm));
  KVFS_RETURN_IF_ERROR(BlockingWait(node::SecedeStore(std::move(alone), env.env(), &opened)));
  KVFS_ASSIGN_OR_RETURN(const bool has_settings, ForgetSeeds(data_directory));
  if (flags.json) {
    PrintJson({{"node_id", opened.identity->node_id}, {"partitions", held}});
  } else {
    PrintLine("Mount it with `kvfs mount --data " + data_directory +
              (has_settings ? " DIR`" : " --listen 127.0.0.1:7199 DIR` and its --cluster") +
              ", then run `kvfs import`.");
  }
  return kExitOk;
}

}  // namespace kvfs::tools
