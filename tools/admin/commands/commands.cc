#include "tools/admin/commands/commands.h"

#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstdio>
#include <thread>

#include "kvcore/engine/db/dump.h"
#include "kvcore/engine/db/store_key.h"
#include "kvcore/env/posix/posix_env.h"
#include "kvcore/node/store/store_check.h"
#include "tools/admin/check/check_cluster.h"
#include "tools/admin/check/check_directory.h"
#include "tools/admin/check/piecewise_check.h"
#include "tools/admin/commands/cluster_commands.h"
#include "tools/admin/connect/ask.h"
#include "tools/admin/connect/cluster_of.h"
#include "tools/admin/connect/locate.h"
#include "tools/admin/connect/long_request.h"
#include "tools/admin/render/key_text.h"
#include "tools/admin/render/print.h"
#include "tools/admin/render/render.h"
#include "tools/common/cli/exit_code.h"
#include "tools/common/cli/size.h"
#include "tools/common/os/paths.h"

namespace kvfs::tools {
namespace {

using nlohmann::json;

bool HasProblems(const admin::StatusResponse& status) {
  return status.store().read_only() ||
         std::any_of(status.cluster().warnings().begin(), status.cluster().warnings().end(),
                     [](const auto& warning) { return !warning.is_note(); });
}

// Whoever is asked for `status`: of a mount of a cluster the mount, and the cluster too.
class StatusSource {
 public:
  static Result<std::unique_ptr<StatusSource>> Open(const AdminFlags& flags) {
    auto source = std::make_unique<StatusSource>();
    KVFS_ASSIGN_OR_RETURN(source->named_, Asker::Open(flags));
    if (flags.peer.empty()) {
      const auto cluster = WithCluster(flags);
      source->flags_ =
          cluster.ok() && !cluster->peer.empty() ? std::optional(*cluster) : std::nullopt;
    }
    return source;
  }

  Result<admin::StatusResponse> Ask() {
    ops::AdminRequest request;
    request.mutable_status();
    KVFS_ASSIGN_OR_RETURN(auto response, named_->Ask(request));
    admin::StatusResponse status = std::move(*response.mutable_status());
    if (!flags_.has_value()) {
      AddMoves(named_.get(), &status);
      return status;
    }
    const auto answer = AskCluster(request);
    if (answer.ok()) {
      *status.mutable_cluster() = answer->status().cluster();
      *status.mutable_nodes() = answer->status().nodes();
      AddMoves(cluster_.get(), &status);
      AddConflicts(&status);
      return status;
    }
    admin::Warning* const warning = status.mutable_cluster()->add_warnings();
    warning->set_message("nothing is known of the nodes of " + flags_->cluster + ": " +
                         answer.error().message());
    // Else it is there, and says that this key is not for such questions.
    const bool is_away = cluster_ == nullptr;
    warning->set_kind(is_away ? "no-answer" : "not-told");
    warning->set_is_note(!is_away);
    warning->set_advice(is_away ? "look whether kvfsd runs there, and at the network"
                                : "name another key with --key and --allow");
    return status;
  }

 private:
  Result<ops::AdminResponse> AskCluster(const ops::AdminRequest& request) {
    if (cluster_ == nullptr) {  // or nobody has answered yet
      KVFS_ASSIGN_OR_RETURN(cluster_, Asker::Open(*flags_));
    }
    return cluster_->Ask(request);
  }

  static void AddMoves(Asker* asker, admin::StatusResponse* status) {
    ops::AdminRequest request;
    request.mutable_transfers();
    const auto answer = status->has_cluster() ? asker->Ask(request)
                                              : Result<ops::AdminResponse>(Status::NotFound(""));
    if (!answer.ok() || !answer->transfers().in_transition()) {
      return;
    }
    admin::Warning* const note = status->mutable_cluster()->add_warnings();
    note->set_kind("moving");
    note->set_is_note(true);
    note->set_message("the members have changed; " + std::to_string(answer->transfers().moving()) +
                      " partitions are not yet where they are to be");
    note->set_advice("nothing: `kvfs-admin transfers` shows how far each node is");
  }

  // What both sides of a broken network have changed; only mounts know files.
  void AddConflicts(admin::StatusResponse* status) {
    ops::AdminRequest request;
    request.mutable_conflicts();
    const auto answer = named_->Ask(request);
    if (!answer.ok() || answer->conflicts().conflicts().empty()) {
      return;
    }
    admin::Warning* const note = status->mutable_cluster()->add_warnings();
    note->set_kind("conflicts");
    note->set_is_note(true);
    note->set_message(std::to_string(answer->conflicts().conflicts_size()) +
                      " times two sides have changed the same; all versions are kept");
    note->set_advice("`kvfs-admin conflicts list " + status->filesystem().mountpoint() +
                     "` names them, `conflicts resolve` settles them");
  }

  std::unique_ptr<Asker> named_;
  std::optional<AdminFlags> flags_;  // of the cluster that it is a mount of
  std::unique_ptr<Asker> cluster_;
};

}  // namespace

Result<int> StatusCommand(const AdminFlags& flags, bool watch) {
  constexpr char kClearScreen[] = "\033[H\033[2J";
  constexpr auto kPause = std::chrono::seconds(2);
  KVFS_ASSIGN_OR_RETURN(const auto source, StatusSource::Open(flags));
  while (true) {
    const auto status = source->Ask();
    if (!watch) {
      KVFS_RETURN_IF_ERROR(status.status());
      Print(flags, *status);
      return HasProblems(*status) ? kExitProblems : kExitOk;
    }
    std::fputs(flags.json ? "" : kClearScreen, stdout);
    // Who watches wants to see the end of it, too.
    if (status.ok()) {
      Print(flags, *status);
    } else {
      std::printf("kvfs-admin status: %s\n", status.error().message().c_str());
    }
    if (std::fflush(stdout) != 0) {
      return kExitFailed;  // nobody reads it any more
    }
    std::this_thread::sleep_for(kPause);
  }
}

Result<admin::ExplainResponse> ExplainFile(const AdminFlags& flags, const std::string& path) {
  KVFS_ASSIGN_OR_RETURN(const std::string canonical, CanonicalPath(path));
  KVFS_ASSIGN_OR_RETURN(const std::string data, StoreOfFile(canonical));
  struct stat attr {};
  if (lstat(canonical.c_str(), &attr) != 0) {
    return ErrnoStatus("cannot look at " + path, errno);
  }
  ops::AdminRequest request;
  request.mutable_explain()->set_path(PathInMount(canonical));
  request.mutable_explain()->set_ino(attr.st_ino);
  AdminFlags mounted = flags;
  mounted.store = data;
  mounted.peer.clear();
  KVFS_ASSIGN_OR_RETURN(auto response, AskOnce(mounted, request));
  response.mutable_explain()->set_path(canonical);
  return std::move(*response.mutable_explain());
}

Result<int> ExplainCommand(const AdminFlags& flags, const std::string& path) {
  struct stat named {};
  const bool may_be_key = !flags.peer.empty() || path.starts_with("dir:") || path.starts_with("0x");
  if (may_be_key && lstat(path.c_str(), &named) != 0) {
    KVFS_ASSIGN_OR_RETURN(const Bytes pk, ParseKey(path));
    KVFS_ASSIGN_OR_RETURN(const auto key, ExplainKey(flags, pk));
    return Print(flags, key);
  }
  KVFS_ASSIGN_OR_RETURN(const auto file, ExplainFile(flags, path));
  const auto cluster = WithClusterOf(flags, path);
  const auto key = cluster.ok() ? ExplainKey(*cluster, file.partition_key())
                                : Result<admin::ExplainKeyResponse>(cluster.error());
  if (flags.json) {
    json out = ToJson(file);
    if (key.ok()) {
      out["record"] = ToJson(*key);
    }
    PrintJson(out);
    return kExitOk;
  }
  Print(flags, file);
  if (key.ok()) {
    std::printf("\nIts record, and those of other names in the same directory:\n");
    Print(flags, *key);
  }
  return kExitOk;
}

Result<int> CheckpointCommand(const AdminFlags& flags, const std::string& directory) {
  KVFS_ASSIGN_OR_RETURN(const std::string data, LocateStore(flags.store));
  KVFS_ASSIGN_OR_RETURN(const std::string target, CanonicalPath(directory));
  ops::AdminRequest request;
  request.mutable_checkpoint()->set_directory(target);
  KVFS_ASSIGN_OR_RETURN(const auto response, AskOnce(flags, request));
  (void)response;
  if (flags.json) {
    PrintJson({{"checkpoint", target}, {"of", data}});
  } else {
    std::printf("%s is now a store of its own: a copy of %s at this moment\n", target.c_str(),
                data.c_str());
  }
  return kExitOk;
}

Result<int> ConflictsCommand(const AdminFlags& flags, const std::string& path,
                             admin::ConflictsRequest::Action action) {
  // The path may be one that is no longer there.
  KVFS_ASSIGN_OR_RETURN(const std::string canonical, CanonicalPath(path));
  const std::string mountpoint = MountPointOf(canonical);
  auto data = StoreOfFile(canonical);
  if (!data.ok() && action != admin::ConflictsRequest::LIST && StoreOfFile(mountpoint).ok()) {
    data = StoreOfFile(mountpoint);
  }
  KVFS_RETURN_IF_ERROR(data.status());
  const std::string inside = PathInMount(canonical);
  if (inside == "/" && action != admin::ConflictsRequest::LIST) {
    return Status::InvalidArgument("which file? " + path + " is a mount point");
  }
  ops::AdminRequest request;
  request.mutable_conflicts()->set_path(inside == "/" ? "" : inside);
  request.mutable_conflicts()->set_action(action);
  AdminFlags mounted = flags;
  mounted.store = *data;
  mounted.peer.clear();
  KVFS_ASSIGN_OR_RETURN(const auto response, AskOnce(mounted, request));
  if (action == admin::ConflictsRequest::LIST) {
    return Print(flags, response.conflicts());
  }
  if (response.conflicts().conflicts().empty()) {
    return Status::NotFound(path + ": nothing is known of a conflict of it");
  }
  // The answer shows the versions as they were before. NEWEST succeeds only if it removes every
  // copy that was there.
  std::vector<std::string> removed;
  for (const auto& conflict : response.conflicts().conflicts()) {
    for (int i = 1; action == admin::ConflictsRequest::NEWEST && i < conflict.versions_size();
         ++i) {
      if (conflict.versions(i).is_there()) {
        removed.push_back(mountpoint + conflict.versions(i).path());
      }
    }
  }
  if (flags.json) {
    json out = ToJson(response.conflicts());
    out["removed"] = removed;
    PrintJson(out);
    return kExitOk;
  }
  Print(flags, response.conflicts());
  for (const std::string& copy : removed) {
    std::printf("removed %s\n", copy.c_str());
  }
  if (removed.empty()) {
    std::printf("resolved; no file was removed\n");
  }
  return kExitOk;
}

Result<int> QuotaCommand(const AdminFlags& flags, const QuotaFlags& quota) {
  KVFS_ASSIGN_OR_RETURN(const std::string path, ResolvedPath(quota.path));
  AdminFlags mounted = flags;
  KVFS_ASSIGN_OR_RETURN(mounted.store, StoreOfFile(path));
  mounted.peer.clear();
  ops::AdminRequest request;
  admin::QuotaRequest* const asked = request.mutable_quota();
  asked->set_path(PathInMount(path));
  KVFS_ASSIGN_OR_RETURN(auto response, AskOnce(mounted, request));
  if (quota.remove) {
    asked->set_action(admin::QuotaRequest::REMOVE);
    KVFS_ASSIGN_OR_RETURN(response, AskOnce(mounted, request));
  } else if (!quota.bytes.empty() || quota.files.has_value()) {
    asked->set_action(admin::QuotaRequest::SET);
    asked->set_limit_bytes(response.quota().limit_bytes());
    if (!quota.bytes.empty()) {
      KVFS_ASSIGN_OR_RETURN(const uint64_t bytes, ParseSize(quota.bytes));
      asked->set_limit_bytes(bytes);
    }
    asked->set_limit_files(quota.files.value_or(response.quota().limit_files()));
    KVFS_ASSIGN_OR_RETURN(response, AskOnce(mounted, request));
  }
  const admin::QuotaResponse& state = response.quota();
  if (flags.json) {
    PrintJson({{"path", path},
               {"has_quota", state.has_quota()},
               {"limit_bytes", state.limit_bytes()},
               {"limit_files", state.limit_files()},
               {"used_bytes", state.used_bytes()},
               {"used_files", state.used_files()}});
    return kExitOk;
  }
  if (!state.has_quota()) {
    std::printf("%s has no quota\n", path.c_str());
    return kExitOk;
  }
  const auto limit = [](uint64_t value, const std::string& text) {
    return value == 0 ? std::string(", no limit") : " of " + text;
  };
  std::printf("%s: %s%s; %lu files and directories%s\n", path.c_str(),
              FormatSize(state.used_bytes()).c_str(),
              limit(state.limit_bytes(), FormatSize(state.limit_bytes())).c_str(),
              static_cast<unsigned long>(state.used_files()),
              limit(state.limit_files(), std::to_string(state.limit_files())).c_str());
  return kExitOk;
}

Result<int> EngineStatsCommand(const AdminFlags& flags) {
  ops::AdminRequest request;
  request.mutable_engine_stats();
  KVFS_ASSIGN_OR_RETURN(const auto response, AskOnce(flags, request));
  return Print(flags, response.engine_stats().stats());
}

Result<int> EngineDumpCommand(const AdminFlags& flags, const std::string& file) {
  env::posix::PosixFileSystem files;
  std::shared_ptr<const engine::Cipher> cipher;
  if (flags.encryption.IsGiven()) {
    KVFS_ASSIGN_OR_RETURN(const auto key, LoadEncryptionKey(flags.encryption));
    KVFS_ASSIGN_OR_RETURN(const std::string path, CanonicalPath(file));
    KVFS_ASSIGN_OR_RETURN(cipher,
                          engine::OpenCipher(&files, path.substr(0, path.rfind('/')), key.get()));
  }
  json lines = json::array();
  const Status status = engine::DumpFile(
      &files, file,
      [&](const std::string& line) {
        if (flags.json) {
          lines.push_back(line);
        } else {
          std::printf("%s\n", line.c_str());
        }
      },
      cipher);
  if (flags.json) {
    PrintJson({{"file", file}, {"lines", lines}, {"error", status.ok() ? "" : status.message()}});
  }
  if (status.code() == Code::kCorruption) {
    std::fprintf(stderr, "kvfs-admin engine dump: %s\n", status.message().c_str());
    return kExitProblems;
  }
  KVFS_RETURN_IF_ERROR(status);
  return kExitOk;
}

Result<int> FsckCommand(const AdminFlags& flags, const FsckFlags& fsck) {
  if (flags.store.empty() && !flags.peer.empty()) {
    KVFS_ASSIGN_OR_RETURN(const admin::CheckResponse check, CheckCluster(flags, fsck.repair));
    Print(flags, check);
    return check.problem_count() == 0 ? kExitOk : kExitProblems;
  }
  // Only a repair has anything to leave in order. Before there are other threads.
  std::optional<Interrupts> caught;  // can be neither copied nor moved
  const Interrupts* const interrupts = fsck.repair ? &caught.emplace() : nullptr;
  KVFS_ASSIGN_OR_RETURN(const std::string data, LocateStore(flags.store));
  PiecewiseCheck pieces;
  pieces.ask = [&](const ops::AdminRequest& request) {
    const std::function<Result<ops::AdminResponse>()> ask = [&] { return Ask(data, request); };
    return Watch(ask, [&](double seconds) {
      ops::AdminRequest walk;  // with the last piece
      walk.mutable_walk_progress();
      const auto progress = Ask(data, walk);
      return !progress.ok() || progress->walk_progress().directories() == 0
                 ? std::string()
                 : WalkText(progress->walk_progress().directories(),
                            progress->walk_progress().all(), seconds);
    });
  };
  pieces.what = "reading";
  pieces.skip_chunk_bytes = fsck.skip_bytes;
  auto check = fsck.repair ? Result<admin::CheckResponse>(Status::NotFound(""))
                           : CheckInPieces(pieces, interrupts);
  if (!check.ok() && check.error().code() == Code::kNotFound) {
    check = CheckDirectory(data, fsck, flags.encryption, interrupts);
  }
  KVFS_RETURN_IF_ERROR(check.status());
  if (check->next_place() < node::kEndOfPlaces) {
    return Status::Unavailable("interrupted; nothing was left half done");
  }
  Print(flags, *check);
  return check->problem_count() == 0 ? kExitOk : kExitProblems;
}

}  // namespace kvfs::tools
