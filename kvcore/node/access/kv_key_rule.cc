#include "kvcore/node/access/kv_key_rule.h"

#include <optional>

#include "kvcore/model/filesystem_keys.h"
#include "kvcore/model/ping.h"
#include "kvcore/proto/admin.pb.h"

namespace kvfs::node {
namespace {

struct KvCommand {
  Bytes pk;
  bool is_change = false;
};

std::optional<KvCommand> ParseKvCommand(ByteView body) {
  admin::AdminRequest request;
  if (!request.ParseFromString(Bytes(body))) {
    return std::nullopt;
  }
  switch (request.command_case()) {
    case admin::AdminRequest::kKvGet:
      return KvCommand{.pk = request.kv_get().pk()};
    case admin::AdminRequest::kKvScan:
      return KvCommand{.pk = request.kv_scan().pk()};
    case admin::AdminRequest::kKvPut:
      return KvCommand{.pk = request.kv_put().pk(), .is_change = true};
    case admin::AdminRequest::kKvDelete:
      return KvCommand{.pk = request.kv_delete().pk(), .is_change = true};
    default:
      return std::nullopt;
  }
}

}  // namespace

Status CheckKvKeyRequest(KvKeyUse use, replication::Method method, ByteView body) {
  // A client connects by asking for the members.
  if (method == replication::Method::kMembers || replication::IsPing(method, body)) {
    return Status::Ok();
  }
  const std::optional<KvCommand> command =
      method == replication::Method::kAdmin ? ParseKvCommand(body) : std::nullopt;
  if (!command.has_value()) {
    return Status::InvalidArgument(
        "a kv key only allows `kvfs-admin kv`; use a client key to mount, or an admin key");
  }
  if (use.derives_tree) {
    return Status::InvalidArgument(
        "a kv key needs a quorum cluster, and this one has local-first machines");
  }
  if (replication::IsFilesystemPk(command->pk)) {
    return Status::InvalidArgument(
        "this partition key belongs to the filesystem, which a kv key cannot reach; choose "
        "another, such as one in lower case");
  }
  if (use.is_read_only && command->is_change) {
    return Status::ReadOnly("the kv key is read-only; use a key with write access");
  }
  return Status::Ok();
}

}  // namespace kvfs::node
