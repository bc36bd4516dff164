#include "tools/mount_daemon/mount_admins.h"

#include <spdlog/spdlog.h>
#include <unistd.h>

#include <functional>

#include "fs/local/split_vfs.h"
#include "kvcore/env/posix/blocking_wait.h"
#include "kvcore/node/cluster_node.h"
#include "tools/mount_daemon/admin/command_steps.h"
#include "tools/mount_daemon/options/settings.h"
#include "tools/mount_daemon/part_options.h"

namespace kvfs::tools {

MountAdmins::MountAdmins(const Parts& parts, ops::AdminService* admin) : parts_(parts) {
  admin->RegisterStatus(
      &status_.emplace(*parts_.places, *parts_.options, parts_.vfs, parts_.mount->events_error()));
  RegisterStore(admin);
  if (parts_.local_paths != nullptr) {
    RegisterLocalFirst(admin);
  }
  RegisterFiles(admin);
  RegisterHistory(admin);
  RegisterProcess(admin);
}

void MountAdmins::RegisterStore(ops::AdminService* admin) {
  if (parts_.standalone != nullptr) {
    store_admin_.emplace(parts_.standalone).RegisterWith(admin);
  }
  if (parts_.member != nullptr) {
    parts_.member->RegisterWith(admin);
  } else {
    job_status_.RegisterWith(admin);
  }
}

void MountAdmins::RegisterLocalFirst(ops::AdminService* admin) {
  node::ClusterNode* const node = parts_.member->cluster_node();
  const std::string& data = parts_.places->data_directory;
  journal_admin_.emplace(node, parts_.client, parts_.vfs).RegisterWith(admin);
  const CacheAdmin::Parts cache{node, parts_.client, parts_.vfs->on_demand(), data};
  admin->Register(ops::AdminCommand::kCache, &cache_admin_.emplace(cache));
  admin->Register(ops::AdminCommand::kLocal, &local_admin_.emplace(parts_.local_paths));
  admin->Replace(ops::AdminCommand::kVerify, &verify_admin_.emplace(node->db(), parts_.local_node));
  admin->Register(ops::AdminCommand::kPause, &pause_admin_.emplace(parts_.member, data));
  admin->Register(ops::AdminCommand::kVault, &vault_admin_.emplace(node, data));
  admin->Register(ops::AdminCommand::kTunnel, &tunnel_admin_.emplace(parts_.member, data));
}

void MountAdmins::RegisterFiles(ops::AdminService* admin) {
  admin->Register(ops::AdminCommand::kActivity,
                  &activity_admin_.emplace(parts_.env.scheduler, parts_.jobs));
  admin->Register(ops::AdminCommand::kWriteBack, &write_back_admin_.emplace(parts_.vfs));
  filesystem_admin_.emplace(parts_.standalone, parts_.client, parts_.env, parts_.vfs,
                            store_admin_.has_value() ? &*store_admin_ : nullptr,
                            parts_.options->fuse.ids);
  filesystem_admin_->set_local_paths(parts_.local_paths);
  filesystem_admin_->RegisterWith(admin);
  admin->Register(ops::AdminCommand::kLargestFiles,
                  &largest_files_admin_.emplace(parts_.client, parts_.vfs));
  copy_admin_.emplace(parts_.client, parts_.env, parts_.vfs,
                      fs::VfsOptionsFor(ToMountChoices(*parts_.places, *parts_.options)),
                      parts_.places->data_directory);
  RemoveUnfinishedClones();
  copy_admin_->RegisterWith(admin);
}

void MountAdmins::RegisterHistory(ops::AdminService* admin) {
  const auto& ids = parts_.options->fuse.ids;
  fs::LocalPaths* const paths = parts_.local_paths;
  fs::LocalHistory* const local_history = paths != nullptr ? paths->history() : nullptr;
  const StillTreeAdmin::Parts still{parts_.client, parts_.env, copy_admin_->copies(),
                                    local_history};
  admin->Register(ops::AdminCommand::kStillTree, &still_tree_admin_.emplace(still, ids));
  const HistoryAdmin::Parts history{
      .history = parts_.vfs->history(),
      .client = parts_.client,
      .steps = &parts_.mount->steps().tracker(),
      .machines = [this] { return MachineNames(); },
      .user = {.uid = geteuid() == 0 ? 0 : ids.user.ToStored(geteuid()),
               .gid = ids.group.ToStored(getegid())},
      .is_read_only = parts_.options->read_only,
      .path_mover = paths != nullptr ? paths->path_mover() : nullptr,
      .local = local_history};
  admin->Register(ops::AdminCommand::kHistory, &history_admin_.emplace(history));
  admin->RegisterSteps(std::bind_front(StepOfCommand, &parts_.mount->steps()));
}

void MountAdmins::RegisterProcess(ops::AdminService* admin) {
  observation_.emplace(parts_.mount, parts_.vfs).RegisterWith(admin);
  process_admin_.emplace("kvfs", ShownOptions(*parts_.places, *parts_.options));
  process_admin_->AddSetting(parts_.slow_log->Setting());
  process_admin_->RegisterWith(admin);
}

void MountAdmins::RemoveUnfinishedClones() {
  if (parts_.options->read_only) {
    return;
  }
  const Status removed = env::posix::BlockingWait(copy_admin_->unfinished()->RemoveLeftovers());
  if (!removed.ok()) {
    spdlog::warn("{}; the next mount tries again", removed.message());
  }
}

std::map<uint64_t, std::string> MountAdmins::MachineNames() const {
  std::map<uint64_t, std::string> names;
  if (parts_.member != nullptr) {
    names = parts_.member->cluster_node()->NodeNames();
  }
  names[0] = MachineName(*parts_.options);
  return names;
}

void MountAdmins::Interrupt() {
  if (parts_.local_paths != nullptr) {
    parts_.vfs->on_demand()->Interrupt();
    parts_.local_paths->Interrupt();
  }
  history_admin_->Cancel();
  copy_admin_->Cancel();
  activity_admin_->Interrupt();
}

}  // namespace kvfs::tools
