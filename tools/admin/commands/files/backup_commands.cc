#include "tools/admin/commands/files/backup_commands.h"

#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <ctime>

#include "fs/model/own_names.h"
#include "fs/local/staged_name.h"
#include "kvcore/base/plural.h"
#include "tools/admin/check/export_tree.h"
#include "tools/admin/commands/common/standard_error.h"
#include "tools/admin/commands/files/copy_commands.h"
#include "tools/admin/commands/files/local_commands.h"
#include "tools/admin/commands/files/mount_source.h"
#include "tools/admin/connect/ask.h"
#include "tools/admin/connect/locate.h"
#include "tools/admin/render/print.h"
#include "tools/backup/frames.h"
#include "tools/backup/load.h"
#include "tools/backup/save.h"
#include "tools/common/cli/size.h"
#include "tools/common/cli/table.h"
#include "tools/common/cli/terminal.h"
#include "tools/common/os/interrupts.h"
#include "tools/common/os/paths.h"
#include "tools/common/os/process.h"

namespace kvfs::tools {
namespace {

using nlohmann::json;
using std::chrono::steady_clock;

// Told of every file: looks for Ctrl-C, and writes to the terminal, a few times a second.
class Progress {
 public:
  bool IsDue() {
    constexpr auto kPause = std::chrono::milliseconds(200);
    const auto now = steady_clock::now();
    if (now < next_) {
      return false;
    }
    next_ = now + kPause;
    if (interrupts_.Came()) {
      is_cancelled_ = true;
    }
    return line_.is_watched();
  }
  // `done` of `whole`, in whatever unit.
  void Show(uint64_t count, const char* noun, uint64_t bytes, uint64_t done, uint64_t whole) {
    const std::chrono::duration<double> took = steady_clock::now() - begin_;
    line_.Show(Plural(count, noun) + ", " + FormatSize(bytes) + ": " +
               ProgressText(done, whole, bytes, took.count()));
  }
  void Clear() { line_.Clear(); }
  bool is_watched() const { return line_.is_watched(); }
  const std::atomic<bool>* is_cancelled() const { return &is_cancelled_; }

 private:
  const Interrupts interrupts_;
  ProgressLine line_;
  const steady_clock::time_point begin_ = steady_clock::now();
  steady_clock::time_point next_ = begin_;
  std::atomic<bool> is_cancelled_{false};
};

Result<backup::Header> HeaderOf(const Repository& repository, const std::string& name) {
  KVFS_ASSIGN_OR_RETURN(FrameReader reader, FrameReader::Open(repository.FramesPath(name)));
  backup::Frame frame;
  KVFS_RETURN_IF_ERROR(reader.Read(&frame));
  return frame.header();
}

std::string EntriesText(uint64_t entries) {
  return Plural(entries, "file or directory", "files and directories");
}

// Returns whether the mount was given an encryption key. A mount with --peers has none, and does
// not know whether its nodes encrypt their stores.
bool IsEncryptedMount(const std::string& data) {
  ops::AdminRequest request;
  request.mutable_config();
  const auto response = Ask(data, request);
  return response.ok() && std::ranges::any_of(response->config().options(), [](const auto& option) {
           return option.name().starts_with("encryption_key") && !option.value().empty();
         });
}

}  // namespace

Result<int> BackupCommand(const AdminFlags& flags, const BackupFlags& backup) {
  KVFS_ASSIGN_OR_RETURN(const std::string path, ResolvedPath(backup.path));
  KVFS_ASSIGN_OR_RETURN(const std::string data, StoreOfFile(path));
  KVFS_ASSIGN_OR_RETURN(const std::string target, ResolvedPath(backup.repository));
  const std::string mountpoint = MountPointOf(path);
  if (IsWithin(target, mountpoint)) {
    return Status::InvalidArgument(
        "the repository " + target +
        " is inside the filesystem to back up; choose a directory outside " + mountpoint);
  }
  if (!backup.plain && IsEncryptedMount(data)) {
    return Status::InvalidArgument("the store is encrypted, but the backup would not be; if " +
                                   target + " is on an encrypted disk, add --unencrypted");
  }
  Progress progress;
  KVFS_ASSIGN_OR_RETURN(const auto repository, Repository::Open(target, /*write=*/true));
  const uint64_t local_names = CountLocalNames(path);
  KVFS_ASSIGN_OR_RETURN(const auto source, MountSource::Hold(data, path));
  uint64_t whole_bytes = 0;
  if (progress.is_watched()) {
    KVFS_ASSIGN_OR_RETURN(whole_bytes, source->Measure());
  }
  SaveRequest request;
  request.source = source.get();
  request.shown_as = path;
  request.taken_seconds = std::time(nullptr);
  request.name = backup.name.empty() ? TimeName(request.taken_seconds) : backup.name;
  request.is_cancelled = progress.is_cancelled();
  request.progress = [&](const SaveCounts& counts) {
    if (progress.IsDue()) {
      progress.Show(counts.entries, "file", counts.bytes, counts.bytes, whole_bytes);
    }
  };
  KVFS_ASSIGN_OR_RETURN(const SaveCounts counts, Save(request, repository.get()));
  const uint64_t omitted = local_names - std::min(local_names, source->local_names());
  WarnOfLocalNames(ProgramName() + " backup", omitted);
  const Status removed = source->Release();
  if (!removed.ok()) {
    PrintToStderr(ProgramName() + " backup: " + removed.message());
  }
  if (flags.json) {
    PrintJson({{"name", request.name},
               {"repository", target},
               {"entries", counts.entries},
               {"bytes", counts.bytes},
               {"read_bytes", counts.read_bytes},
               {"new_chunks", counts.new_chunks},
               {"new_bytes", counts.new_bytes},
               {"omitted_local_names", omitted},
               {"is_torn", source->is_torn()}});
  } else {
    PrintLine(request.name + ": " + EntriesText(counts.entries) + ", " + FormatSize(counts.bytes) +
              "; " + FormatSize(counts.new_bytes) + " of it new");
  }
  if (source->is_torn()) {
    PrintToStderr(
        ProgramName() + " backup: warning: other mounts changed the tree during the snapshot; each file "
        "is complete, but the files may be from different points in time");
  }
  return source->is_torn() || !removed.ok() ? kExitProblems : kExitOk;
}

Result<int> RestoreCommand(const AdminFlags& flags, const BackupFlags& backup) {
  Progress progress;
  KVFS_ASSIGN_OR_RETURN(const std::string from, ResolvedPath(backup.repository));
  KVFS_ASSIGN_OR_RETURN(const auto repository, Repository::Open(from, /*write=*/false));
  LoadRequest request;
  request.name = backup.name.empty() ? repository->Latest() : backup.name;
  if (request.name.empty()) {
    return Status::NotFound("there are no backups in " + from);
  }
  KVFS_ASSIGN_OR_RETURN(request.directory, ResolvedPath(backup.path));
  request.local_staging_name = fs::FormatStagedName(Bytes(fs::kImportPrefix) + "restore",
                                                    {.final_name = {}, .stays_home = true});
  request.is_cancelled = progress.is_cancelled();
  request.progress = [&](const LoadCounts& counts) {
    if (progress.IsDue()) {
      progress.Show(counts.entries, "file", counts.bytes, counts.bytes + counts.was_there_bytes,
                    counts.whole_bytes);
    }
  };
  KVFS_ASSIGN_OR_RETURN(const LoadCounts counts, Load(request, *repository));
  if (flags.json) {
    PrintJson({{"name", request.name},
               {"directory", request.directory},
               {"entries", counts.entries},
               {"bytes", counts.bytes},
               {"was_there", counts.was_there},
               {"damaged", counts.damaged},
               {"in_the_way", counts.in_the_way}});
  } else {
    PrintLine(request.name + ": " + EntriesText(counts.entries) + ", " + FormatSize(counts.bytes) +
              ", in " + request.directory);
  }
  for (const std::string& path : counts.damaged) {
    PrintToStderr(path +
                  ": some of its content is damaged or missing in the backup and was replaced with "
                  "zeros; try another backup with --name");
  }
  for (const std::string& path : counts.in_the_way) {
    PrintToStderr(path +
                  " was changed after the interrupted restore and is left as it is; restore into "
                  "another directory to get the version in the backup");
  }
  return counts.damaged.empty() && counts.in_the_way.empty() ? kExitOk : kExitProblems;
}

Result<int> ExportCommand(const AdminFlags& flags, const std::string& target) {
  if (flags.store.empty() || target.empty()) {
    return Status::InvalidArgument("a path is empty");
  }
  Progress progress;
  ExportRequest request;
  KVFS_ASSIGN_OR_RETURN(request.data_directory, LocateStore(flags.store));
  KVFS_ASSIGN_OR_RETURN(request.target, ResolvedPath(target));
  request.encryption = flags.encryption;
  request.progress = [&](const ExportCounts& counts) {
    if (progress.IsDue()) {
      // Compressed or shared content can outgrow the estimate.
      progress.Show(counts.entries, "file", counts.bytes, counts.bytes,
                    counts.bytes < counts.whole_bytes ? counts.whole_bytes : 0);
    }
    return !*progress.is_cancelled();
  };
  json problems = json::array();
  request.report = [&](const ExportProblem& problem) {
    problems.push_back(
        {{"path", problem.path}, {"kind", problem.kind}, {"message", problem.message}});
    progress.Clear();
    PrintToStderr(problem.message);
  };
  KVFS_ASSIGN_OR_RETURN(const ExportCounts counts, Export(request));
  progress.Clear();
  if (flags.json) {
    PrintJson({{"directory", request.target},
               {"entries", counts.entries},
               {"bytes", counts.bytes},
               {"problems", problems}});
  } else {
    PrintLine(EntriesText(counts.entries) + ", " + FormatSize(counts.bytes) + ", in " +
              request.target + (problems.empty() ? "" : "; " + Plural(problems.size(), "problem")));
  }
  return problems.empty() ? kExitOk : kExitProblems;
}

Result<int> BackupsCommand(const AdminFlags& flags, const BackupFlags& backup) {
  KVFS_ASSIGN_OR_RETURN(const std::string path, ResolvedPath(backup.repository));
  // Opening for writing would make a repository at a mistyped path.
  KVFS_ASSIGN_OR_RETURN(auto repository, Repository::Open(path, /*write=*/false));
  if (!backup.remove.empty()) {
    KVFS_ASSIGN_OR_RETURN(repository, Repository::Open(path, /*write=*/true));
    KVFS_ASSIGN_OR_RETURN(const uint64_t freed, repository->Remove(backup.remove));
    if (flags.json) {
      PrintJson({{"removed", backup.remove}, {"freed_bytes", freed}});
    } else {
      PrintLine("removed backup " + backup.remove + "; freed " + FormatSize(freed));
    }
    return kExitOk;
  }
  if (backup.verify) {
    Progress progress;
    KVFS_ASSIGN_OR_RETURN(const auto checked, repository->Verify([&](const auto& so_far) {
      if (progress.IsDue()) {
        progress.Show(so_far.chunks, "chunk", so_far.bytes, so_far.chunks, so_far.all_chunks);
      }
      return !*progress.is_cancelled();
    }));
    json problems = json::array();
    for (const RepositoryProblem& problem : checked.problems) {
      problems.push_back({{"path", problem.path}, {"problem", problem.text}});
      if (!flags.json) {
        PrintLine(problem.path + ": " + problem.text);
      }
    }
    if (flags.json) {
      PrintJson({{"backups", checked.backups},
                 {"chunks", checked.chunks},
                 {"bytes", checked.bytes},
                 {"problems", problems}});
    } else {
      PrintLine(Plural(checked.backups, "backup") + ", " + Plural(checked.chunks, "chunk") + ", " +
                FormatSize(checked.bytes) + ": " + Plural(checked.problems.size(), "problem"));
    }
    return checked.problems.empty() ? kExitOk : kExitProblems;
  }
  json list = json::array();
  std::vector<std::vector<std::string>> rows;
  for (const std::string& name : repository->Names()) {
    const auto header = HeaderOf(*repository, name);
    const std::string of = header.ok() ? header->of() : "(damaged)";
    const int64_t taken = header.ok() ? header->taken_seconds() : 0;
    list.push_back({{"name", name}, {"taken_seconds", taken}, {"of", of}});
    rows.push_back({name, TimeName(taken), of});
  }
  if (flags.json) {
    PrintJson({{"backups", list}});
  } else if (!rows.empty()) {
    PrintText(FormatTable({"NAME", "TAKEN", "SOURCE"}, rows));
  }
  return kExitOk;
}

}  // namespace kvfs::tools
