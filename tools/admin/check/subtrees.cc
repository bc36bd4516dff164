#include "tools/admin/check/subtrees.h"

#include <spdlog/spdlog.h>

#include <cstring>
#include <utility>

#include "fs/names/namespace.h"
#include "fs/names/paths.h"
#include "fs/names/realms.h"
#include "kvcore/env/posix/blocking_wait.h"
#include "kvcore/env/posix/posix_env.h"
#include "tools/cluster/cluster_store.h"

namespace kvfs::tools {
namespace {

using env::posix::BlockingWait;

constexpr int kThreads = 2;
constexpr int64_t kFindMillis = 5'000;

Status Refusal(const std::string& path, const fs::RealmReport& report) {
  std::string text = "cannot restrict a key to " + path + ":";
  for (const std::string& reason : report.reasons) {
    text += "\n  " + reason;
  }
  return Status::InvalidArgument(text +
                                 (report.has_more ? "\n  (more reasons are not shown)" : ""));
}

}  // namespace

Result<std::unique_ptr<ClusterStore>> ConnectAsClient(const AdminFlags& flags, env::Env env) {
  if (flags.peer.empty()) {
    return Status::InvalidArgument(
        "--subtree needs a network connection to the cluster; name a node with --peer HOST:PORT");
  }
  spdlog::set_level(spdlog::level::off);  // standard output is for what the command answers
  ConnectionOptions options;
  KVFS_ASSIGN_OR_RETURN(options.peers, ParsePeers(flags.peer));
  options.cluster = flags.cluster;
  KVFS_ASSIGN_OR_RETURN(options.security, LoadSecurity(flags.key, flags.allow));
  options.find_millis = kFindMillis;
  return ClusterStore::Connect(std::move(options), env);
}

Result<client::Realm> MakeSubtree(const AdminFlags& flags, const std::string& path) {
  env::posix::PosixEnv env(kThreads);
  KVFS_ASSIGN_OR_RETURN(const auto store, ConnectAsClient(flags, env.env()));
  client::ClusterClient* const client = store->client();
  fs::Namespace names({}, client, env.env(), nullptr);
  const auto found = BlockingWait(fs::FindPath(&names, path));
  if (!found.ok()) {
    return Status::NotFound(
        path + ": " + std::strerror(found.error().value()) +
        "; --subtree takes a path from the root of the filesystem, without the mount point");
  }
  if (found->ino != found->home || *found == names.Root()) {
    return Status::InvalidArgument(
        path + (found->ino != found->home
                    ? " is not a directory"
                    : " is the root directory; omit --subtree to allow the whole filesystem"));
  }
  const auto made = BlockingWait(fs::MakeRealm(client, found->ino));
  if (!made.ok()) {
    return made.error() == fs::Errno(ETIMEDOUT)
               ? Status::Unavailable(
                     path +
                     ": a replica of this tree is unreachable; try again when all nodes are up")
               : Status::IoError(path + ": " + std::strerror(made.error().value()));
  }
  if (!made->reasons.empty()) {
    return Refusal(path, *made);
  }
  return BlockingWait(client->AllocateRealm(found->ino));
}

std::map<uint64_t, std::string> FindSubtrees(const AdminFlags& flags,
                                             const std::vector<admin::Key>& keys) {
  std::map<uint64_t, std::string> paths;
  env::posix::PosixEnv env(kThreads);
  const auto store = ConnectAsClient(flags, env.env());
  if (!store.ok()) {
    return paths;  // then they have numbers
  }
  for (const admin::Key& key : keys) {
    if (key.realm() != 0 && !paths.contains(key.realm())) {
      const auto path = BlockingWait(fs::PathOfDirectory((*store)->client(), key.realm()));
      paths[key.realm()] = path.ok() && !path->starts_with('?')
                               ? *path
                               : "directory " + std::to_string(key.realm()) + " (deleted)";
    }
  }
  return paths;
}

}  // namespace kvfs::tools
