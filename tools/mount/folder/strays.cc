#include "tools/mount/folder/strays.h"

#include <algorithm>
#include <filesystem>

#include "kvcore/base/plural.h"
#include "tools/common/cli/terminal.h"
#include "tools/common/os/holders.h"
#include "tools/common/os/paths.h"
#include "tools/import/import_command.h"
#include "tools/mount/options/store_places.h"

namespace kvfs::tools {

Result<std::optional<Strays>> Strays::Find(const MountPlaces& places) {
  const std::string& folder = places.mountpoint;
  if (!IsMarkedFor(folder, places.data_directory)) {
    return std::optional<Strays>();
  }
  BareFolder bare(folder);
  KVFS_ASSIGN_OR_RETURN(std::vector<std::string> names, bare.Strays());
  if (names.empty()) {
    return std::optional<Strays>();
  }
  for (const MountEntry& mount : ReadMounts()) {
    if (mount.mountpoint != folder && IsWithin(mount.mountpoint, folder)) {
      return Status::Busy("another filesystem is mounted at " + mount.mountpoint);
    }
  }
  {
    const BareFolder::Entry entry(bare);
    for (const Holder& holder : FindHolders(folder)) {
      if (holder.pid != getpid() && !holder.is_working_directory) {
        return Status::Busy(holder.command + " (pid " + std::to_string(holder.pid) +
                            ") is using the " + holder.what);
      }
    }
  }
  return std::optional(Strays(folder, std::move(bare), std::move(names)));
}

Status Strays::BringIn() const {
  const BareFolder::Entry entry(bare_);
  KVFS_ASSIGN_OR_RETURN(ImportJob job, PlanImportInto(folder_));
  job.source = bare_.Handle() + "/.";
  job.excluded = {std::string("/") + kMarkName, std::string("/") + kMarkName + ".tmp"};
  job.takes_top_attributes = false;
  ImportTotals totals;
  KVFS_RETURN_IF_ERROR(ImportWithProgress(job, "bringing in: ", 0, &totals));
  if (totals.failed > 0) {
    return Status::IoError(Plural(totals.failed, "entry", "entries") + " could not be copied");
  }
  for (const std::string& name : names_) {
    std::error_code error;
    if (std::filesystem::remove_all(job.source + "/" + name, error); error) {
      return ErrnoStatus("cannot remove " + name + " after copying it", error.value());
    }
  }
  PrintError("kvfs mount", "brought in " + Plural(totals.copied, "file") + " from the time when " +
                               folder_ + " was not mounted" +
                               (totals.conflicts.empty() ? "" : "; see `kvfs conflicts`"));
  return Status::Ok();
}

}  // namespace kvfs::tools
