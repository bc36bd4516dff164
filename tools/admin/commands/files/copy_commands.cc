#include "tools/admin/commands/files/copy_commands.h"

#include <sys/stat.h>

#include <array>
#include <cerrno>
#include <ctime>

#include "kvcore/base/plural.h"
#include "tools/admin/commands/common/standard_error.h"
#include "tools/admin/connect/ask.h"
#include "tools/admin/connect/locate.h"
#include "tools/admin/connect/long_request.h"
#include "tools/admin/render/print.h"
#include "tools/common/cli/exit_code.h"
#include "tools/common/cli/size.h"
#include "tools/common/cli/table.h"
#include "tools/common/cli/terminal.h"
#include "tools/common/cli/time_input.h"
#include "tools/common/os/paths.h"

namespace kvfs::tools {
namespace {

using nlohmann::json;

json CopiedJson(const admin::CopiedTree& copied) {
  return {{"directories", copied.directories()},
          {"files", copied.files()},
          {"bytes", copied.bytes()},
          {"is_torn", copied.is_torn()}};
}

std::string CopiedText(const admin::CopiedTree& copied) {
  return Plural(copied.files(), "file") + ", " + FormatSize(copied.bytes());
}

LongRequest CopyRequest(const std::string& data) {
  LongRequest request;
  request.data_directory = data;
  request.progress.mutable_copy_progress();
  request.cancel.mutable_copy_progress()->set_cancel(true);
  request.text = [](const ops::AdminResponse& progress, double seconds) {
    const auto& copied = progress.copy_progress().copied();
    const auto rate = static_cast<uint64_t>(static_cast<double>(copied.files()) / seconds);
    return CopiedText(copied) + ": " +
           ProgressText(progress.copy_progress().part(), std::to_string(rate) + " files/s",
                        seconds);
  };
  return request;
}

// Torn copies are made all the same, and said to be so.
int Report(const admin::CopiedTree& copied, const std::string& what, bool is_json) {
  if (is_json) {
    json out = CopiedJson(copied);
    out["path"] = what;
    PrintJson(out);
  } else {
    PrintLine(what + ": " + CopiedText(copied));
  }
  if (copied.is_torn()) {
    PrintToStderr(what +
                  ": other mounts changed the tree during the copy; each file is complete, but the "
                  "files may be from different points in time");
    return kExitProblems;
  }
  return kExitOk;
}

Result<int> ListSnapshots(const std::string& data, bool is_json) {
  ops::AdminRequest request;
  request.mutable_snapshots()->set_action(admin::SnapshotsRequest::LIST);
  KVFS_ASSIGN_OR_RETURN(const auto response, Ask(data, request));
  json list = json::array();
  std::vector<std::vector<std::string>> rows;
  for (const auto& snapshot : response.snapshots().snapshots()) {
    list.push_back({{"name", snapshot.name()},
                    {"taken_seconds", snapshot.taken_seconds()},
                    {"of", snapshot.of()},
                    {"is_whole", snapshot.is_whole()}});
    rows.push_back({snapshot.name(), TimeName(snapshot.taken_seconds()),
                    snapshot.is_whole() ? (snapshot.of().empty() ? "(deleted)" : snapshot.of())
                                        : "(unfinished)"});
  }
  if (is_json) {
    PrintJson({{"snapshots", list}});
  } else if (!rows.empty()) {
    PrintText(FormatTable({"NAME", "TAKEN", "SOURCE"}, rows));
  }
  return kExitOk;
}

}  // namespace

std::string TimeName(int64_t seconds) { return FormatUtc("%Y%m%dT%H%M%SZ", seconds * 1'000'000); }

Result<int> CloneCommand(const std::string& from, const std::string& to, bool json) {
  KVFS_ASSIGN_OR_RETURN(const std::string source, CanonicalPath(from));
  KVFS_ASSIGN_OR_RETURN(std::string target, CanonicalPath(to));
  struct stat attr {};
  if (stat(target.c_str(), &attr) == 0 && S_ISDIR(attr.st_mode)) {
    KVFS_ASSIGN_OR_RETURN(target, ResolvedPath(to));
    target += source.substr(source.rfind('/'));
  }
  KVFS_ASSIGN_OR_RETURN(const std::string data, StoreOfFile(source));
  const std::string directory = target.substr(0, target.rfind('/') + 1);
  KVFS_ASSIGN_OR_RETURN(const std::string target_data, StoreOfFile(directory));
  if (data != target_data) {
    return Status::InvalidArgument(from + " and " + to +
                                   " are on different filesystems; use cp instead");
  }
  LongRequest request = CopyRequest(data);
  request.request.mutable_clone()->set_from(PathInMount(source));
  request.request.mutable_clone()->set_to(PathInMount(target));
  KVFS_ASSIGN_OR_RETURN(const auto response, AskLong(request));
  return Report(response.clone().copied(), target, json);
}

Result<int> SnapshotCommand(const SnapshotFlags& flags) {
  KVFS_ASSIGN_OR_RETURN(const std::string path, ResolvedPath(flags.path));
  KVFS_ASSIGN_OR_RETURN(const std::string data, StoreOfFile(path));
  if (flags.list) {
    return ListSnapshots(data, flags.json);
  }
  const std::string name = flags.name.empty() ? TimeName(std::time(nullptr)) : flags.name;
  LongRequest request = CopyRequest(data);
  admin::SnapshotsRequest* const asked = request.request.mutable_snapshots();
  asked->set_name(name);
  const std::string shown = MountPointOf(path) + "/.snapshots/" + name;
  if (flags.remove) {
    if (flags.name.empty()) {
      return Status::InvalidArgument(
          "--remove needs the name of a snapshot; `kvfs snapshot --list " + flags.path +
          "` shows the names");
    }
    asked->set_action(admin::SnapshotsRequest::REMOVE);
    KVFS_RETURN_IF_ERROR(AskLong(request).status());
    if (flags.json) {
      PrintJson({{"removed", shown}});
    } else {
      PrintLine("removed " + shown);
    }
    return kExitOk;
  }
  asked->set_action(admin::SnapshotsRequest::TAKE);
  asked->set_of(PathInMount(path));
  KVFS_ASSIGN_OR_RETURN(const auto response, AskLong(request));
  return Report(response.snapshots().copied(), shown, flags.json);
}

}  // namespace kvfs::tools
