// KvAdmin: serves what kvfs-admin asks of single items: a door for debugging. What the filesystem
// keeps is changed only by force. Borrows the client it is given; thread-safe.
#pragma once

#include <functional>
#include <string>

#include "kvcore/client/cluster_client.h"
#include "kvcore/ops/admin_service.h"
#include "kvcore/replication/quorum/level.h"

namespace kvfs::ops {

class KvAdmin final : public AdminHandler {
 public:
  // One that reads and writes at this level. Asked for at each command: a node opens one when it is
  // first needed.
  using ClientSource =
      std::function<Task<Result<client::ClusterClient*>>(replication::Level level)>;

  // Numbered partition keys with the tag `pk_tag` belong to the filesystem.
  KvAdmin(ClientSource client, char pk_tag) : client_(std::move(client)), pk_tag_(pk_tag) {}
  void RegisterWith(AdminService* service);

  Task<AdminResponse> Handle(AdminRequest request) override;

 private:
  Task<AdminResponse> Get(admin::KvGetRequest request);
  Task<AdminResponse> Scan(admin::KvScanRequest request);
  Task<AdminResponse> Write(Bytes pk, client::Write write, bool force, std::string level);
  // The client for the level of this name.
  Task<Result<client::ClusterClient*>> At(std::string level);

  const ClientSource client_;
  const char pk_tag_;
};

}  // namespace kvfs::ops
