#include "tools/admin/commands/cluster/keys_commands.h"

#include <algorithm>
#include <map>
#include <vector>

#include "kvcore/engine/db/store_key.h"
#include "kvcore/env/posix/posix_file_system.h"
#include "tools/admin/check/subtrees.h"
#include "tools/admin/connect/cluster_of.h"
#include "tools/admin/connect/locate.h"
#include "tools/admin/render/print.h"
#include "tools/cluster/security.h"
#include "tools/common/cli/table.h"
#include "tools/common/cli/terminal.h"
#include "tools/common/os/paths.h"

namespace kvfs::tools {
namespace {

using nlohmann::json;

constexpr size_t kLeastDigits = 8;  // of a key that is named by its beginning

Result<admin::KeysResponse> AskForKeys(Asker* asker, const admin::KeysRequest& request) {
  ops::AdminRequest whole;
  *whole.mutable_keys() = request;
  KVFS_ASSIGN_OR_RETURN(ops::AdminResponse response, asker->Ask(whole));
  return std::move(*response.mutable_keys());
}

// Paths of subtrees that keys are for, by the inodes of their topmost directories.
using Subtrees = std::map<uint64_t, std::string>;

std::string SubtreeOf(const admin::Key& key, const Subtrees& subtrees) {
  const auto known = subtrees.find(key.realm());
  return known != subtrees.end() ? known->second : "directory " + std::to_string(key.realm());
}

std::string RoleText(const admin::Key& key, const Subtrees& subtrees) {
  return key.role() == "node" ? "node " + std::to_string(key.node_id())
                              : key.role() + (key.read_only() ? ", read-only" : "") +
                                    (key.realm() != 0 ? ", for " + SubtreeOf(key, subtrees) : "");
}

json KeyJson(const admin::Key& key, const Subtrees& subtrees) {
  json line = {{"public_key", ToHex(key.public_key())},
               {"role", key.role()},
               {"name", key.name()},
               {"from_file", key.from_file()},
               {"read_only", key.read_only()}};
  if (key.role() == "node") {
    line["node_id"] = key.node_id();
  }
  if (key.realm() != 0) {
    line["subtree"] = SubtreeOf(key, subtrees);
  }
  return line;
}

int PrintChange(const AdminFlags& flags, const admin::Key& key, const std::string& what,
                const admin::KeysResponse& response, const Subtrees& subtrees = {}) {
  if (flags.json) {
    json answer = KeyJson(key, subtrees);
    answer["silent"] = std::vector<uint64_t>(response.silent().begin(), response.silent().end());
    PrintJson(answer);
    return kExitOk;
  }
  PrintLine(what + " key: " + RoleText(key, subtrees));
  for (const uint64_t node : response.silent()) {
    std::printf("node %llu is unreachable; it will apply the change when it returns\n",
                static_cast<unsigned long long>(node));
  }
  return kExitOk;
}

const char* RoleToAdd(const KeyFlags& key) {
  if (key.node != 0) {
    return "node";
  }
  if (key.is_kv) {
    return "kv";
  }
  return key.is_admin ? "admin" : "client";
}

// The one key that is meant.
Result<admin::Key> Choose(const admin::KeysResponse& known, const std::string& named) {
  const admin::Key* found = nullptr;
  for (const admin::Key& key : known.keys()) {
    const bool begins = named.size() >= kLeastDigits && ToHex(key.public_key()).starts_with(named);
    if (begins || (!key.name().empty() && key.name() == named)) {
      if (found != nullptr) {
        return Status::InvalidArgument("'" + named +
                                       "' matches several keys; name one by its public key, which "
                                       "`kvfs-admin keys list` shows");
      }
      found = &key;
    }
  }
  if (found == nullptr) {
    return Status::NotFound("no key matches '" + named +
                            "'; pass a name from `kvfs-admin keys list`, or at least " +
                            std::to_string(kLeastDigits) + " leading digits of a public key");
  }
  return *found;
}

}  // namespace

Result<int> KeygenCommand(const AdminFlags& flags, const std::string& file) {
  KVFS_ASSIGN_OR_RETURN(const std::string key, MakeKeyFile(file));
  if (flags.json) {
    PrintJson({{"file", file}, {"public_key", key}});
  } else {
    PrintLine(stdout, "%s", key.c_str());
  }
  return kExitOk;
}

Result<int> EncryptionKeygenCommand(const AdminFlags& flags, const std::string& file) {
  const SecretKey key = SecretKey::Random();
  std::string text = ToHex({reinterpret_cast<const char*>(key.data()), SecretKey::kBytes}) + "\n";
  const Status written = WriteSecretFile(file, text);
  Wipe(&text);
  KVFS_RETURN_IF_ERROR(written);
  if (flags.json) {
    PrintJson({{"file", file}});
  } else {
    PrintLine("created encryption key " + file +
              "; keep a copy, because the data cannot be recovered without it");
  }
  return kExitOk;
}

Result<int> RotateKeyCommand(const AdminFlags& flags, const KeySource& new_key) {
  if (!flags.encryption.IsGiven() || !new_key.IsGiven()) {
    return Status::InvalidArgument(
        "pass both the current key (--encryption-key or --encryption-key-command) and the new key "
        "(--new-key or --new-key-command)");
  }
  KVFS_ASSIGN_OR_RETURN(const std::string data, LocateStore(flags.store));
  KVFS_ASSIGN_OR_RETURN(const auto from, LoadEncryptionKey(flags.encryption));
  KVFS_ASSIGN_OR_RETURN(const auto to, LoadEncryptionKey(new_key));
  env::posix::PosixFileSystem files;
  // The store of local files goes first, and may have the new key from a run that was interrupted.
  const std::string local = LocalStoreIn(data);
  KVFS_ASSIGN_OR_RETURN(const bool has_local, files.Exists(local));
  if (has_local && !engine::OpenCipher(&files, local, to.get()).ok()) {
    KVFS_RETURN_IF_ERROR(engine::RotateKey(&files, local, *from, *to));
  }
  KVFS_RETURN_IF_ERROR(engine::RotateKey(&files, data, *from, *to));
  if (flags.json) {
    PrintJson({{"data", data}});
  } else {
    PrintLine("changed the encryption key of " + data + "; the old key no longer opens it");
  }
  return kExitOk;
}

Result<int> KeysListCommand(const AdminFlags& flags) {
  KVFS_ASSIGN_OR_RETURN(const AdminFlags cluster, WithCluster(flags));
  KVFS_ASSIGN_OR_RETURN(const auto asker, Asker::Open(cluster));
  KVFS_ASSIGN_OR_RETURN(const admin::KeysResponse answer, AskForKeys(asker.get(), {}));
  std::vector<admin::Key> keys(answer.keys().begin(), answer.keys().end());
  std::sort(keys.begin(), keys.end(), [](const admin::Key& a, const admin::Key& b) {
    const auto order = [](const admin::Key& key) {
      return std::tuple(key.node_id() == 0, key.node_id(), key.role(), key.name());
    };
    return order(a) < order(b);
  });
  const bool any_for_subtree =
      std::any_of(keys.begin(), keys.end(), [](const admin::Key& key) { return key.realm() != 0; });
  const Subtrees subtrees = any_for_subtree ? FindSubtrees(cluster, keys) : Subtrees();
  json lines = json::array();
  std::vector<std::vector<std::string>> rows;
  for (const admin::Key& key : keys) {
    lines.push_back(KeyJson(key, subtrees));
    rows.push_back({RoleText(key, subtrees), key.name().empty() ? "-" : key.name(),
                    key.from_file() ? "file" : "cluster",
                    ToHex(key.public_key()).substr(0, 2 * kLeastDigits) + "..."});
  }
  if (flags.json) {
    PrintJson({{"keys", lines}});
  } else {
    PrintText(FormatTable({"ROLE", "NAME", "SOURCE", "PUBLIC KEY"}, rows));
  }
  return kExitOk;
}

Result<int> KeysAddCommand(const AdminFlags& flags, const KeyFlags& key) {
  std::array<uint8_t, 32> bytes;
  if (!ParseKeyText(key.key, &bytes)) {
    return Status::InvalidArgument(
        "invalid public key; pass the 64 hexadecimal digits that `kvfs-admin keygen` prints");
  }
  admin::KeysRequest request;
  request.set_action(admin::KeysRequest::ADD);
  request.mutable_key()->set_public_key(bytes.data(), bytes.size());
  request.mutable_key()->set_role(RoleToAdd(key));
  request.mutable_key()->set_node_id(key.node);
  request.mutable_key()->set_name(key.name);
  request.mutable_key()->set_read_only(key.is_read_only);
  KVFS_ASSIGN_OR_RETURN(const AdminFlags cluster, WithCluster(flags));
  Subtrees subtrees;
  if (!key.subtree.empty()) {
    KVFS_ASSIGN_OR_RETURN(const client::Realm realm, MakeSubtree(cluster, key.subtree));
    request.mutable_key()->set_realm(realm.number);
    request.mutable_key()->set_realm_numbers(realm.first_of_home);
    subtrees[realm.number] = key.subtree;
  }
  KVFS_ASSIGN_OR_RETURN(const auto asker, Asker::Open(cluster));
  KVFS_ASSIGN_OR_RETURN(const auto answer, AskForKeys(asker.get(), request));
  return PrintChange(flags, request.key(), "added", answer, subtrees);
}

Result<int> KeysRemoveCommand(const AdminFlags& flags, const KeyFlags& key) {
  KVFS_ASSIGN_OR_RETURN(const AdminFlags cluster, WithCluster(flags));
  KVFS_ASSIGN_OR_RETURN(const auto asker, Asker::Open(cluster));
  KVFS_ASSIGN_OR_RETURN(const admin::KeysResponse known, AskForKeys(asker.get(), {}));
  admin::KeysRequest request;
  request.set_action(admin::KeysRequest::REMOVE);
  KVFS_ASSIGN_OR_RETURN(*request.mutable_key(), Choose(known, key.key));
  KVFS_ASSIGN_OR_RETURN(const auto answer, AskForKeys(asker.get(), request));
  const int code =
      PrintChange(flags, request.key(), "removed", answer,
                  request.key().realm() == 0 ? Subtrees() : FindSubtrees(cluster, {request.key()}));
  if (request.key().realm() != 0 && !flags.json) {
    std::printf("the subtree keeps its border: rename and link across it still fail with EXDEV\n");
  }
  return code;
}

}  // namespace kvfs::tools
