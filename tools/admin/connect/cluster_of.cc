#include "tools/admin/connect/cluster_of.h"

#include <map>

#include "tools/admin/connect/locate.h"

namespace kvfs::tools {

Result<AdminFlags> WithCluster(const AdminFlags& flags) {
  if (!flags.peer.empty()) {
    return flags;
  }
  AdminFlags out = flags;
  const auto store = LocateStore(flags.store);
  if (!store.ok()) {
    return Status(
        store.error().code(),
        store.error().message() + "\nTo connect to a cluster node instead, pass --peer HOST:PORT.");
  }
  out.store = *store;
  KVFS_ASSIGN_OR_RETURN(const auto asker, Asker::Open(out));
  ops::AdminRequest request;
  request.mutable_config();
  const auto response = asker->Ask(request);
  if (!response.ok() && response.error().code() == Code::kNotFound) {
    return Status::NotFound("no cluster found: no mount or node is running for " + out.store +
                            "; pass --peer HOST:PORT to connect to a node");
  }
  KVFS_RETURN_IF_ERROR(response.status());
  std::map<std::string, std::string> options;
  for (const auto& option : response->config().options()) {
    options[option.name()] = option.value();
  }
  if (!options.contains("cluster")) {
    return Status::InvalidArgument(out.store +
                                   " is a standalone store, and this command needs a cluster; pass "
                                   "--peer HOST:PORT to connect to a node");
  }
  if (options["peers"].empty()) {
    return out;
  }
  out.peer = options["peers"];
  out.cluster = options["cluster"];
  if (out.key.empty()) {
    out.key = options["key"];
    out.allow = options["allow"];
  }
  return out;
}

Result<AdminFlags> WithClusterOf(const AdminFlags& flags, const std::string& path) {
  AdminFlags mounted = flags;
  if (flags.peer.empty()) {
    KVFS_ASSIGN_OR_RETURN(mounted.store, StoreOfFile(path));
  }
  return WithCluster(mounted);
}

Result<std::unique_ptr<Asker>> OpenCluster(const AdminFlags& flags) {
  KVFS_ASSIGN_OR_RETURN(const AdminFlags found, WithCluster(flags));
  return Asker::Open(found);
}

Result<std::unique_ptr<Asker>> OpenClusterOrStore(const AdminFlags& flags) {
  const auto found = WithCluster(flags);
  if (!found.ok() && found.error().code() != Code::kInvalidArgument) {
    return found.error();
  }
  return Asker::Open(found.ok() ? *found : flags);
}

}  // namespace kvfs::tools
