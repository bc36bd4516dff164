#include "tools/mount/rebuild_command.h"

#include "fs/rescue/store_rescue.h"
#include "kvcore/base/plural.h"
#include "kvcore/env/posix/blocking_wait.h"
#include "kvcore/env/posix/posix_env.h"
#include "kvcore/journal/state/shared.h"
#include "kvcore/node/node.h"
#include "tools/admin/check/offline_access.h"
#include "tools/admin/connect/ask.h"
#include "tools/admin/connect/locate.h"
#include "tools/cluster/told.h"
#include "tools/common/cli/printable.h"
#include "tools/common/cli/terminal.h"
#include "tools/common/cli/time_input.h"
#include "tools/common/os/durable_files.h"
#include "tools/common/os/paths.h"
#include "tools/common/os/process.h"
#include "tools/kvfsd/damaged_store.h"
#include "tools/mount/folder/folder_swap.h"
#include "tools/mount/former_store.h"
#include "tools/mount/join_command.h"
#include "tools/mount/local_rebuild.h"
#include "tools/mount/umount.h"
#include "tools/mount_daemon/options/option_words.h"
#include "tools/mount_daemon/options/settings.h"
#include "tools/mount_daemon/options/store_places.h"
#include "tools/mount_daemon/own_node.h"

namespace kvfs::tools {
namespace {

constexpr char kMachineKeyName[] = "machine.key";

Result<std::string> StoreToRebuild(const RebuildFlags& flags, const std::string& folder) {
  if (!flags.data.empty()) {
    return ResolvedPath(flags.data);
  }
  if (IsMounted(folder)) {
    return StoreOfFile(folder);
  }
  KVFS_ASSIGN_OR_RETURN(const auto store, StoreOfFolder(folder));
  if (!store.has_value()) {
    return Status::NotFound(folder + " is no kvfs folder; pass its data directory with --data");
  }
  return *store;
}

// Unmounts the folder for `work`. If that fails, it has changed nothing, and the folder is mounted
// again if it was.
Status WhileUnmounted(const MountPlaces& places, const std::vector<std::string>& words,
                      const std::function<Status()>& work) {
  const bool was_mounted = IsMounted(places.mountpoint);
  if (was_mounted) {
    KVFS_RETURN_IF_ERROR(Umount(places.mountpoint, {.is_remount = true}));
  }
  Status status = work();
  if (status.ok()) {
    return status;
  }
  const Status again = was_mounted ? RunMountCommand(places, words) : Status::Ok();
  return {status.code(),
          status.message() + "\nThe store is unchanged" +
              (again.ok() ? "." : ", but could not be mounted again: " + again.message())};
}

Status MountNewStore(const MountPlaces& places, const std::vector<std::string>& words) {
  const Status mounted = RunMountCommand(places, words);
  return mounted.ok()
             ? mounted
             : Status::IoError(mounted.message() + "\nThe new store is in place. Fix the cause, " +
                               "then run `kvfs mount " + places.mountpoint + "`.");
}

Status RebuildLocal(const MountPlaces& places, const MountOptions& options) {
  if (!PathExists(LocalStoreIn(places.data_directory))) {
    return Status::NotFound(places.mountpoint + " has no machine-local files; omit --local");
  }
  KVFS_ASSIGN_OR_RETURN(const auto key, LoadEncryptionKey(options.encryption));
  MountOptions settled = options;  // for the map of user ids
  KVFS_RETURN_IF_ERROR(ApplySettings(places.data_directory, &settled));
  KVFS_RETURN_IF_ERROR(WhileUnmounted(places, options.words, [&] {
    const auto lines = ReplaceLocalStore(places.data_directory, key, StoredOwner(settled));
    for (const std::string& line : lines.ok() ? *lines : std::vector<std::string>()) {
      PrintLine(line);
    }
    return lines.status();
  }));
  KVFS_RETURN_IF_ERROR(MountNewStore(places, options.words));
  PrintLine(places.mountpoint + " is mounted with a new store for its machine-local files");
  return Status::Ok();
}

void PrintLoss(const fs::UnsentLoss& loss) {
  constexpr int64_t kMicrosPerMilli = 1000;
  const std::string when =
      loss.after_millis == 0
          ? ""
          : " made after " + FormatLocalTime(loss.after_millis * kMicrosPerMilli);
  if (loss.changes > 0) {
    PrintLine("could not keep " + Plural(loss.changes, "unreadable change") + when +
              ", which no other machine is known to have");
  }
  if (loss.is_end_lost) {
    PrintLine("the end of the store's log is unreadable, so the very last changes may be lost");
  }
  for (const std::string& path : loss.lost) {
    PrintLine("lost: " + Printable(path));
  }
  for (const std::string& path : loss.doubtful) {
    PrintLine("may lack a change: " + Printable(path));
  }
  if (!loss.lost.empty()) {
    PrintLine("a lost file is missing, unreadable, or back at its earlier version");
  }
}

Status RemindOfVaults(const MountPlaces& places) {
  ops::AdminRequest request;
  request.mutable_journal();
  KVFS_ASSIGN_OR_RETURN(const ops::AdminResponse response, Ask(places.data_directory, request));
  for (const admin::VaultStatus& vault : response.journal().vaults()) {
    PrintLine("a vault gets no changes until you run `kvfs vault add " + ShellWord(vault.place()) +
              " " + ShellWord(places.mountpoint) + "`");
  }
  return Status::Ok();
}

class Rebuilding {
 public:
  Rebuilding(MountPlaces places, MountOptions options)
      : places_(std::move(places)), options_(std::move(options)) {}

  // Leaves the new store in place, and unmounted.
  Status ReplaceStore() {
    // Until the old store begins to move, it may have been mounted and changed since a killed run.
    const bool is_moving = PathExists(Complete()) && PathExists(data() + "/" + kDamagedName);
    if (!is_moving) {
      const std::vector<std::string> words = options_.words;
      KVFS_RETURN_IF_ERROR(Check());
      KVFS_RETURN_IF_ERROR(WhileUnmounted(places_, words, [this] {
        const Status built = BuildStore();
        const Status removed = RemoveTree(Partial());  // it may have filled the disk
        return built.ok() ? removed : built;
      }));
    }
    return MoveIntoPlace();
  }

 private:
  const std::string& data() const { return places_.data_directory; }
  std::string Partial() const { return data() + "/rebuilding"; }
  std::string Complete() const { return data() + "/rebuilt"; }
  env::FileSystem* files() { return env_.env().files; }

  Status Check() {
    KVFS_RETURN_IF_ERROR(ApplySettings(data(), &options_));
    Result<SavedPeers> saved = ReadSavedPeers(data(), files());
    if (!UsesSavedKeys(data(), options_) || !saved.ok()) {
      return Status::InvalidArgument(
          places_.mountpoint +
          " does not sync with a machine that was added by `kvfs invite`, so there is none to "
          "rebuild it from; see doc/operations/recovery.md, \"Data is damaged\"");
    }
    peers_ = std::move(*saved);
    KVFS_RETURN_IF_ERROR(RemoveTree(Partial()));
    KVFS_RETURN_IF_ERROR(RemoveTree(Complete()));
    KVFS_RETURN_IF_ERROR(CheckRoomForRebuild(data(), files()));
    KVFS_ASSIGN_OR_RETURN(options_.encryption_key, LoadEncryptionKey(options_.encryption));
    KVFS_ASSIGN_OR_RETURN(security_, LoadSecurity(options_.key_file, options_.allow_file,
                                                  options_.encryption_key.get()));
    KVFS_ASSIGN_OR_RETURN(known_, ParseAllowList(peers_.allow_list));
    return CheckAnotherAnswers();
  }

  Status CheckAnotherAnswers() {
    ConnectionOptions seeds;
    seeds.security = security_;
    seeds.security.nodes.insert(known_.nodes.begin(), known_.nodes.end());
    std::erase_if(peers_.others, [&](const NodeAddress& other) {
      return !seeds.security.nodes.contains(other.node);
    });
    seeds.peers = peers_.others;
    seeds.cluster = options_.cluster;
    seeds.cluster_uid = peers_.uid;
    auto connection = ClusterConnection::Connect(std::move(seeds), env_.env());
    const Status told =
        connection.ok() ? AskForCluster(connection->get()).status() : connection.status();
    if (told.ok()) {
      other_ = std::move(*connection);
    }
    return told.Annotate("nothing was changed; switch another machine on, and try again");
  }

  // A machine that fails to answer is not asked again, since keeping a chunk is always safe.
  bool OtherHas(const replication::ChunkId& id) {
    constexpr int64_t kChunkInfoMicros = 10'000'000;
    if (other_ == nullptr) {
      return false;
    }
    replication::pb::ReadChunkRequest request;
    request.set_id(Bytes(AsBytes(id)));
    const auto info =
        journal::ParseMessage<replication::pb::ChunkInfoReply>(env::posix::BlockingWait(
            other_->peers()->Call(other_->found().begin()->first, replication::Method::kChunkInfo,
                                  request.SerializeAsString(), kChunkInfoMicros)));
    if (!info.ok()) {
      other_.reset();
    }
    return info.ok() && info->present();
  }

  // Only the damaged store knew the machines that have joined after this one.
  Status RememberPeers() const {
    KVFS_ASSIGN_OR_RETURN(std::string allowed, ReadWholeFile(options_.allow_file));
    for (const auto& [node, key] : known_.nodes) {
      if (!security_.nodes.contains(node)) {
        allowed += std::to_string(node) + " " + KeyText(key) + "\n";
      }
    }
    KVFS_RETURN_IF_ERROR(ReplaceFile(options_.allow_file, allowed, 0600));
    return AddSeeds(data(), peers_.others);
  }

  Status BuildStore() {
    node::NodeOptions store;
    store.holder = "kvfs rebuild";
    store.encryption_key = options_.encryption_key;
    KVFS_ASSIGN_OR_RETURN(
        const fs::UnsentLoss loss,
        fs::RescueStore(node::EngineOptions(store), env_.env(), BlockingWaiter(), data(), Partial(),
                        std::bind_front(&Rebuilding::OtherHas, this)));
    // A sealed key opens only beside the store that it was sealed with.
    const std::string key_file = Partial() + "/" + kMachineKeyName;
    KVFS_RETURN_IF_ERROR(WriteKeyFile(key_file, *security_.keys));
    if (options_.encryption_key != nullptr) {
      KVFS_RETURN_IF_ERROR(SealKeyFile(key_file, *options_.encryption_key));
    }
    KVFS_RETURN_IF_ERROR(RememberPeers());
    KVFS_RETURN_IF_ERROR(files()->Rename(Partial(), Complete()));
    KVFS_RETURN_IF_ERROR(files()->SyncDirectory(data()));
    PrintLoss(loss);  // now, because a run that takes over after a kill does not know it
    return Status::Ok();
  }

  Status MoveIntoPlace() {
    KVFS_RETURN_IF_ERROR(MoveStoreAside(data(), files()));
    KVFS_ASSIGN_OR_RETURN(std::vector<std::string> names, StoreFiles(Complete(), files()));
    if (PathExists(Complete() + "/" + kMachineKeyName)) {
      names.insert(names.begin(), kMachineKeyName);
    }
    const std::string from = Complete() + "/";
    const std::string to = data() + "/";
    for (const std::string& name : names) {
      KVFS_RETURN_IF_ERROR(files()->SyncDirectory(data()));  // so that FORMAT also arrives last
      KVFS_RETURN_IF_ERROR(files()->Rename(from + name, to + name));
    }
    KVFS_RETURN_IF_ERROR(files()->SyncDirectory(data()));
    return RemoveTree(Complete());
  }

  const MountPlaces places_;
  MountOptions options_;
  env::posix::PosixEnv env_{2};
  SavedPeers peers_;
  Security security_;                         // of the settings
  Security known_;                            // the nodes that the store has listed last
  std::unique_ptr<ClusterConnection> other_;  // to the machine that has answered
};

}  // namespace

Status Rebuild(const RebuildFlags& flags) {
  MountPlaces places;
  KVFS_ASSIGN_OR_RETURN(places.mountpoint, ResolvedPath(flags.mountpoint));
  KVFS_ASSIGN_OR_RETURN(places.data_directory, StoreToRebuild(flags, places.mountpoint));
  MountOptions options;
  for (const std::string& list : flags.option_lists) {
    KVFS_RETURN_IF_ERROR(ParseMountOptions(list, &options));
  }
  KVFS_RETURN_IF_ERROR(AnchorPaths(&options.words));
  if (flags.local) {
    return RebuildLocal(places, options);
  }
  KVFS_RETURN_IF_ERROR(Rebuilding(places, options).ReplaceStore());
  KVFS_RETURN_IF_ERROR(MountNewStore(places, options.words));
  ops::AdminRequest request;
  request.mutable_report();
  KVFS_ASSIGN_OR_RETURN(const auto own, Ask(places.data_directory, request));
  const bool is_copied = AwaitFirstCopy(places.data_directory, own.report().node().node_id());
  PrintLine(places.mountpoint + " is mounted on a new store" +
            (is_copied ? "" : "; the copying goes on in the background"));
  PrintLine(
      "it keeps the machine-local files; what was unreadable and on no other machine is lost");
  PrintLine("keep " + places.data_directory + "/" + kDamagedName +
            " until `kvfs sync` succeeds, `kvfs missing` lists no file, and you have checked your "
            "latest work");
  return RemindOfVaults(places);
}

}  // namespace kvfs::tools
