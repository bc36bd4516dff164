#include "tools/admin/conflicts/sides.h"

#include <algorithm>
#include <map>

#include "fs/model/program_names.h"
#include "kvcore/versioning/hybrid_clock.h"
#include "tools/common/cli/time_input.h"
#include "tools/common/os/process.h"

namespace kvfs::tools {

std::string TopOfRepository(std::string git_directory) {
  const std::string dot_git = "/" + std::string(fs::git::kDirectoryName);
  if (git_directory.ends_with(dot_git)) {
    git_directory.resize(git_directory.size() - dot_git.size());
  }
  return git_directory;
}

std::vector<std::string> SideCommands(const admin::ConflictsResponse& all,
                                      const std::string& mountpoint) {
  std::map<std::pair<std::string, std::string>, uint64_t> latest;  // by directory and machine
  for (const admin::Conflict& conflict : all.conflicts()) {
    if (conflict.is_of_import()) {
      continue;
    }
    for (const admin::ConflictVersion& version : conflict.versions()) {
      if (version.machine().empty() || version.path().empty()) {
        continue;
      }
      const std::string directory = TopOfRepository(
          conflict.repository().empty() ? version.path().substr(0, version.path().rfind('/'))
                                        : conflict.repository());
      uint64_t& time = latest[{directory, version.machine()}];
      time = std::max(time, version.time());
    }
  }
  std::vector<std::string> commands;
  for (const auto& [side, time] : latest) {
    const auto& [directory, machine] = side;
    const std::string copy = (directory.empty() ? "/all" : directory) + "." + machine;
    commands.push_back("kvfs rewind " + ShellWord(mountpoint + directory) + " --at " +
                       FormatExactTime(versioning::MillisOf(time) * 1000) + " --as " +
                       ShellWord(machine) + " --before-merge --to " + ShellWord(mountpoint + copy));
  }
  return commands;
}

}  // namespace kvfs::tools
