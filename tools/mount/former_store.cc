#include "tools/mount/former_store.h"

#include <unistd.h>

#include <cerrno>
#include <filesystem>

#include "tools/common/cli/exit_code.h"
#include "tools/common/os/mounts.h"
#include "tools/common/os/paths.h"
#include "tools/common/os/process.h"
#include "tools/import/import_command.h"
#include "tools/mount/umount.h"
#include "tools/mount_daemon/options/option_words.h"
#include "tools/mount_daemon/options/settings.h"

namespace kvfs::tools {

namespace stdfs = std::filesystem;

std::string FormerStoreOf(const std::string& data_directory) {
  return data_directory + ".before-join";
}

Result<std::string> PlaceForFormerStore(const std::string& data_directory) {
  const std::string place = FormerStoreOf(data_directory);
  std::error_code error;
  if (stdfs::exists(stdfs::symlink_status(place, error))) {
    return Status::InvalidArgument(data_directory + " holds files and must be moved to " + place +
                                   ", which exists; remove or rename that");
  }
  if (MountAt(ReadMounts(), data_directory).has_value() ||
      access(stdfs::path(data_directory).parent_path().c_str(), W_OK) != 0) {
    return Status::InvalidArgument(
        data_directory +
        " holds files and cannot be moved aside; join with --data and a "
        "new directory, mount this one elsewhere, and run `kvfs import`");
  }
  return place;
}

Status RunMountCommand(const MountPlaces& places, const std::vector<std::string>& words) {
  std::vector<std::string> command{OwnProgram(),          "mount",
                                   "--caller=command",    "--data",
                                   places.data_directory, places.mountpoint};
  if (!words.empty()) {
    command.insert(command.end(), {"-o", JoinOptionList(words)});
  }
  return RunChecked(command).status();
}

Status MergeFormerStore(const std::string& former, bool is_node, const std::string& mountpoint,
                        std::vector<std::string> words) {
  words.emplace_back("ro");
  if (is_node) {  // the new mount may have its port
    KVFS_ASSIGN_OR_RETURN(const std::string free, ChooseListenAddress(""));
    words.push_back("listen=127.0.0.1" + free.substr(free.rfind(':')));
  }
  std::error_code error;
  std::string source = stdfs::temp_directory_path(error) / "kvfs-join-XXXXXX";
  if (mkdtemp(source.data()) == nullptr) {
    return ErrnoStatus("cannot create " + source, errno);
  }
  Status status = RunMountCommand({.mountpoint = source, .data_directory = former}, words);
  if (status.ok()) {
    const Result<int> imported = ImportCommand({.source = source, .destination = mountpoint});
    status = Umount(source, {});
    if (!imported.ok() || *imported != kExitOk) {
      status = imported.ok() ? Status::IoError("some files were left out") : imported.status();
    }
  }
  rmdir(source.c_str());
  return status;
}

}  // namespace kvfs::tools
