#include "tools/mount/folder/adopted_lists.h"

#include <algorithm>
#include <fstream>

#include "tools/common/os/durable_files.h"
#include "tools/common/os/paths.h"
#include "tools/import/import_command.h"
#include "tools/mount/folder/folder_swap.h"

namespace kvfs::tools {

Result<size_t> MergeSharedList(const std::string& list, const std::string& mountpoint) {
  const std::string path = mountpoint + "/" + std::string(fs::kIgnoreFileName);
  std::string old;
  if (PathExists(path)) {
    KVFS_ASSIGN_OR_RETURN(old, ReadWholeFile(path));
  }
  const std::vector<ByteView> present = fs::LinesOfList(old);
  std::string merged;
  size_t added = 0;
  for (const ByteView line : fs::LinesOfList(list)) {
    if (!line.empty() && !std::ranges::contains(present, line)) {
      merged.append(line).append("\n");
      ++added;
    }
  }
  if (added == 0) {
    return added;
  }
  for (const ByteView line : present) {
    merged.append(line).append("\n");
  }
  if (old.empty()) {
    merged = list;  // a first list keeps its bytes
  }
  if (merged.size() > fs::kMaxIgnoreFileBytes) {
    return Status::InvalidArgument(
        "this folder's .kvfsignore and the shared one are together larger than 64 KiB; shorten "
        "one");
  }
  // Truncating would leave the other machines without a list for a moment.
  merged.resize(std::max(merged.size(), old.size()), '\n');
  std::ofstream file(path, old.empty() ? std::ios::out : std::ios::in | std::ios::out);
  file << merged;
  file.close();
  if (file.fail()) {
    return ErrnoStatus("cannot write " + path, errno);
  }
  return added;
}

Result<KeptBack> KeepAtHome(const HomeSurvey& survey, ImportJob* job) {
  const auto is_shared = [job](const std::string& path) {
    return PathExists(job->destination + path) && !IsMachineLocal(job->destination + path);
  };
  const std::string own_list = "/" + std::string(fs::kOwnListName);
  if (PathExists(job->source + own_list) && is_shared(own_list)) {
    return Status::AlreadyExists(
        "the other machines share a file .stignore, so this machine could not have its own; run "
        "`kvfs local take` for that file on one of them");
  }
  KeptBack kept;
  for (const std::string& path : survey.unreadable) {
    if (job->excluded.insert(path).second) {
      kept.left_out.push_back(path + ": it is ignored, and you cannot read all of it");
    }
  }
  for (const HomeSurvey::Item& item : survey.items) {
    // A shared name stays shared, so its ignored namesake would reach the other machines.
    const bool has_namesake = std::ranges::any_of(item.paths, is_shared);
    for (const std::string& path : item.paths) {
      if (!has_namesake) {
        job->home.insert(path);
      } else if (job->excluded.insert(path).second) {
        kept.left_out.push_back(path + ": it is ignored here, but the others share that name");
      }
    }
    if (!has_namesake && !item.split_by.empty()) {
      kept.groups.push_back(item.paths.front().substr(1) +
                            " stays on this machine with all its files, because they belong " +
                            "together and " + item.split_by + " matches some of them");
    }
  }
  return kept;
}

}  // namespace kvfs::tools
