#include "tools/kvfsd/damaged_store.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <set>
#include <sstream>
#include <utility>
#include <vector>

#include "kvcore/engine/util/file_names.h"
#include "kvcore/env/posix/blocking_wait.h"
#include "kvcore/env/posix/posix_env.h"
#include "kvcore/node/cluster_node.h"
#include "kvcore/proto/storage.pb.h"
#include "tools/cluster/told.h"

namespace kvfs::tools {
namespace {

using engine::FileKind;
using env::posix::BlockingWait;

constexpr char kPeersName[] = "kvfs.peers";
constexpr char kRebuildName[] = "kvfs.rebuild";  // exists from BeginRebuild to FinishRebuild
constexpr int64_t kLookMicros = 2'000'000;
constexpr int64_t kAnswerMillis = 3'000;

// Leaves out the nodes whose keys only the store knew.
Result<SavedPeers> LoadPeers(const NodeServiceOptions& options, const Security& security,
                             env::FileSystem* files) {
  KVFS_ASSIGN_OR_RETURN(SavedPeers saved, ReadSavedPeers(options.data, files));
  std::erase_if(saved.others, [&](const NodeAddress& other) {
    return security.keys != nullptr && !security.nodes.contains(other.node);
  });
  if (saved.others.empty()) {
    return Status::InvalidArgument("the --allow file has the key of no other node");
  }
  return saved;
}

// Two nodes that rebuilt at once could both forget a write that only they hold.
Status CheckOthersAreIntact(const ring::RingView& layouts, env::NodeId self,
                            replication::Peers* peers) {
  if (layouts.next() != nullptr) {
    return Status::Busy("the layout is changing");
  }
  std::set<env::NodeId> others;
  for (uint32_t partition = 0; partition < layouts.current().partition_count(); ++partition) {
    const auto replicas = layouts.PreferenceList(partition);
    if (!std::ranges::contains(replicas, self)) {
      continue;
    }
    if (replicas.size() == 1) {
      return Status::InvalidArgument("it has the only replica of some data; restore a backup");
    }
    others.insert(replicas.begin(), replicas.end());
  }
  others.erase(self);
  for (const env::NodeId other : others) {
    const auto answer =
        BlockingWait(peers->Call(other, replication::Method::kMembers, {}, kAnswerMillis * 1000));
    replication::pb::MembersReply reply;
    if (!answer.ok() || !reply.ParseFromString(*answer) || !reply.is_intact()) {
      return Status::Unavailable(fmt::format(
          "node {} is {}", other, answer.ok() ? "recovering or damaged" : "unreachable"));
    }
  }
  return Status::Ok();
}

}  // namespace

Result<SavedPeers> ReadSavedPeers(const std::string& data, env::FileSystem* files) {
  const std::string path = data + "/" + kPeersName;
  KVFS_ASSIGN_OR_RETURN(const Bytes text, files->ReadFile(path));
  SavedPeers saved;
  std::string list;
  std::istringstream lines(text);
  lines >> saved.self >> saved.uid;
  std::getline(lines.ignore(), list);
  if (list.empty()) {
    return Status::InvalidArgument(path + " names no other node");
  }
  KVFS_ASSIGN_OR_RETURN(saved.others, ParsePeers(list));
  std::getline(lines, saved.allow_list, '\0');
  return saved;
}

Result<std::vector<std::string>> StoreFiles(const std::string& data, env::FileSystem* files) {
  KVFS_ASSIGN_OR_RETURN(std::vector<std::string> names, files->List(data));
  std::erase_if(names, [](const std::string& name) {
    const auto parsed = engine::ParseFileName(name);
    return !parsed.has_value() || parsed->kind == FileKind::kLock;
  });
  std::ranges::sort(
      names, {}, [](const std::string& name) { return name == MakeFileName(FileKind::kFormat); });
  return names;
}

Status CheckRoomForRebuild(const std::string& data, env::FileSystem* files) {
  const std::string damaged = data + "/" + kDamagedName;
  KVFS_ASSIGN_OR_RETURN(const bool was_rebuilt, files->Exists(damaged));
  if (was_rebuilt) {
    return Status::InvalidArgument("it was rebuilt before; check the disk, and move or delete " +
                                   damaged + ", which may have the only copy of some files");
  }
  KVFS_ASSIGN_OR_RETURN(const auto names, StoreFiles(data, files));
  uint64_t bytes = 0;
  for (const std::string& name : names) {
    const Result<uint64_t> size = files->FileSize(fmt::format("{}/{}", data, name));
    bytes += size.ok() ? *size : 0;  // a running engine deletes files
  }
  KVFS_ASSIGN_OR_RETURN(const env::SpaceInfo space, files->Space(data));
  return space.available_bytes > bytes
             ? Status::Ok()
             : Status::NoSpace(
                   "the disk has no room for a second store; make room, or join with an empty data "
                   "directory");
}

Status MoveStoreAside(const std::string& data, env::FileSystem* files) {
  const std::string damaged = data + "/" + kDamagedName;
  KVFS_ASSIGN_OR_RETURN(const bool is_moved, files->Exists(FilePath(damaged, FileKind::kFormat)));
  if (is_moved) {
    return Status::Ok();
  }
  KVFS_ASSIGN_OR_RETURN(const auto lock, files->LockFile(FilePath(data, FileKind::kLock), "kvfsd"));
  KVFS_RETURN_IF_ERROR(files->CreateDirectory(damaged));
  KVFS_ASSIGN_OR_RETURN(const auto names, StoreFiles(data, files));
  for (const std::string& name : names) {
    KVFS_RETURN_IF_ERROR(files->SyncDirectory(data));  // so that FORMAT also arrives last on disk
    KVFS_RETURN_IF_ERROR(
        files->Rename(fmt::format("{}/{}", data, name), fmt::format("{}/{}", damaged, name)));
  }
  KVFS_RETURN_IF_ERROR(files->SyncDirectory(damaged));
  return files->SyncDirectory(data);
}

Status DamageWatch::Look() {
  const int64_t now = node_->env().clock->MonotonicMicros();
  if (now < next_look_micros_) {
    return Status::Ok();
  }
  next_look_micros_ = now + kLookMicros;
  Status damage = node_->KeyDamage();
  if (damage.ok() || !may_rebuild_) {
    return Status::Ok();
  }
  const Status obstacle = CheckCanRebuild();
  if (obstacle.ok()) {
    return damage;
  }
  if (std::exchange(logged_obstacle_, obstacle.message()) != obstacle.message()) {
    spdlog::error("the store is damaged ({}) and cannot be rebuilt now: {}", damage.message(),
                  obstacle.message());
  }
  return Status::Ok();
}

void PeerSaver::Look() {
  const int64_t now = node_->env().clock->MonotonicMicros();
  if (now < next_look_micros_) {
    return;
  }
  next_look_micros_ = now + kLookMicros;
  const auto view = node_->view();
  const auto layouts = node_->layouts();
  std::string list;
  for (const auto& [node, status] : view->peers()) {
    if (node != node_->self() &&
        (layouts->newest().FindMember(node) != nullptr || node_->members()->Includes(node))) {
      list += fmt::format("{}{}={}", list.empty() ? "" : ",", node, status.peer.address);
    }
  }
  const auto identity = node::LoadIdentity(node_->store());
  if (!identity.ok()) {
    return;
  }
  std::string text = fmt::format("{}\n{}\n{}\n", node_->self(), identity->cluster_uid, list);
  if (node_->access() != nullptr) {
    for (const node::Grant& grant : node_->access()->Allowed()) {
      // A rebuilt store gets the keys of read-only members with the roster, which has their marks.
      if (grant.node != 0 && !grant.is_read_only) {
        text += fmt::format("{} {}\n", grant.node, KeyText(grant.key));
      }
    }
  }
  if (text != saved_peers_ &&
      node_->env().files->WriteFileAtomically(data_, kPeersName, text).ok()) {
    saved_peers_ = std::move(text);
  }
}

Status DamageWatch::CheckCanRebuild() {
  KVFS_RETURN_IF_ERROR(CheckRoomForRebuild(data_, node_->env().files));
  KVFS_RETURN_IF_ERROR(CheckOthersAreIntact(*node_->layouts(), node_->self(), node_->peers()));
  // What cannot be read cannot be handed over either, so errors are no reason to wait.
  const auto branches = node_->replica()->branches.List({}, 1);
  const auto hints = node_->chunks()->HintCount();
  if ((branches.ok() && !branches->empty()) || (hints.ok() && *hints > 0)) {
    return Status::Busy("it holds writes that the other nodes may lack");
  }
  return Status::Ok();
}

Status BeginRebuild(const NodeServiceOptions& options) {
  env::posix::PosixEnv posix(2);
  env::FileSystem* const files = posix.env().files;
  KVFS_RETURN_IF_ERROR(CheckRoomForRebuild(options.data, files));
  ConnectionOptions seeds;
  KVFS_ASSIGN_OR_RETURN(seeds.security, LoadSecurity(options.key_file, options.allow_file));
  KVFS_ASSIGN_OR_RETURN(const SavedPeers saved, LoadPeers(options, seeds.security, files));
  seeds.peers = saved.others;
  seeds.cluster = options.cluster;
  seeds.cluster_uid = saved.uid;
  seeds.find_millis = kAnswerMillis;
  KVFS_ASSIGN_OR_RETURN(const auto connection,
                        ClusterConnection::Connect(std::move(seeds), posix.env()));
  const auto told = AskForCluster(connection.get());
  KVFS_RETURN_IF_ERROR(told.status());
  if (told->layouts.newest().FindMember(saved.self) == nullptr) {
    return Status::InvalidArgument("the node is no member of the cluster any more");
  }
  connection->LearnKeys(told->public_keys);
  for (const NodeAddress& node : told->nodes) {
    connection->SetPeer(node.node, node.address);
  }
  KVFS_RETURN_IF_ERROR(CheckOthersAreIntact(told->layouts, saved.self, connection->peers()));
  return files->WriteFileAtomically(options.data, kRebuildName, {});
}

Result<NodeServiceOptions> ResumeRebuild(NodeServiceOptions options) {
  env::posix::PosixFileSystem files;
  const Result<bool> is_begun = files.Exists(options.data + "/" + kRebuildName);
  if (!is_begun.ok() || !*is_begun) {
    return options;  // the start reports a directory that it cannot use
  }
  KVFS_ASSIGN_OR_RETURN(const Security security,
                        LoadSecurity(options.key_file, options.allow_file));
  KVFS_ASSIGN_OR_RETURN(const SavedPeers saved, LoadPeers(options, security, &files));
  KVFS_RETURN_IF_ERROR(MoveStoreAside(options.data, &files));
  for (const NodeAddress& member : std::exchange(options.members, {})) {
    if (member.node == saved.self) {
      options.advertise = member.address;
      options.listen = options.listen.empty() ? member.address : options.listen;
    }
  }
  options.node = saved.self;
  options.join = saved.others;
  options.takes_part = false;  // it is a member already
  options.weight.reset();
  options.is_rebuilding = true;
  return options;
}

Status FinishRebuild(const NodeServiceOptions& options) {
  if (!options.is_rebuilding) {
    return Status::Ok();
  }
  spdlog::warn(
      "the other replicas are filling a new store; delete {}/{} when `kvfs-admin fsck` finds "
      "nothing missing",
      options.data, kDamagedName);
  env::posix::PosixFileSystem files;
  KVFS_RETURN_IF_ERROR(files.Unlink(options.data + "/" + kRebuildName));
  return files.SyncDirectory(options.data);
}

}  // namespace kvfs::tools
