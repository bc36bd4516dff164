#include "kvcore/ops/access_admin.h"

#include <algorithm>
#include <utility>

#include "kvcore/ops/removals.h"

namespace kvfs::ops {
namespace {

using node::Grant;
using node::Role;

constexpr std::array<std::pair<Role, const char*>, 4> kRoles = {
    {{Role::kNode, "node"}, {Role::kClient, "client"}, {Role::kAdmin, "admin"}, {Role::kKv, "kv"}}};

Result<Grant> GrantOf(const admin::Key& key) {
  Grant grant;
  if (key.public_key().size() != grant.key.size()) {
    return Status::InvalidArgument("a public key must be 32 bytes long");
  }
  std::copy(key.public_key().begin(), key.public_key().end(), grant.key.begin());
  grant.node = key.node_id();
  grant.name = key.name();
  grant.is_read_only = key.read_only();
  grant.realm = {.number = key.realm(), .first_of_home = key.realm_numbers()};
  for (const auto& [role, name] : kRoles) {
    grant.role = key.role() == name ? role : grant.role;
  }
  return grant;
}

void Describe(const Grant& grant, admin::Key* key) {
  key->set_public_key(grant.key.data(), grant.key.size());
  for (const auto& [role, name] : kRoles) {
    if (role == grant.role) {
      key->set_role(name);
    }
  }
  key->set_node_id(grant.node);
  key->set_name(grant.name);
  key->set_read_only(grant.is_read_only);
  key->set_realm(grant.realm.number);
  key->set_realm_numbers(grant.realm.first_of_home);
  key->set_from_file(grant.stamp <= 1);
  key->set_is_listed(grant.storage != journal::Storage::kUnlisted);
  key->set_added_by(grant.added_by);
  key->set_machine(grant.machine);
}

Status CheckContentStays(node::ClusterNode* node, const Grant& machine) {
  const auto members = node->members();
  if (!node->has_roster() || !members->content.Includes(machine.node) ||
      members->HasFullCopyBesides(machine.node)) {
    return Status::Ok();
  }
  return Status::InvalidArgument(
      "it is the last machine with all content; first run `kvfs cache --size all` on another, or "
      "join one without --cache. If it is stolen or gone for good, add --force");
}

}  // namespace

Task<AdminResponse> AccessAdmin::Handle(AdminRequest request) {
  node::AccessKeeper* const access = node_->access();
  if (access == nullptr) {
    co_return ErrorResponse(Status::InvalidArgument(
        "this cluster does not use keys: its nodes were started without --key and --allow"));
  }
  AdminResponse response;
  admin::KeysResponse* const out = response.mutable_keys();
  const admin::KeysRequest& asked = request.keys();
  if (asked.action() == admin::KeysRequest::LIST) {
    for (const Grant& grant : access->Allowed()) {
      Describe(grant, out->add_keys());
    }
    for (const Grant& grant : access->Leaving()) {
      admin::Key* const key = out->add_removed();
      Describe(grant, key);
      key->set_is_suspended(!grant.is_removed);
    }
    out->set_is_read_only(access->IsReadOnly(node_->self()));
    out->set_has_roster(node_->has_roster());
    out->set_removes_later(node_->journal()->is_enabled());
    co_return response;
  }
  const Result<Grant> grant = GrantOf(asked.key());
  if (!grant.ok()) {
    co_return ErrorResponse(grant.status());
  }
  const bool adds = asked.action() == admin::KeysRequest::ADD;
  if (!adds && asked.is_leaving() && !asked.force()) {
    if (const Status stays = CheckContentStays(node_, *grant); !stays.ok()) {
      co_return ErrorResponse(stays);
    }
  }
  Task<Result<std::vector<env::NodeId>>> change = adds                 ? access->Add(*grant)
                                                  : asked.is_leaving() ? RemoveMachine(node_, *grant)
                                                                       : access->Remove(grant->key);
  const auto silent = co_await change;
  if (!silent.ok()) {
    co_return ErrorResponse(silent.status());
  }
  out->mutable_silent()->Add(silent->begin(), silent->end());
  co_return response;
}

}  // namespace kvfs::ops
