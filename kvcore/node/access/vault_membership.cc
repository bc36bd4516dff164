#include "kvcore/node/access/vault_membership.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "kvcore/base/hash.h"
#include "kvcore/journal/vault/membership.h"
#include "kvcore/node/access/access_keeper.h"

namespace kvfs::node {
namespace {

namespace vault = journal::vault;

vault::Machines MachinesOf(const AccessList& list) {
  vault::Machines machines;
  for (const Grant& grant : list.Allowed()) {
    if (grant.role != Role::kNode) {
      continue;
    }
    // A read-only member may run any program, so it gets no key and none of its files counts.
    if (grant.is_read_only) {
      machines.read_only_keys[grant.node] = Bytes(AsBytes(grant.key));
    } else {
      machines.members[grant.node] = {Bytes(AsBytes(grant.key)), grant.name};
    }
  }
  const std::vector<Grant> suspended = list.Suspended();
  for (const Grant& grant : list.Shared()) {
    if (grant.role == Role::kNode &&
        (grant.is_removed || std::ranges::contains(suspended, grant.key, &Grant::key))) {
      machines.removed_keys.emplace_back(AsBytes(grant.key));
    }
  }
  return machines;
}

Status MergeEncoded(ByteView encoded, AccessList* list) {
  KVFS_ASSIGN_OR_RETURN(const ToldGrants told, DecodeGrants(encoded));
  list->Merge(told.grants);
  return Status::Ok();
}

class KeeperMembership final : public vault::Membership {
 public:
  explicit KeeperMembership(AccessKeeper* access) : access_(access) {}

  vault::pb::Roster Encode() const override {
    const AccessList list = access_->list();
    std::vector<Grant> shared = list.Shared();
    std::erase_if(shared, [](const Grant& grant) { return grant.role != Role::kNode; });
    std::vector<Grant> from_files;
    for (Grant grant : list.Allowed()) {
      if (grant.role == Role::kNode && !std::ranges::contains(shared, grant.key, &Grant::key)) {
        grant.stamp = 1;  // a key from a file precedes all changes
        from_files.push_back(std::move(grant));
      }
    }
    vault::pb::Roster roster;
    roster.set_shared(EncodeGrants(0, shared));
    roster.set_from_files(EncodeGrants(0, from_files));
    return roster;
  }

  Result<vault::Machines> With(const std::vector<const vault::pb::Roster*>& others) const override {
    AccessList list = access_->list();
    for (const vault::pb::Roster* roster : others) {
      KVFS_RETURN_IF_ERROR(MergeEncoded(roster->shared(), &list));
    }
    return MachinesOf(list);
  }

  Task<Status> Merge(vault::pb::Roster roster) override {
    // The keyring has checked who wrote the roster.
    co_return (co_await access_->Handle(/*from=*/0, roster.shared())).status();
  }

 private:
  AccessKeeper* const access_;
};

class CollectedMembership final : public vault::Membership {
 public:
  CollectedMembership(const Grant& founder, std::string distrusted)
      : list_({founder}), distrusted_(std::move(distrusted)) {}

  vault::pb::Roster Encode() const override { return {}; }

  Result<vault::Machines> With(const std::vector<const vault::pb::Roster*>& others) const override {
    AccessList list = list_;
    for (const vault::pb::Roster* roster : others) {
      KVFS_RETURN_IF_ERROR(MergeBoth(*roster, &list));
    }
    vault::Machines machines = MachinesOf(list);
    if (!distrusted_.empty() && machines.members.size() > 1) {
      std::erase_if(machines.members, [this](const auto& member) {
        return member.second.name == distrusted_ || std::to_string(member.first) == distrusted_;
      });
    }
    return machines;
  }

  Task<Status> Merge(vault::pb::Roster roster) override { co_return MergeBoth(roster, &list_); }

 private:
  static Status MergeBoth(const vault::pb::Roster& roster, AccessList* list) {
    KVFS_RETURN_IF_ERROR(MergeEncoded(roster.from_files(), list));
    return MergeEncoded(roster.shared(), list);
  }

  AccessList list_;
  const std::string distrusted_;
};

}  // namespace

std::shared_ptr<journal::vault::Membership> NodeMembership(AccessKeeper* access) {
  return std::make_shared<KeeperMembership>(access);
}

std::unique_ptr<journal::vault::Membership> RecoveryMembership(env::NodeId founder, ByteView key,
                                                               std::string distrusted) {
  Grant grant;
  grant.role = Role::kNode;
  grant.node = founder;
  std::ranges::copy(key.substr(0, grant.key.size()), grant.key.begin());
  return std::make_unique<CollectedMembership>(grant, std::move(distrusted));
}

}  // namespace kvfs::node
