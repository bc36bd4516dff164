// InvitationAdmin: issues invitations to the cluster, and gives the machine that presents one a
// node id and a place in the list of keys (doc/design/members.md). An invitation is stored only on
// the node that issued it, which is why it can work only once.
//
// Borrows its parts. Thread-safe.
#pragma once

#include <functional>

#include "kvcore/node/cluster_node.h"
#include "kvcore/ops/admin_service.h"
#include "kvcore/proto/node.pb.h"

namespace kvfs::ops {

// Returns the id under which an invitation is listed. It is not enough to use it.
std::string InvitationId(ByteView code);

class InvitationAdmin final : public AdminHandler {
 public:
  struct Parts {
    node::ClusterNode* node = nullptr;
    // Returns an invitation with the keys and addresses that lead to this node. Its guest key
    // depends on `seed`.
    std::function<admin::Invitation(ByteView seed)> describe_node;
    // Returns the public half of that guest key.
    std::function<node::AccessKey(ByteView seed)> guest_key;
    // Returns a node id above the given one that was never used. Needs a majority.
    std::function<Task<Result<uint64_t>>(uint64_t)> allocate_node;
    // Returns an encoded TreePreview for the holder of this code.
    std::function<Task<Result<Bytes>>(Bytes code)> preview{};
  };

  explicit InvitationAdmin(Parts parts)
      : parts_(std::move(parts)), node_(parts_.node), redeeming_(node_->env().scheduler) {}

  void RegisterWith(AdminService* service) {
    service->Register(AdminCommand::kInvite, this);
    service->Register(AdminCommand::kTokens, this);
  }
  // Lets the holders of the stored invitations connect. Call it once the node has started.
  Task<Status> Start();
  Task<AdminResponse> Handle(AdminRequest request) override;

  // Answers a RedeemRequest. Repeating one with the same key gives the same result.
  Task<Result<Bytes>> Redeem(Bytes body);

 private:
  Task<Result<admin::Invitation>> Issue(admin::InviteRequest request);
  Task<Result<admin::TokensResponse>> ListOrRevoke(admin::TokensRequest request);
  // Fails unless the machine with `public_key`, or with none any new machine, may use the code.
  Result<node::pb::IssuedInvitation> FindUsable(ByteView code, const Bytes& public_key) const;
  struct Placed {
    node::Grant grant;
    std::optional<node::Grant> replaced;  // a lost machine of the same name
  };
  Task<Result<env::NodeId>> NewNodeId(bool has_majority);
  // Chooses the node id and name of the new machine. Changes no key.
  Task<Result<Placed>> Place(node::Grant grant);
  Task<Status> Allow(Placed placed);
  // These two require redeeming_. Save() makes the records durable, and calls AdmitGuests().
  Task<Status> Save(std::vector<replication::StoreWrite> writes);
  Task<Status> AdmitGuests();
  int64_t NowMillis() const { return node_->env().clock->WallNanos() / 1'000'000; }

  const Parts parts_;
  node::ClusterNode* const node_;
  env::AsyncMutex redeeming_;
};

}  // namespace kvfs::ops
