// KvAdmin: serves `kvfs-admin kv`. The items of users go through the KvStore. Those of the
// filesystem go through a client like a mount's, which knows intents and derived trees, and are
// changed only by force.
//
// Borrows what it is given. Thread-safe.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "kvcore/client/cluster_client.h"
#include "kvcore/ops/admin_service.h"
#include "kvcore/ops/kv_store.h"
#include "kvcore/replication/quorum/level.h"

namespace kvfs::ops {

class KvAdmin final : public AdminHandler {
 public:
  // Returns a client that reads and writes at this level. A node opens one when it is first needed.
  using ClientSource =
      std::function<Task<Result<client::ClusterClient*>>(replication::Level level)>;

  KvAdmin(node::ClusterNode* node, const replication::Placement* placement, ClientSource client)
      : node_(node), client_(std::move(client)), store_(node, placement) {}
  void RegisterWith(AdminService* service);

  Task<AdminResponse> Handle(AdminRequest request) override;

  // Returns when nothing runs. No command may come afterwards.
  Task<void> Close() { return store_.Close(); }

 private:
  struct WriteRequest {
    KvChange change;  // without `replaces`
    std::optional<std::string> context;
    std::string level;
    bool force = false;
  };

  Task<Result<AdminResponse>> Serve(AdminRequest request);
  Task<Result<AdminResponse>> Get(admin::KvGetRequest request);
  Task<Result<AdminResponse>> Scan(admin::KvScanRequest request);
  Task<Result<AdminResponse>> Write(WriteRequest request);
  Task<Result<versioning::Dot>> WriteAsMount(WriteRequest request, KvQuorum quorum);

  bool NeedsMountClient(ByteView pk) const;
  // Returns the client for the level of this name, once enough replicas answer.
  Task<Result<client::ClusterClient*>> MountClient(Bytes pk, std::string level, KvQuorum quorum);

  node::ClusterNode* const node_;
  const ClientSource client_;
  KvStore store_;
};

}  // namespace kvfs::ops
