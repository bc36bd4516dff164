// What a local-first mount answers to `kvfs cache`, `pin`, `unpin` and `evict`. Borrows its parts.
// Thread-safe.
#pragma once

#include <string>
#include <vector>

#include "fs/cache/on_demand.h"
#include "kvcore/node/cluster_node.h"
#include "kvcore/ops/admin_service.h"

namespace kvfs::tools {

class CacheAdmin final : public ops::AdminHandler {
 public:
  struct Parts {
    node::ClusterNode* node = nullptr;
    client::Client* client = nullptr;
    fs::OnDemand* files = nullptr;
    std::string data_directory;
  };

  explicit CacheAdmin(Parts parts) : parts_(std::move(parts)) {}

  Task<ops::AdminResponse> Handle(ops::AdminRequest request) override;

 private:
  using Request = admin::CacheRequest;
  using Pins = std::vector<fs::pb::Pin>;

  Task<Status> Serve(const Request* request, admin::CacheStatus* status);
  Task<Status> Seed(const Request* request);
  // Returns a pin for each path; its inode is 0 if only the directory exists.
  Task<Result<Pins>> Resolve(const Request* request);
  Task<Status> Pin(Pins pins, admin::CacheStatus* status);
  Task<Status> Unpin(const Request* request, Pins pins);
  Task<Status> Evict(const Request* request, Pins targets, admin::CacheStatus* status);
  Task<Status> Resize(uint64_t limit_bytes);
  // Fails with kNoSpace if the absent content of these trees does not fit on the disk.
  Task<Result<fs::OnDemand::Presence>> CheckFits(std::vector<fs::InodeRef> roots);
  Task<Status> Measure(admin::CacheStatus* status);
  void Describe(admin::CacheStatus* status) const;
  journal::ThinCache* cache() const { return parts_.node->journal()->cache(); }

  const Parts parts_;
};

admin::Presence ToProto(const fs::OnDemand::Presence& presence);

}  // namespace kvfs::tools
