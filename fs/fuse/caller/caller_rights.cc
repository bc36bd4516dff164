#include "fs/fuse/caller/caller_rights.h"

#include <linux/capability.h>
#include <unistd.h>

#include <sstream>
#include <vector>

#include "fs/fuse/caller/proc_file.h"

namespace kvfs::fs {
namespace {

// Returns the decimal numbers after a label in /proc/TID/status. The next label ends them.
std::vector<uint32_t> NumbersField(const std::string& status, const std::string& field) {
  const std::string label = "\n" + field + ":";
  const size_t at = status.find(label);
  std::istringstream text(at == std::string::npos ? "" : status.substr(at + label.size()));
  std::vector<uint32_t> numbers;
  for (uint32_t number = 0; text >> number;) {
    numbers.push_back(number);
  }
  return numbers;
}

// `map` is the uid_map or gid_map of another user namespace, and `id` is of this one.
bool IsInMap(const std::string& map, uint32_t id) {
  std::istringstream text(map);
  for (uint64_t inside = 0, first = 0, count = 0; text >> inside >> first >> count;) {
    if (id >= first && id - first < count) {
      return true;
    }
  }
  return false;
}

}  // namespace

std::optional<CallerRights> ReadCallerRights(const Credentials& who, const IdMap& ids) {
  constexpr size_t kFilesystemUid = 3;  // after the real, effective and saved one
  const std::string status = ReadProcFile(who.pid, "status");
  const std::optional<uint64_t> capabilities = MaskField(status, "CapEff");
  const std::vector<uint32_t> uids = NumbersField(status, "Uid");
  if (!capabilities.has_value() || uids.size() <= kFilesystemUid ||
      uids[kFilesystemUid] != who.local_uid.value_or(who.uid)) {
    return std::nullopt;
  }
  CallerRights rights;
  for (const uint32_t group : NumbersField(status, "Groups")) {
    rights.groups.push_back(ids.group.ToStored(group));
  }
  rights.overrides_modes = (*capabilities >> CAP_DAC_OVERRIDE & 1) != 0;
  rights.reads_all = (*capabilities >> CAP_DAC_READ_SEARCH & 1) != 0;
  if (*capabilities == 0) {
    return rights;
  }
  const std::string users = ReadProcFile(who.pid, "uid_map");
  if (users == ReadProcFile(getpid(), "uid_map")) {
    rights.keeps_set_ids = (*capabilities >> CAP_FSETID & 1) != 0;
  } else {
    rights.is_mapped = [users, groups = ReadProcFile(who.pid, "gid_map"), ids](uint32_t uid,
                                                                               uint32_t gid) {
      return IsInMap(users, ids.user.ToLocal(uid)) && IsInMap(groups, ids.group.ToLocal(gid));
    };
  }
  return rights;
}

}  // namespace kvfs::fs
