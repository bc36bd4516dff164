#include "tools/mount/join_command.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <iostream>
#include <thread>

#include "kvcore/base/plural.h"
#include "kvcore/env/posix/blocking_wait.h"
#include "kvcore/env/posix/posix_env.h"
#include "kvcore/journal/state/shared.h"
#include "kvcore/node/node.h"
#include "kvcore/node/store/engine_local_store.h"
#include "kvcore/node/store/opened_store.h"
#include "tools/admin/commands/files/cache_commands.h"
#include "tools/admin/connect/long_request.h"
#include "tools/admin/render/render_cache.h"
#include "tools/cluster/connection.h"
#include "tools/cluster/token.h"
#include "tools/common/cli/size.h"
#include "tools/common/cli/terminal.h"
#include "tools/common/os/mounts.h"
#include "tools/common/os/paths.h"
#include "tools/kvfsd/ssh_forwarder.h"
#include "tools/kvfsd/unused_store.h"
#include "tools/mount/enable_command.h"
#include "tools/mount/former_store.h"
#include "tools/mount/join_key.h"
#include "tools/mount_daemon/options/mount_checks.h"
#include "tools/mount_daemon/options/option_words.h"
#include "tools/mount_daemon/options/remembered_options.h"
#include "tools/mount_daemon/options/settings.h"
#include "tools/mount_daemon/options/store_places.h"
#include "tools/mount_daemon/tunnel.h"

namespace kvfs::tools {
namespace {

constexpr int64_t kFindInviterMillis = 20'000;  // two handshakes at a round trip of 1 s
constexpr int64_t kRedeemMicros = 20'000'000;
constexpr int kRedeemAttempts = 3;
constexpr std::chrono::seconds kStallTime{60};
constexpr std::streamsize kMaxTokenInput = 16 << 10;

// Removes a directory again, unless it existed before or is to be kept.
class NewDirectory {
 public:
  explicit NewDirectory(std::string path) : path_(std::move(path)) {
    std::error_code error;
    is_kept_ = std::filesystem::symlink_status(path_, error).type() !=
               std::filesystem::file_type::not_found;
  }
  NewDirectory(const NewDirectory&) = delete;
  NewDirectory& operator=(const NewDirectory&) = delete;
  ~NewDirectory() {
    if (!is_kept_) {
      rmdir(path_.c_str());
    }
  }
  Status Make() const { return is_kept_ ? Status::Ok() : MakeDirectories(path_); }
  void Keep() { is_kept_ = true; }

 private:
  const std::string path_;
  bool is_kept_ = false;
};

// Returns the folder's own store, or a place for a new one. Any other store would bring its files.
Result<std::string> StoreToJoinWith(const std::string& mountpoint) {
  KVFS_ASSIGN_OR_RETURN(const std::string folder, ResolvedPath(mountpoint));
  // A store that is tied may belong to a folder that has been moved away from this path.
  if (const auto begun = RememberedStore(folder); begun.ok() && !begun->empty()) {
    const bool is_new = JoinKey::IsIn(*begun) && !IsTied(*begun);
    const bool was_moved = JoinKey::IsIn(FormerStoreOf(*begun)) && IsMarkedFor(folder, *begun);
    if (is_new || was_moved) {
      return *begun;
    }
  }
  const auto own = StoreOfFolder(folder);
  if (own.ok() && own->has_value()) {
    return **own;
  }
  if (const Code code = own.status().code(); code != Code::kNotFound && code != Code::kConflict) {
    KVFS_RETURN_IF_ERROR(own.status());
  }
  return PlaceNewStore(folder, /*may_be_default=*/true);
}

// What the data directory held before.
struct FormerStore {
  std::string place;  // to which it is moved; empty if it has no files, and is used as it is
  bool is_node = false;
};

// Opens the store, creating it if there is none, and fails if it has other members.
Result<FormerStore> InspectStore(const std::string& directory, const MountOptions& options,
                                 env::Env env) {
  node::NodeOptions store;
  store.holder = "kvfs join";
  store.encryption_key = options.encryption_key;
  KVFS_ASSIGN_OR_RETURN(
      const node::OpenedStore opened,
      env::posix::BlockingWait(node::OpenStore(node::EngineOptions(store), env, directory)));
  node::EngineLocalStore local(opened.db.get());
  KVFS_ASSIGN_OR_RETURN(const bool is_used, HoldsUserData(&local));
  // A machine that has only just joined may still have its inviter's first layout.
  const auto saved = SavedNodes(directory);
  const bool was_invited = saved.ok() && saved->size() > 1;
  if (opened.layouts.has_value() &&
      (opened.layouts->view.newest().id().number > 1 || was_invited)) {
    return Status::InvalidArgument(directory +
                                   " already belongs to a cluster; mount it with `kvfs mount`, or "
                                   "join with --data and a new directory");
  }
  FormerStore former{.is_node = opened.layouts.has_value()};
  if (is_used) {
    KVFS_ASSIGN_OR_RETURN(former.place, PlaceForFormerStore(directory));
  }
  return former;
}

// Asks the inviting machine to admit `keys`. Fails with kOutcomeUnknown if it may have done so.
Result<Bytes> Present(ClusterConnection* connection, env::NodeId inviter,
                      admin::RedeemRequest request, const transport::KeyPair& keys) {
  request.set_public_key(Bytes(AsBytes(keys.public_key)));
  const auto call = [&] {
    return env::posix::BlockingWait(connection->peers()->Call(
        inviter, replication::Method::kRedeem, request.SerializeAsString(), kRedeemMicros));
  };
  Result<Bytes> answer = call();
  if (answer.status().code() != Code::kOutcomeUnknown) {
    return answer;
  }
  for (int i = 1; i < kRedeemAttempts && answer.status().code() == Code::kOutcomeUnknown; ++i) {
    answer = call();
  }
  return answer.ok() ? answer : Status(Code::kOutcomeUnknown, answer.status().message());
}

// Sets `keys` to the pair that the inviting machine has admitted.
Result<Bytes> PresentJoinKey(ClusterConnection* connection, env::NodeId inviter,
                             const admin::RedeemRequest& request, JoinKey* key,
                             transport::KeyPair* keys) {
  KVFS_ASSIGN_OR_RETURN(*keys, key->Obtain());
  Result<Bytes> answer = Present(connection, inviter, request, *keys);
  if (answer.status().code() != Code::kConflict) {
    return answer;
  }
  // The member that an interrupted run has made was removed since.
  KVFS_ASSIGN_OR_RETURN(*keys, key->Draw());
  return Present(connection, inviter, request, *keys);
}

Result<std::unique_ptr<ClusterConnection>> ConnectAsGuest(const admin::Invitation& invitation,
                                                          std::vector<NodeAddress> seeds,
                                                          env::Env env) {
  ConnectionOptions guest;
  guest.cluster = invitation.cluster();
  guest.find_millis = kFindInviterMillis;
  guest.peers = std::move(seeds);
  guest.security.keys =
      std::make_shared<const transport::KeyPair>(GuestKeysOf(invitation.guest_secret()));
  std::ranges::copy(invitation.public_key(), guest.security.nodes[invitation.node_id()].begin());
  auto connection = ClusterConnection::Connect(std::move(guest), env);
  if (connection.status().code() == Code::kUnavailable) {
    std::string addresses;
    for (const std::string& address : invitation.addresses()) {
      addresses += (addresses.empty() ? "" : ", ") + address;
    }
    return Status::Unavailable("the inviting machine does not answer at " + addresses +
                               "; check that it is mounted and that its firewall admits the port. "
                               "If only this machine is reachable, invite from here instead; if "
                               "neither is, see `kvfs tunnel --help`. "
                               "The machine also ignores a token that was already used, has "
                               "expired or was revoked; `kvfs tokens` there lists the valid ones");
  }
  return connection;
}

std::vector<NodeAddress> SeedsOf(const admin::Invitation& invitation) {
  std::vector<NodeAddress> seeds;
  for (const std::string& address : invitation.addresses()) {
    seeds.push_back({.node = invitation.node_id(), .address = address});
  }
  return seeds;
}

// Adds the tunnel's ends to `seeds`. Returns null if there is no tunnel.
Result<std::unique_ptr<SshForwarder>> OpenTunnelTo(const std::string& tunnel,
                                                   const admin::Invitation& invitation,
                                                   std::vector<NodeAddress>* seeds) {
  if (tunnel.empty()) {
    return std::unique_ptr<SshForwarder>();
  }
  transport::PublicKey inviter{};
  std::ranges::copy(invitation.public_key(), inviter.begin());
  auto forwarder = std::make_unique<SshForwarder>(
      tunnel, [inviter](size_t /*attempt*/) { return DialOptions(inviter); }, [] {});
  if (const Status up = forwarder->AwaitUp(); !up.ok()) {
    return Status::Unavailable(up.message() + TunnelAdvice(tunnel));
  }
  for (const std::string& endpoint : TunnelEndpoints(inviter)) {
    seeds->push_back({.node = invitation.node_id(), .address = endpoint});
  }
  return forwarder;
}

Result<admin::RedeemResponse> Redeem(const admin::Invitation& invitation,
                                     const admin::RedeemRequest& request, JoinKey* key,
                                     Settings* settings, env::Env env) {
  const auto connection = ConnectAsGuest(invitation, settings->join, env);
  KVFS_RETURN_IF_ERROR(connection.status());
  // The address that works is tried first from now on.
  std::stable_partition(settings->join.begin(), settings->join.end(), [&](const NodeAddress& seed) {
    return seed.address == (*connection)->found().begin()->second;
  });
  const Result<Bytes> answer =
      PresentJoinKey(connection->get(), invitation.node_id(), request, key, &settings->keys);
  const Status status = answer.status();
  if (status.code() == Code::kOutcomeUnknown) {
    return Status::Unavailable(status.message() + "; run the command again, which goes on");
  }
  if (!status.ok()) {
    KVFS_RETURN_IF_ERROR(key->TakeBack().Annotate(status.message()));
  }
  if (status.code() == Code::kUnavailable) {
    return status;
  }
  admin::RedeemResponse response;
  if (!status.ok() || !response.ParseFromString(*answer)) {
    return Status::InvalidArgument(
        (status.ok() ? "the inviting machine's reply is malformed" : status.message()) +
        "; run `kvfs invite` there for a new token");
  }
  return response;
}

// As Redeem(), also through the tunnel if there is one.
Result<admin::RedeemResponse> RedeemThrough(const std::string& tunnel,
                                            const admin::Invitation& invitation,
                                            const admin::RedeemRequest& request, JoinKey* key,
                                            Settings* settings, env::Env env) {
  if (tunnel.empty()) {
    return Redeem(invitation, request, key, settings, env);
  }
  KVFS_ASSIGN_OR_RETURN(const auto forwarder, OpenTunnelTo(tunnel, invitation, &settings->join));
  auto response = Redeem(invitation, request, key, settings, env);
  // The first start needs the one that has answered. Later the node tries them all by itself.
  std::erase_if(settings->join, [first = settings->join.front().address](const NodeAddress& seed) {
    return seed.address != first && transport::HostOf(seed.address) == transport::kTunnelHost;
  });
  return response;
}

std::string ImportAdvice(const std::string& former, const std::string& mountpoint) {
  return "\nTo import the earlier files, run `kvfs mount --data " + former +
         " DIR` and `kvfs import DIR " + mountpoint + "`.";
}

// Obtains this machine's place in the cluster, and saves it in the data directory.
Result<node::Grant> Enrol(const JoinFlags& flags, const admin::Invitation& invitation,
                          const std::string& data_directory, const MountOptions& options,
                          JoinKey* join_key, FormerStore* former) {
  KVFS_ASSIGN_OR_RETURN(const std::string name, ChooseMachineName(flags.name));
  Settings settings;
  settings.cluster = invitation.cluster();
  settings.advertise = options.advertise;
  settings.options = options.words;
  std::erase_if(settings.options, [](const std::string& word) {  // these have fields of their own
    const std::string_view option = OptionName(word);
    return option == "listen" || option == "advertise" || option == "cluster";
  });
  const fs::IdMap ids{.user = {geteuid(), invitation.owner().uid()},
                      .group = {getegid(), invitation.owner().gid()}};
  if (invitation.has_owner() && !ids.is_identity() && !options.explicit_names.contains("idmap")) {
    settings.options.push_back("idmap=" + fs::FormatIdMap(ids));
  }
  settings.join = SeedsOf(invitation);
  env::posix::PosixEnv env(2);
  std::error_code error;
  const bool has_files = !std::filesystem::is_empty(data_directory, error) && !error;
  if (has_files) {
    KVFS_ASSIGN_OR_RETURN(*former, InspectStore(data_directory, options, env.env()));
  } else {
    KVFS_RETURN_IF_ERROR(CheckCanMakeDirectory(data_directory));
  }
  if (invitation.is_read_only() && !former->place.empty()) {
    return Status::InvalidArgument(
        "the token is read-only, so the files in the store " + data_directory +
        " could not be added to the folder; join into a new directory. The token is still valid");
  }
  KVFS_ASSIGN_OR_RETURN(settings.listen, ChooseListenAddress(options.listen, data_directory));
  admin::RedeemRequest request;
  request.set_code(invitation.code());
  request.set_name(name);
  request.set_is_thin(options.cache_bytes != 0);
  KVFS_ASSIGN_OR_RETURN(const auto response, RedeemThrough(options.tunnel, invitation, request,
                                                           join_key, &settings, env.env()));
  node::Grant self;
  for (const admin::Key& key : response.nodes()) {
    node::Grant& grant = settings.nodes.emplace_back();
    std::copy_n(key.public_key().begin(), std::min(key.public_key().size(), grant.key.size()),
                grant.key.begin());
    grant.node = key.node_id();
    grant.role = node::Role::kNode;
    grant.name = key.name();
    grant.is_read_only = key.read_only();
    self = grant.key == settings.keys.public_key ? grant : self;
  }
  if (response.has_replaced()) {
    PrintError("kvfs join",
               "this machine replaces the unreachable " + self.name + ", whose key is revoked");
  } else if (self.name != name && std::ranges::contains(settings.nodes, name, &node::Grant::name)) {
    PrintError("kvfs join", "the name " + name +
                                " is taken; if that machine is gone for good, run `kvfs remove " +
                                name + "`");
  }
  if (!former->place.empty()) {
    if (rename(data_directory.c_str(), former->place.c_str()) != 0) {
      return ErrnoStatus("cannot move " + data_directory + " to " + former->place, errno);
    }
    PrintLine("moved this machine's store to " + former->place + "; its files will be imported");
  } else if (const std::string moved = FormerStoreOf(data_directory); JoinKey::IsIn(moved)) {
    PrintError("kvfs join", "an interrupted run has moved this machine's store to " + moved + "." +
                                ImportAdvice(moved, flags.mountpoint));
  }
  // The engine creates a store only in an empty directory.
  KVFS_RETURN_IF_ERROR(MakeDirectories(data_directory));
  KVFS_RETURN_IF_ERROR(InspectStore(data_directory, options, env.env()).status());
  KVFS_RETURN_IF_ERROR(SaveSettings(data_directory, settings));
  return self;
}

// A machine that replaces a member gets its content from anti-entropy. Returns whether it has all.
bool AwaitRepair(const std::string& data_directory) {
  ops::AdminRequest repair;
  repair.mutable_repair();
  ops::AdminRequest progress;
  progress.mutable_repair()->set_only_progress(true);
  for (uint64_t copied = 0;;) {
    const auto done = Watch<Result<ops::AdminResponse>>(
        [&] { return Ask(data_directory, repair); },
        [&](double) {
          const auto now = Ask(data_directory, progress);
          return "copying: " + Plural(copied + (now.ok() ? now->repair().healed() : 0), "piece");
        });
    if (!done.ok() || done->repair().healed() == 0) {
      return done.ok() && done->repair().failed() + done->repair().unheard() == 0;
    }
    copied += done->repair().healed();
  }
}

// Returns whether the machine has all metadata, and the content that a layout change brings.
bool AwaitCopy(const std::string& data_directory, uint64_t self) {
  using std::chrono::steady_clock;
  const auto began = steady_clock::now();
  auto last_progress = began;
  ProgressLine line;
  for (uint64_t work = 0; steady_clock::now() - last_progress < kStallTime;) {
    ops::AdminRequest request;
    request.mutable_journal();
    const auto journal = Ask(data_directory, request);
    request.mutable_transfers();
    const auto answer = Ask(data_directory, request);
    if (!journal.ok() || !answer.ok()) {
      break;
    }
    const admin::JournalStatus& state = journal->journal();
    for (const admin::NodeTransfers& node : answer->transfers().nodes()) {
      if (node.node_id() != self) {
        continue;
      }
      // With a majority, the machine gets its vote at once, and its content in bulk.
      const bool awaits_vote = !state.is_read_only() && state.has_majority() &&
                               (node.in_transition() || node.partitions() == 0);
      if (state.mode() == "local" && !awaits_vote) {
        line.Clear();
        return state.filling() == admin::JournalStatus::NOT_FILLING;
      }
      const uint64_t done =
          node.moved() + node.moved_keys() + node.moved_chunks() + state.fetched_bytes();
      if (std::exchange(work, done) != done) {
        last_progress = steady_clock::now();
      }
      const std::chrono::duration<double> took = steady_clock::now() - began;
      const uint64_t bytes = node.moved_bytes() + state.fetched_bytes();
      line.Show("copying: " + (node.wanted() == 0 ? FormatSize(bytes)
                                                  : ProgressText(node.moved(), node.wanted(), bytes,
                                                                 took.count())));
    }
    std::this_thread::sleep_for(std::chrono::milliseconds(200));
  }
  line.Clear();
  return false;
}

// Waits for the first copy, and says what the machine holds.
void FollowCopy(const std::string& data_directory, uint64_t self) {
  const bool is_copied = AwaitFirstCopy(data_directory, self);
  const auto cache = AwaitPins(data_directory, is_copied ? 0 : 1);
  if (!is_copied) {
    PrintLine(
        "the copying goes on in the background, also from machines that are off now; `kvfs status` "
        "shows when it is done");
  } else if (cache.ok() && cache->is_thin()) {
    PrintLine("this machine has all names, and caches up to " + FormatSize(cache->limit_bytes()) +
              "; `kvfs pin` keeps files for offline use");
  } else {
    PrintLine("this machine now works offline too");
  }
  if (cache.ok() && !cache->thin_nodes().empty()) {
    PrintLine("the content has " + FullCopiesText(*cache));
  }
}

}  // namespace

Result<admin::Invitation> ReadInvitation(const std::string& argument) {
  if (argument != "-") {
    return DecodeToken(argument);
  }
  std::string text(kMaxTokenInput, '\0');
  if (isatty(STDIN_FILENO) != 0) {
    std::cerr << "token: ";
    std::cin.getline(text.data(), kMaxTokenInput);
    return DecodeToken(text.c_str());
  }
  std::cin.read(text.data(), kMaxTokenInput);
  text.resize(static_cast<size_t>(std::cin.gcount()));
  return DecodeToken(text);
}

Result<admin::TreePreview> AskForPreview(const admin::Invitation& invitation,
                                         const std::string& tunnel) {
  constexpr int64_t kPreviewMicros = 300'000'000;  // up to 14 MB, on a slow link
  std::vector<NodeAddress> seeds = SeedsOf(invitation);
  KVFS_ASSIGN_OR_RETURN(const auto forwarder, OpenTunnelTo(tunnel, invitation, &seeds));
  env::posix::PosixEnv env(2);
  KVFS_ASSIGN_OR_RETURN(const auto connection, ConnectAsGuest(invitation, seeds, env.env()));
  admin::RedeemRequest request;
  request.set_code(invitation.code());
  request.set_only_previews(true);
  return journal::ParseMessage<admin::TreePreview>(env::posix::BlockingWait(
      connection->peers()->Call(invitation.node_id(), replication::Method::kRedeem,
                                request.SerializeAsString(), kPreviewMicros)));
}

bool AwaitFirstCopy(const std::string& data_directory, uint64_t self) {
  ops::AdminRequest request;
  request.mutable_keys();
  const auto keys = Ask(data_directory, request);
  const bool is_listed =
      keys.ok() && std::ranges::any_of(keys->keys().keys(), [self](const auto& key) {
        return key.node_id() == self && key.is_listed();
      });
  // The repair also ends a new store's bulk copies, which would later compete with the journal. A
  // listed machine has its content anyway, also if the repair misses the machines that are off.
  return AwaitCopy(data_directory, self) && (AwaitRepair(data_directory) || is_listed);
}

Status Join(const JoinFlags& flags) {
  KVFS_ASSIGN_OR_RETURN(const admin::Invitation invitation, ReadInvitation(flags.token));
  MountOptions options;
  for (const std::string& list : flags.option_lists) {
    KVFS_RETURN_IF_ERROR(ParseMountOptions(list, &options));
  }
  if (!flags.tunnel.empty()) {
    KVFS_RETURN_IF_ERROR(ParseMountOption("tunnel=" + flags.tunnel, &options));
  }
  if (flags.cache.has_value()) {
    KVFS_RETURN_IF_ERROR(ParseMountOption("cache=" + *flags.cache, &options));
  }
  options.data = flags.data.empty() ? options.data : flags.data;
  const std::string listen = flags.listen.empty() ? options.listen : flags.listen;
  UseOwnNode("[::]:1", &options);  // so that the other options are checked as for such a mount
  options.local_first = true;
  KVFS_RETURN_IF_ERROR(CheckMountOptions(options));
  options.listen = listen;
  options.advertise = flags.advertise.empty() ? options.advertise : flags.advertise;
  if (!options.advertise.empty()) {
    KVFS_RETURN_IF_ERROR(CheckAdvertisedAddress(options.advertise));
  }
  KVFS_ASSIGN_OR_RETURN(options.encryption_key, LoadEncryptionKey(options.encryption));
  KVFS_ASSIGN_OR_RETURN(const std::string wanted, CanonicalPath(flags.mountpoint));
  KVFS_RETURN_IF_ERROR(TakeAwayDeadMounts(wanted));
  if (const auto mount = MountAt(ReadMounts(), wanted);
      mount && mount->is_kvfs() && access(wanted.c_str(), F_OK) == 0) {
    return Status::Busy(wanted + " is mounted; run `kvfs umount " + wanted +
                        "` and join again. The token is still valid, and no file is lost");
  }
  NewDirectory mountpoint(wanted);
  KVFS_RETURN_IF_ERROR(mountpoint.Make());
  const bool is_placed = options.data.empty();
  if (is_placed) {
    KVFS_ASSIGN_OR_RETURN(options.data, StoreToJoinWith(wanted));
  }
  KVFS_ASSIGN_OR_RETURN(const MountPlaces places, PrepareMount(wanted, options));
  JoinKey key({.data_directory = places.data_directory,
               .folder = is_placed ? places.mountpoint : "",
               .encryption_key = options.encryption_key,
               .open_store = [&] {
                 env::posix::PosixEnv env(2);
                 return InspectStore(places.data_directory, options, env.env()).status();
               }});
  FormerStore former;
  KVFS_ASSIGN_OR_RETURN(const node::Grant self,
                        Enrol(flags, invitation, places.data_directory, options, &key, &former));
  mountpoint.Keep();
  if (flags.only_enrols) {
    PrintLine("joined as " + self.name);
    return key.Forget();
  }
  // What the user hides with -o nonempty must not be brought in.
  const auto tie = CheckMountpoint(places, false).ok() ? TieToStore : RememberStore;
  if (const Status kept = tie(places.mountpoint, places.data_directory); !kept.ok()) {
    PrintError("kvfs join", kept.message() + "; pass --data to later mounts");
  }
  const std::string how_to_merge = ImportAdvice(former.place, places.mountpoint);
  std::vector<std::string> unsaved = options.words;
  std::erase_if(unsaved, IsRememberable);
  KVFS_RETURN_IF_ERROR(AnchorPaths(&unsaved));
  if (const Status mounted = RunMountCommand(places, unsaved); !mounted.ok()) {
    return Status::IoError(
        mounted.message() +
        "\nThis machine was admitted and needs no new token. Fix the cause, then run `kvfs mount " +
        places.mountpoint + "`." + (former.place.empty() ? "" : how_to_merge));
  }
  // From here on a second run finds the store in the cluster, and does not ask for a place.
  KVFS_RETURN_IF_ERROR(key.Forget());
  PrintLine("joined as " + self.name + "; " + places.mountpoint +
            (self.is_read_only ? " is mounted read-only" : " is mounted"));
  if (is_placed) {
    PrintLine("its store is in " + places.data_directory);
  }
  EnableIfPossible(places.mountpoint, flags.enables);
  std::fflush(stdout);
  FollowCopy(places.data_directory, self.node);
  if (!self.is_read_only && access(places.mountpoint.c_str(), W_OK) != 0 && errno == EACCES) {
    PrintError("kvfs join",
               "you cannot write to " + places.mountpoint +
                   ". If its owner is your account on the other machine, add the option "
                   "idmap to mount.conf; see doc/guides/security.md");
  }
  if (former.place.empty()) {
    return Status::Ok();
  }
  const Status merged = MergeFormerStore(former.place, former.is_node, places.mountpoint, unsaved);
  if (!merged.ok()) {
    return {merged.code(), merged.message() + how_to_merge};
  }
  PrintLine("you can delete " + former.place + ", unless you need its snapshots or trash");
  return Status::Ok();
}

}  // namespace kvfs::tools
