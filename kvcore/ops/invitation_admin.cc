#include "kvcore/ops/invitation_admin.h"

#include <algorithm>

#include "kvcore/base/coding.h"
#include "kvcore/base/hash.h"
#include "kvcore/model/ping.h"
#include "kvcore/model/pk_items.h"
#include "kvcore/model/store_items.h"
#include "kvcore/ops/removals.h"

namespace kvfs::ops {
namespace {

using node::Grant;
using node::pb::IssuedInvitation;

constexpr uint32_t kMaxLifetimeSeconds = 30 * 86'400;
// A token's key connects for this long after the token has ended, so that a join whose reply was
// lost can ask again, and a join that comes too late learns the reason.
constexpr int64_t kGuestGraceMillis = 300'000;
// Until then the log can tell a token's key from an unknown one.
constexpr int64_t kKeepExpiredMillis = int64_t{30} * 86'400'000;
constexpr int64_t kInviterPingMicros = 2'000'000;
constexpr size_t kIdDigits = 8;
// Without a majority, a node id is drawn from these. The counter stays below them.
constexpr env::NodeId kFirstDrawnNode = 100'000'000;
constexpr env::NodeId kDrawnNodes = 900'000'000;

Bytes InvitationPrefix() { return replication::NodeLocalKey("invitation/"); }
// A copy of the store must not be enough to use the invitation.
Bytes InvitationKey(ByteView code) { return InvitationPrefix() + ToHex(AsBytes(Sha256(code))); }

Status EraseOldInvitations(replication::LocalStore* store, int64_t now_millis) {
  const Bytes prefix = InvitationPrefix();
  std::vector<replication::StoreWrite> writes;
  const auto rows = store->Scan(prefix, replication::PrefixEnd(prefix));
  for (; rows->Valid(); rows->Next()) {
    IssuedInvitation issued;
    if (!issued.ParseFromString(Bytes(rows->value())) ||
        std::max(issued.expires_millis(), issued.ended_millis()) <
            now_millis - kKeepExpiredMillis) {
      writes.push_back(replication::WriteOf(Bytes(rows->key()), std::nullopt));
    }
  }
  KVFS_RETURN_IF_ERROR(rows->status());
  return store->Apply(std::move(writes), {}).status();
}

Task<std::set<env::NodeId>> ReachableAmong(replication::Peers* peers, std::set<env::NodeId> nodes) {
  std::vector<std::pair<env::NodeId, Task<Status>>> pings;
  pings.reserve(nodes.size());
  for (const env::NodeId node : nodes) {
    pings.emplace_back(node, replication::Ping(peers, node, kInviterPingMicros));
  }
  for (auto& [node, ping] : pings) {
    const Status answered = co_await ping;
    if (!answered.ok()) {
      nodes.erase(node);
    }
  }
  co_return nodes;
}

std::set<env::NodeId> VotersOf(node::ClusterNode* node) {
  const auto layouts = node->layouts();
  std::set<env::NodeId> voters;
  for (const ring::Member& member : layouts->newest().members()) {
    voters.insert(member.node);
  }
  return voters;
}

Status CheckUsable(const IssuedInvitation& issued, const Bytes& key, int64_t now_millis) {
  if (!issued.used_by().empty() && issued.used_by() != key) {
    return Status::AlreadyExists("the token was already used by " + issued.name());
  }
  if (now_millis >= issued.expires_millis()) {
    return Status::InvalidArgument("the token has expired or was revoked");
  }
  return Status::Ok();
}

// Returns the machine that has this key, or nullopt if the key is new. Fails with kConflict for any
// other key, since a token must not bring back one that was removed.
Result<std::optional<Grant>> PlaceOfKey(node::ClusterNode* node, const node::AccessKey& key) {
  const std::vector<Grant> allowed = node->access()->Allowed();
  const auto found = std::ranges::find(allowed, key, &Grant::key);
  if (found != allowed.end() && found->node != 0) {
    return std::optional(*found);
  }
  KVFS_ASSIGN_OR_RETURN(const std::vector<Grant> known, node::LoadGrants(node->store()));
  if (found != allowed.end() || std::ranges::contains(known, key, &Grant::key)) {
    return Status(Code::kConflict, "the new machine's key was removed, or has another use");
  }
  return std::optional<Grant>();
}

// Without a roster, only the layout makes a member, and that gives it a vote.
Status CheckCanAdmit(node::ClusterNode* node, bool is_read_only) {
  if (is_read_only && !node->has_roster()) {
    return Status::InvalidArgument(
        "a read-only machine needs local-first mounts in one datacentre; give a client a key with "
        "`kvfs-admin keys add --read-only` instead");
  }
  return Status::Ok();
}

int64_t GuestUntilMillis(const IssuedInvitation& issued) {
  const bool has_ended = issued.ended_millis() != 0;
  return (has_ended ? issued.ended_millis() : issued.expires_millis()) + kGuestGraceMillis;
}

std::vector<replication::StoreWrite> WritesOf(Bytes key, const IssuedInvitation& issued) {
  return {replication::WriteOf(std::move(key), issued.SerializeAsString())};
}

}  // namespace

std::string InvitationId(ByteView code) {
  return InvitationKey(code).substr(InvitationPrefix().size(), kIdDigits);
}

Task<Result<admin::TokensResponse>> InvitationAdmin::ListOrRevoke(admin::TokensRequest request) {
  const auto guard = co_await redeeming_.Lock();
  const Bytes prefix = InvitationPrefix() + request.revoke();
  admin::TokensResponse response;
  std::vector<replication::StoreWrite> revocations;
  {
    const auto rows = node_->store()->Scan(prefix, replication::PrefixEnd(prefix));
    for (IssuedInvitation issued; rows->Valid(); rows->Next()) {
      if (issued.ParseFromString(Bytes(rows->value())) &&
          CheckUsable(issued, {}, NowMillis()).ok()) {
        admin::TokensResponse::Token* const token = response.add_tokens();
        token->set_id(Bytes(rows->key().substr(InvitationPrefix().size(), kIdDigits)));
        token->set_expires_millis(issued.expires_millis());
        token->set_is_read_only(issued.is_read_only());
        issued.set_expires_millis(0);  // so that setting the clock back does not revive it
        issued.set_ended_millis(NowMillis());
        revocations.push_back(replication::WriteOf(Bytes(rows->key()), issued.SerializeAsString()));
      }
    }
    KVFS_CO_RETURN_IF_ERROR(rows->status());
  }
  if (request.has_revoke() && !revocations.empty()) {
    const Status saved = co_await Save(std::move(revocations));
    KVFS_CO_RETURN_IF_ERROR(saved);
  }
  co_return response;
}

Task<AdminResponse> InvitationAdmin::Handle(AdminRequest request) {
  AdminResponse response;
  if (request.has_tokens()) {
    const auto tokens = co_await ListOrRevoke(request.tokens());
    if (!tokens.ok()) {
      co_return ErrorResponse(tokens.status());
    }
    *response.mutable_tokens() = *tokens;
    co_return response;
  }
  const auto invitation = co_await Issue(request.invite());
  if (!invitation.ok()) {
    co_return ErrorResponse(invitation.status());
  }
  *response.mutable_invite() = *invitation;
  co_return response;
}

Task<Result<admin::Invitation>> InvitationAdmin::Issue(admin::InviteRequest request) {
  const uint32_t lifetime_seconds = request.lifetime_seconds();
  if (node_->access() == nullptr) {
    co_return Status::InvalidArgument(
        "this cluster does not use keys, so it needs no invitation; add a machine with `kvfs mount "
        "--listen HOST:PORT --join HOST:PORT --insecure MOUNTPOINT`");
  }
  if (node_->IsReadOnly(node_->self())) {
    co_return journal::ReadOnlyMemberError();
  }
  KVFS_CO_RETURN_IF_ERROR(CheckCanAdmit(node_, request.is_read_only()));
  if (lifetime_seconds < 1 || lifetime_seconds > kMaxLifetimeSeconds) {
    co_return Status::InvalidArgument("an invitation can last from 1 second to 30 days");
  }
  const auto guard = co_await redeeming_.Lock();
  Bytes code;
  PutFixed64(&code, node_->env().random->Next());
  PutFixed64(&code, node_->env().random->Next());
  const Bytes key = InvitationKey(code);
  admin::Invitation invitation = parts_.describe_node(key);
  invitation.set_node_id(node_->self());
  invitation.set_code(code);
  invitation.set_is_read_only(request.is_read_only());
  KVFS_CO_RETURN_IF_ERROR(EraseOldInvitations(node_->store(), NowMillis()));
  IssuedInvitation issued;
  issued.set_expires_millis(NowMillis() + int64_t{lifetime_seconds} * 1000);
  issued.set_is_read_only(request.is_read_only());
  const Status saved = co_await Save(WritesOf(key, issued));
  KVFS_CO_RETURN_IF_ERROR(saved);
  co_return invitation;
}

Task<Status> InvitationAdmin::Save(std::vector<replication::StoreWrite> writes) {
  KVFS_CO_ASSIGN_OR_RETURN(const auto position,
                           node_->store()->Apply(std::move(writes), {.will_sync = true}));
  const Status synced = co_await node_->store()->Sync(position);
  KVFS_CO_RETURN_IF_ERROR(synced);
  co_return co_await AdmitGuests();
}

Task<Status> InvitationAdmin::Start() {
  const auto guard = co_await redeeming_.Lock();
  co_return co_await AdmitGuests();
}

Task<Status> InvitationAdmin::AdmitGuests() {
  if (node_->access() == nullptr) {
    co_return Status::Ok();
  }
  std::vector<Grant> guests;
  {
    const Bytes prefix = InvitationPrefix();
    const auto rows = node_->store()->Scan(prefix, replication::PrefixEnd(prefix));
    for (IssuedInvitation issued; rows->Valid(); rows->Next()) {
      if (issued.ParseFromString(Bytes(rows->value()))) {
        guests.push_back({.key = parts_.guest_key(rows->key()),
                          .is_guest = true,
                          .guest_until_millis = GuestUntilMillis(issued)});
      }
    }
    KVFS_CO_RETURN_IF_ERROR(rows->status());
  }
  co_await node_->access()->SetGuests(std::move(guests));
  co_return Status::Ok();
}

Task<Result<env::NodeId>> InvitationAdmin::NewNodeId(bool has_majority) {
  std::set<env::NodeId> taken = VotersOf(node_);
  for (const std::vector<Grant>& grants :
       {node_->access()->Allowed(), node_->access()->Leaving()}) {
    for (const Grant& grant : grants) {
      taken.insert(grant.node);
    }
  }
  if (has_majority) {
    const auto drawn = node_->has_roster() ? taken.lower_bound(kFirstDrawnNode) : taken.end();
    const Result<uint64_t> counted =
        co_await parts_.allocate_node(drawn == taken.begin() ? 0 : *std::prev(drawn));
    if (counted.ok() || !node_->has_roster()) {
      co_return counted;
    }
  }
  env::NodeId node = 0;
  while (node == 0 || taken.contains(node)) {
    node = kFirstDrawnNode + node_->env().random->Next() % kDrawnNodes;
  }
  co_return node;
}

Task<Result<InvitationAdmin::Placed>> InvitationAdmin::Place(Grant grant) {
  const std::vector<Grant> allowed = node_->access()->Allowed();
  const auto namesake = std::ranges::find_if(
      allowed, [&](const Grant& other) { return other.node != 0 && other.name == grant.name; });
  // A read-only machine must not remove another by taking its name, and no majority waits for one.
  const bool may_replace =
      namesake != allowed.end() && !grant.is_read_only && !namesake->is_read_only;
  const env::NodeId former = may_replace ? namesake->node : 0;
  const std::set<env::NodeId> voters = VotersOf(node_);
  std::set<env::NodeId> nodes = voters;
  if (former != 0) {
    nodes.insert(former);
  }
  const std::set<env::NodeId> reachable = co_await ReachableAmong(node_->peers(), nodes);
  const auto votes =
      std::ranges::count_if(voters, [&](env::NodeId voter) { return reachable.contains(voter); });
  const bool has_majority = static_cast<size_t>(votes) > voters.size() / 2;
  const bool has_roster = node_->has_roster();
  Placed placed;
  // Two machines may share a default host name, and one may merely be asleep. So a member is taken
  // for lost only where the cluster has no majority without it.
  if (former != 0 && !reachable.contains(former) &&
      (!has_majority || !node_->members()->Includes(former))) {
    placed.replaced = *namesake;
  } else {
    grant.name = node::UnusedName(grant.name, allowed);
  }
  if (!has_roster) {
    grant.storage = journal::Storage::kUnlisted;
  }
  if (placed.replaced.has_value() && !has_roster) {
    grant.node = former;  // since only a majority could give another node its place
  } else if (has_majority || has_roster) {
    KVFS_CO_ASSIGN_OR_RETURN(grant.node, co_await NewNodeId(has_majority));
  } else {
    co_return Status::Unavailable(
        "adding a machine needs more than half of the present ones, but only " +
        std::to_string(votes) + " of " + std::to_string(voters.size()) +
        " are reachable; start the others, or remove a lost one with `kvfs remove`");
  }
  placed.grant = std::move(grant);
  co_return placed;
}

Task<Status> InvitationAdmin::Allow(Placed placed) {
  if (placed.replaced.has_value()) {
    Task<Result<std::vector<env::NodeId>>> removing =
        placed.replaced->node == placed.grant.node ? node_->access()->Remove(placed.replaced->key)
                                                   : RemoveMachine(node_, *placed.replaced);
    const auto removed = co_await removing;
    KVFS_CO_RETURN_IF_ERROR(removed.status());
  }
  co_return (co_await node_->access()->Add(std::move(placed.grant))).status();
}

Result<IssuedInvitation> InvitationAdmin::FindUsable(ByteView code, const Bytes& public_key) const {
  KVFS_ASSIGN_OR_RETURN(const auto stored,
                        replication::StoreItems(node_->store()).Read(InvitationKey(code)));
  IssuedInvitation issued;
  if (!stored.has_value() || !issued.ParseFromString(*stored)) {
    return Status::NotFound("the inviting machine does not know the token");
  }
  KVFS_RETURN_IF_ERROR(CheckUsable(issued, public_key, NowMillis()));
  return issued;
}

Task<Result<Bytes>> InvitationAdmin::Redeem(Bytes body) {
  admin::RedeemRequest request;
  const bool is_parsed = request.ParseFromString(body);
  if (is_parsed && request.only_previews() && parts_.preview) {
    KVFS_CO_RETURN_IF_ERROR(FindUsable(request.code(), {}).status());
    co_return co_await parts_.preview(request.code());
  }
  Grant grant;
  if (!is_parsed || request.public_key().size() != grant.key.size() ||
      !node::IsMachineName(request.name()) || node_->access() == nullptr) {
    co_return Status::InvalidArgument("malformed request to join");
  }
  const auto guard = co_await redeeming_.Lock();
  const Bytes key = InvitationKey(request.code());
  KVFS_CO_ASSIGN_OR_RETURN(IssuedInvitation issued,
                           FindUsable(request.code(), request.public_key()));
  std::ranges::copy(request.public_key(), grant.key.begin());
  grant.role = node::Role::kNode;
  grant.name = request.name();
  grant.is_read_only = issued.is_read_only();
  KVFS_CO_RETURN_IF_ERROR(CheckCanAdmit(node_, grant.is_read_only));
  grant.storage = request.is_thin() ? journal::Storage::kThin : journal::Storage::kFilling;
  // A join that was interrupted presents its key again, also with another token.
  KVFS_CO_ASSIGN_OR_RETURN(const std::optional<Grant> admitted, PlaceOfKey(node_, grant.key));
  if (admitted.has_value() && admitted->is_read_only != grant.is_read_only) {
    co_return Status::InvalidArgument("this machine has joined before with other rights, as " +
                                      admitted->name + "; run `kvfs remove " + admitted->name +
                                      "` on the inviting machine first");
  }
  Placed placed{.grant = admitted.value_or(grant), .replaced = std::nullopt};
  if (!admitted.has_value()) {
    KVFS_CO_ASSIGN_OR_RETURN(placed, co_await Place(grant));
    issued.set_has_replaced(placed.replaced.has_value() &&
                            node_->members()->Includes(placed.replaced->node));
  }
  if (issued.used_by().empty()) {
    issued.set_used_by(request.public_key());
    issued.set_name(placed.grant.name);
    issued.set_ended_millis(NowMillis());
    const Status saved = co_await Save(WritesOf(key, issued));
    KVFS_CO_RETURN_IF_ERROR(saved);
  }
  if (!admitted.has_value()) {
    const Status allowed = co_await Allow(placed);
    KVFS_CO_RETURN_IF_ERROR(allowed);
  } else if (admitted->storage == journal::Storage::kThin && !request.is_thin()) {
    // A machine makes itself thin when it starts, but not full.
    const Status set = co_await node_->access()->SetStorage(admitted->node, grant.storage);
    KVFS_CO_RETURN_IF_ERROR(set);
  }
  admin::RedeemResponse response;
  response.set_has_replaced(issued.has_replaced());
  for (const Grant& other : node_->access()->Allowed()) {
    // The keys of other read-only members come with the roster, and so never without their mark.
    if (other.node != 0 && (!other.is_read_only || other.key == grant.key)) {
      admin::Key* const listed = response.add_nodes();
      listed->set_public_key(Bytes(AsBytes(other.key)));
      listed->set_node_id(other.node);
      listed->set_name(other.name);
      listed->set_read_only(other.is_read_only);
    }
  }
  if (!std::ranges::contains(response.nodes(), request.public_key(), &admin::Key::public_key)) {
    co_return Status::AlreadyExists("the token was already used by " + issued.name());
  }
  co_return response.SerializeAsString();
}

}  // namespace kvfs::ops
