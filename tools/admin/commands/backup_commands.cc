#include "tools/admin/commands/backup_commands.h"

#include <unistd.h>

#include <atomic>
#include <chrono>
#include <cstdio>
#include <ctime>

#include "tools/admin/commands/copy_commands.h"
#include "tools/admin/connect/ask.h"
#include "tools/admin/connect/locate.h"
#include "tools/admin/render/print.h"
#include "tools/backup/frames.h"
#include "tools/backup/load.h"
#include "tools/backup/save.h"
#include "tools/common/cli/size.h"
#include "tools/common/cli/table.h"
#include "tools/common/os/interrupts.h"
#include "tools/common/os/paths.h"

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
  void Show(uint64_t count, const char* things, uint64_t bytes, uint64_t done, uint64_t whole) {
    const std::chrono::duration<double> took = steady_clock::now() - begin_;
    line_.Show(std::to_string(count) + " " + things + ", " + FormatSize(bytes) + ": " +
               ProgressText(done, whole, bytes, took.count()));
  }
  const std::atomic<bool>* is_cancelled() const { return &is_cancelled_; }

 private:
  const Interrupts interrupts_;
  ProgressLine line_;
  const steady_clock::time_point begin_ = steady_clock::now();
  steady_clock::time_point next_ = begin_;
  std::atomic<bool> is_cancelled_{false};
};

// A snapshot for as long as it is read.
class PassingSnapshot {
 public:
  static Result<std::unique_ptr<PassingSnapshot>> Take(const std::string& data,
                                                       const std::string& path) {
    std::unique_ptr<PassingSnapshot> snapshot(new PassingSnapshot(data));
    ops::AdminRequest request;
    request.mutable_snapshots()->set_action(admin::SnapshotsRequest::TAKE);
    request.mutable_snapshots()->set_of(PathInMount(path));
    request.mutable_snapshots()->set_name(snapshot->name_);
    KVFS_ASSIGN_OR_RETURN(const auto response, Ask(data, request));
    snapshot->is_torn_ = response.snapshots().copied().is_torn();
    snapshot->bytes_ = response.snapshots().copied().bytes();
    snapshot->is_there_ = true;
    return snapshot;
  }
  ~PassingSnapshot() {
    if (is_there_) {
      (void)Remove();
    }
  }
  Status Remove() {
    is_there_ = false;
    ops::AdminRequest request;
    request.mutable_snapshots()->set_action(admin::SnapshotsRequest::REMOVE);
    request.mutable_snapshots()->set_name(name_);
    return Ask(data_, request).status();
  }
  const std::string& name() const { return name_; }
  bool is_torn() const { return is_torn_; }
  uint64_t bytes() const { return bytes_; }

 private:
  explicit PassingSnapshot(std::string data)
      : data_(std::move(data)),
        name_("backup-" + TimeName(std::time(nullptr)) + "-" + std::to_string(getpid())) {}

  const std::string data_;
  const std::string name_;
  bool is_there_ = false;
  bool is_torn_ = false;
  uint64_t bytes_ = 0;  // of content
};

Result<backup::Header> HeaderOf(const Repository& repository, const std::string& name) {
  KVFS_ASSIGN_OR_RETURN(FrameReader reader, FrameReader::Open(repository.FramesPath(name)));
  backup::Frame frame;
  KVFS_RETURN_IF_ERROR(reader.Read(&frame));
  return frame.header();
}

}  // namespace

Result<int> BackupCommand(const AdminFlags& flags, const BackupFlags& backup) {
  KVFS_ASSIGN_OR_RETURN(const std::string path, ResolvedPath(backup.path));
  KVFS_ASSIGN_OR_RETURN(const std::string data, StoreOfFile(path));
  KVFS_ASSIGN_OR_RETURN(const std::string target, ResolvedPath(backup.repository));
  const std::string mountpoint = MountPointOf(path);
  if (IsWithin(target, mountpoint)) {
    return Status::InvalidArgument(target + " lies in the filesystem that it is to keep safe");
  }
  Progress progress;
  KVFS_ASSIGN_OR_RETURN(const auto repository, Repository::Open(target, /*write=*/true));
  KVFS_ASSIGN_OR_RETURN(const auto snapshot, PassingSnapshot::Take(data, path));
  SaveRequest request;
  request.directory = mountpoint + "/.snapshots/" + snapshot->name();
  request.shown_as = path;
  request.taken_seconds = std::time(nullptr);
  request.name = backup.name.empty() ? TimeName(request.taken_seconds) : backup.name;
  request.is_cancelled = progress.is_cancelled();
  request.progress = [&](const SaveCounts& counts) {
    if (progress.IsDue()) {
      progress.Show(counts.entries, "files", counts.bytes, counts.bytes, snapshot->bytes());
    }
  };
  KVFS_ASSIGN_OR_RETURN(const SaveCounts counts, Save(request, repository.get()));
  const Status removed = snapshot->Remove();
  if (!removed.ok()) {
    std::fprintf(stderr, "kvfs-admin backup: the snapshot %s stays: %s\n", snapshot->name().c_str(),
                 removed.message().c_str());
  }
  if (flags.json) {
    PrintJson({{"name", request.name},
               {"repository", target},
               {"entries", counts.entries},
               {"bytes", counts.bytes},
               {"read_bytes", counts.read_bytes},
               {"new_chunks", counts.new_chunks},
               {"new_bytes", counts.new_bytes},
               {"is_torn", snapshot->is_torn()}});
  } else {
    std::printf("%s: %lu files and directories, %s; %s of it new\n", request.name.c_str(),
                static_cast<unsigned long>(counts.entries), FormatSize(counts.bytes).c_str(),
                FormatSize(counts.new_bytes).c_str());
  }
  return snapshot->is_torn() || !removed.ok() ? kExitProblems : kExitOk;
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
  request.is_cancelled = progress.is_cancelled();
  request.progress = [&](const LoadCounts& counts) {
    if (progress.IsDue()) {
      progress.Show(counts.entries, "files", counts.bytes, counts.bytes + counts.was_there_bytes,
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
    std::printf("%s: %lu files and directories, %s, in %s\n", request.name.c_str(),
                static_cast<unsigned long>(counts.entries), FormatSize(counts.bytes).c_str(),
                request.directory.c_str());
  }
  for (const std::string& path : counts.damaged) {
    std::fprintf(stderr,
                 "%s: some of its content is damaged or missing in the backup; zeros stand there\n",
                 path.c_str());
  }
  for (const std::string& path : counts.in_the_way) {
    std::fprintf(stderr,
                 "%s was changed after the interrupted restore and is left as it is; restore into "
                 "another directory to get the version in the backup\n",
                 path.c_str());
  }
  return counts.damaged.empty() && counts.in_the_way.empty() ? kExitOk : kExitProblems;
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
      std::printf("%s is removed; %s came free\n", backup.remove.c_str(),
                  FormatSize(freed).c_str());
    }
    return kExitOk;
  }
  if (backup.verify) {
    Progress progress;
    KVFS_ASSIGN_OR_RETURN(const auto checked, repository->Verify([&](const auto& so_far) {
      if (progress.IsDue()) {
        progress.Show(so_far.chunks, "chunks", so_far.bytes, so_far.chunks, so_far.all_chunks);
      }
      return !*progress.is_cancelled();
    }));
    json problems = json::array();
    for (const RepositoryProblem& problem : checked.problems) {
      problems.push_back({{"path", problem.path}, {"problem", problem.text}});
      if (!flags.json) {
        std::printf("%s: %s\n", problem.path.c_str(), problem.text.c_str());
      }
    }
    if (flags.json) {
      PrintJson({{"backups", checked.backups},
                 {"chunks", checked.chunks},
                 {"bytes", checked.bytes},
                 {"problems", problems}});
    } else {
      std::printf("%lu backups, %lu chunks, %s: %lu problems\n",
                  static_cast<unsigned long>(checked.backups),
                  static_cast<unsigned long>(checked.chunks), FormatSize(checked.bytes).c_str(),
                  static_cast<unsigned long>(checked.problems.size()));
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
    PrintText(FormatTable({"NAME", "TAKEN", "OF"}, rows));
  }
  return kExitOk;
}

}  // namespace kvfs::tools
