#include "kvcore/node/access/access_list.h"

#include <algorithm>
#include <cstring>
#include <set>
#include <tuple>

#include "kvcore/base/hash.h"
#include "kvcore/proto/node.pb.h"

namespace kvfs::node {
namespace {

constexpr uint64_t kMaxStamp = uint64_t{1} << 62;

// Whether `a` counts, where both are of one key. At the same moment who removes wins.
bool IsLater(const Grant& a, const Grant& b) {
  const auto order = [](const Grant& grant) {
    return std::tie(grant.stamp, grant.is_removed, grant.is_read_only, grant.role, grant.node,
                    grant.name, grant.realm.number, grant.realm.first_of_home, grant.is_leaving, grant.added_by, grant.trusted_until,
                    grant.first_stamp);
  };
  return order(a) > order(b);
}

Grant Joined(const Grant& a, const Grant& b) {
  Grant joined = IsLater(a, b) ? a : b;
  std::tie(joined.storage_version, joined.storage) =
      std::max(std::pair(a.storage_version, a.storage), std::pair(b.storage_version, b.storage));
  std::tie(joined.machine_version, joined.machine) =
      std::max(std::pair(a.machine_version, a.machine), std::pair(b.machine_version, b.machine));
  return joined;
}

// Returns the key that was changed last for each node.
std::map<env::NodeId, Grant> LatestKeys(const std::map<AccessKey, Grant>& grants) {
  std::map<env::NodeId, Grant> latest;
  for (const auto& [key, grant] : grants) {
    if (grant.node != 0 && grant.stamp > latest[grant.node].stamp) {
      latest[grant.node] = grant;
    }
  }
  return latest;
}

// Machines that were apart may each have invited a "laptop".
void MakeNamesUnique(std::vector<Grant>* grants) {
  std::multimap<uint64_t, Grant*> by_age;
  for (Grant& grant : *grants) {
    if (grant.role == Role::kNode && !grant.name.empty()) {
      by_age.emplace(grant.stamp, &grant);
    }
  }
  std::set<std::string> names;
  for (const auto& [stamp, grant] : by_age) {
    if (!names.insert(grant->name).second && grant->storage != journal::Storage::kUnlisted) {
      grant->name = UnusedName(grant->name, *grants);
    }
  }
}

Status CheckName(const std::string& name) {
  const bool printable =
      std::all_of(name.begin(), name.end(), [](unsigned char c) { return c >= ' ' && c != 0x7f; });
  return printable && name.size() <= AccessList::kMaxNameBytes
             ? Status::Ok()
             : Status::InvalidArgument("a key name must be at most 64 printable characters");
}

bool IsSound(const Grant& grant) {
  const bool is_node = grant.role == Role::kNode;
  return grant.role >= Role::kNode && grant.role <= Role::kKv && grant.node >> 63 == 0 &&
         is_node == (grant.node != 0) && (is_node || grant.storage == journal::Storage::kUnlisted) &&
         (grant.role != Role::kAdmin || !grant.is_read_only) &&
         (grant.role == Role::kClient || grant.realm == replication::Realm()) &&
         grant.realm.is_everything() == (grant.realm.first_of_home == 0) &&
         CheckName(grant.name).ok();
}

}  // namespace

bool IsMachineName(std::string_view name) {
  const auto is_digit = [](char c) { return c >= '0' && c <= '9'; };
  const auto is_allowed = [&](char c) {
    return is_digit(c) || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '.' ||
           c == '-' || c == '_';
  };
  return name.size() <= AccessList::kMaxNameBytes && std::ranges::all_of(name, is_allowed) &&
         !std::ranges::all_of(name, is_digit);
}

std::string UnusedName(const std::string& wanted, const std::vector<Grant>& taken) {
  constexpr size_t kMaxNameStem = 58;  // leaves room for a suffix
  std::string name = wanted;
  for (int number = 2; std::ranges::count(taken, name, &Grant::name) > 0; ++number) {
    name = wanted.substr(0, kMaxNameStem) + "-" + std::to_string(number);
  }
  return name;
}

AccessList::AccessList(const std::vector<Grant>& own, env::NodeId self) : self_(self) {
  for (const Grant& grant : own) {
    own_[grant.key] = grant;
  }
}

void AccessList::SetGuests(const std::vector<Grant>& guests) {
  std::erase_if(own_, [](const auto& entry) { return entry.second.is_guest; });
  for (const Grant& guest : guests) {
    own_.emplace(guest.key, guest);
  }
}

bool AccessList::Merge(const std::vector<Grant>& told) {
  bool is_new = false;
  for (const Grant& grant : told) {
    const auto known = shared_.find(grant.key);
    const Grant joined = known == shared_.end() ? grant : Joined(grant, known->second);
    if (known == shared_.end() ? shared_.size() < kMaxGrants : joined != known->second) {
      shared_[grant.key] = joined;
      is_new = true;
    }
  }
  return is_new;
}

uint64_t AccessList::NextStamp(int64_t now_millis) const {
  auto stamp = static_cast<uint64_t>(std::max<int64_t>(now_millis, 1));
  for (const auto& [key, grant] : shared_) {
    stamp = std::max(stamp, grant.stamp + 1);
  }
  return stamp;
}

Result<Grant> AccessList::Add(Grant grant, int64_t now_millis) {
  KVFS_RETURN_IF_ERROR(CheckName(grant.name));
  grant.is_removed = grant.is_leaving = false;
  grant.stamp = NextStamp(now_millis);
  grant.first_stamp = grant.role == Role::kNode ? grant.stamp : 0;
  grant.trusted_until = 0;
  if (const auto known = shared_.find(grant.key); known != shared_.end()) {
    // A machine that is let in again keeps its content. The key may also change its use.
    const bool is_same = known->second.node == grant.node;
    grant.storage = is_same ? known->second.storage : journal::Storage::kUnlisted;
    grant.storage_version = known->second.storage_version + (is_same ? 0 : 1);
    grant.first_stamp = is_same ? known->second.first_stamp : grant.first_stamp;
    // Undoing a removal must not give a machine more rights than its invitation did.
    grant.is_read_only |= is_same && grant.role == Role::kNode && known->second.is_read_only;
    grant.machine = known->second.machine;
    grant.machine_version = known->second.machine_version;
  } else if (grant.storage != journal::Storage::kUnlisted) {
    grant.storage_version = 1;
  }
  if (!IsSound(grant)) {
    return Status::InvalidArgument(
        "a key must belong to a node (with its id), a client or an admin; an admin key cannot be "
        "read-only, and only a client key can be restricted to a subtree");
  }
  for (const Grant& other : Allowed()) {
    if (other.key == grant.key) {
      return Status::AlreadyExists("this key is already allowed; to change it, remove it first");
    }
    if (grant.role == Role::kNode && other.node == grant.node) {
      return Status::AlreadyExists("node " + std::to_string(grant.node) +
                                   " already has a key; remove that key first");
    }
    // Clients are told apart by this much of their keys (transport::ClientNumber).
    if (std::memcmp(other.key.data(), grant.key.data(), sizeof(uint32_t)) == 0) {
      return Status::AlreadyExists("another key starts with the same 8 digits; generate a new key");
    }
  }
  KVFS_RETURN_IF_ERROR(Put(grant));
  return grant;
}

Status AccessList::Put(const Grant& grant) {
  if (!shared_.contains(grant.key) && shared_.size() >= kMaxGrants) {
    return Status::NoSpace("the cluster has reached its limit of " + std::to_string(kMaxGrants) +
                           " keys, which includes removed keys");
  }
  shared_[grant.key] = grant;
  return Status::Ok();
}

Result<Grant> AccessList::Remove(const AccessKey& key, int64_t now_millis, bool is_leaving) {
  std::vector<Grant> grants = Suspended();
  const bool is_trusted = std::ranges::count(grants, key, &Grant::key) == 0;
  if (is_trusted) {
    grants = Allowed();
  }
  const auto grant = std::ranges::find(grants, key, &Grant::key);
  if (grant == grants.end()) {
    return Status::NotFound("no such key is allowed");
  }
  grant->is_removed = true;
  grant->is_leaving = (is_leaving || !is_trusted) && grant->role == Role::kNode;
  // The machines that a suspended one has added stay suspended.
  grant->trusted_until = is_trusted ? 0 : grant->stamp;
  grant->stamp = NextStamp(now_millis);
  for (const auto& [other_key, other] : shared_) {
    if (grant->is_leaving && is_trusted && other.added_by == grant->node) {
      grant->trusted_until = std::max(grant->trusted_until, other.stamp);
    }
  }
  KVFS_RETURN_IF_ERROR(Put(*grant));
  return *grant;
}

Status AccessList::SetStorage(env::NodeId node, journal::Storage storage) {
  const std::vector<Grant> allowed = Allowed();
  const auto found = std::ranges::find(allowed, node, &Grant::node);
  if (found == allowed.end()) {
    return Status::NotFound("node " + std::to_string(node) + " has no key");
  }
  Grant grant = shared_.contains(found->key) ? shared_.at(found->key) : *found;
  grant.stamp = std::max<uint64_t>(grant.stamp, 1);  // a key from a file precedes all changes
  grant.storage = storage;
  ++grant.storage_version;
  return Put(grant);
}

Status AccessList::SetOwnMachine(uint64_t machine) {
  const std::vector<Grant> allowed = Allowed();
  const auto own = std::ranges::find(allowed, self_, &Grant::node);
  const bool is_alone = std::ranges::count(allowed, Role::kNode, &Grant::role) < 2;
  if (machine == 0 || is_alone || own == allowed.end() || own->machine == machine) {
    return Status::Ok();
  }
  Grant grant = shared_.contains(own->key) ? shared_.at(own->key) : *own;
  grant.stamp = std::max<uint64_t>(grant.stamp, 1);  // a key from a file precedes all changes
  grant.machine = machine;
  ++grant.machine_version;
  return Put(grant);
}

std::vector<Grant> AccessList::Allowed() const {
  std::map<AccessKey, Grant> all = own_;
  for (const auto& [key, grant] : shared_) {
    all[key] = grant;
  }
  for (const Grant& grant : Suspended()) {
    all.erase(grant.key);
  }
  std::vector<Grant> allowed;
  for (const auto& [key, grant] : all) {
    if (!grant.is_removed) {
      allowed.push_back(grant);
    }
  }
  MakeNamesUnique(&allowed);
  return allowed;
}

std::vector<Grant> AccessList::Shared() const {
  std::vector<Grant> grants;
  for (const auto& [key, grant] : shared_) {
    grants.push_back(grant);
  }
  return grants;
}

std::vector<Grant> AccessList::Suspended() const {
  std::map<env::NodeId, uint64_t> trusted_until;  // of the nodes that are locked out
  for (const auto& [node, grant] : LatestKeys(shared_)) {
    if (grant.is_leaving && node != self_) {
      trusted_until[node] = grant.trusted_until;
    }
  }
  std::vector<Grant> suspended;
  for (size_t known = 0; known != trusted_until.size();) {
    known = trusted_until.size();
    suspended.clear();
    for (const auto& [key, grant] : shared_) {
      const auto adder = trusted_until.find(grant.added_by);
      const bool is_self = grant.node != 0 && grant.node == self_;
      if (!grant.is_removed && !is_self && adder != trusted_until.end() && grant.stamp > adder->second) {
        suspended.push_back(grant);
        if (grant.node != 0) {
          trusted_until.emplace(grant.node, grant.stamp);
        }
      }
    }
  }
  return suspended;
}

std::vector<Grant> AccessList::Leaving() const {
  std::map<env::NodeId, Grant> leaving = LatestKeys(shared_);
  std::erase_if(leaving, [](const auto& entry) { return !entry.second.is_leaving; });
  for (const Grant& grant : Suspended()) {
    leaving[grant.node] = grant;
  }
  leaving.erase(0);
  for (const Grant& grant : Allowed()) {
    leaving.erase(grant.node);
  }
  std::vector<Grant> grants;
  grants.reserve(leaving.size());
  for (const auto& [node, grant] : leaving) {
    grants.push_back(grant);
  }
  return grants;
}

std::vector<Grant> AccessList::RosterKeys() const {
  std::set<env::NodeId> nodes;
  for (const auto& [key, grant] : shared_) {
    // A machine may be stolen before the next comparison, so its identity travels with the roster.
    if (grant.node != 0 &&
        (grant.is_removed || grant.storage_version > 0 || grant.machine_version > 0)) {
      nodes.insert(grant.node);
    }
  }
  std::vector<Grant> grants = Shared();
  std::erase_if(grants, [&nodes](const Grant& grant) { return !nodes.contains(grant.node); });
  return grants;
}

journal::Roster AccessList::ToRoster() const {
  journal::Roster roster;
  // A message of a read-only member may still be on its way after its removal.
  for (const auto& [node, grant] : LatestKeys(shared_)) {
    if (grant.is_read_only) {
      roster.read_only.insert(node);
    }
  }
  for (const Grant& grant : Allowed()) {
    if (grant.role == Role::kNode && grant.is_read_only) {
      roster.read_only.insert(grant.node);
    }
    if (grant.storage != journal::Storage::kUnlisted) {
      roster.listed[grant.node] = grant.storage;
      roster.joined[grant.node] = static_cast<int64_t>(grant.first_stamp);
    }
  }
  for (const Grant& grant : Leaving()) {
    if (grant.node != self_) {
      roster.removed[grant.node] = static_cast<int64_t>(grant.stamp);
    } else if (grant.storage != journal::Storage::kUnlisted) {
      roster.listed[grant.node] = grant.storage;
    }
  }
  return roster;
}

uint64_t AccessList::Digest() const {
  const Sha256Digest hash = Sha256(EncodeGrants(0, Shared()));
  uint64_t digest = 0;
  std::memcpy(&digest, hash.data(), sizeof(digest));
  return digest;
}

Bytes EncodeGrants(uint64_t digest, const std::vector<Grant>& grants) {
  pb::Access access;
  access.set_digest(digest);
  for (const Grant& grant : grants) {
    auto* const out = access.add_grants();
    out->set_key(grant.key.data(), grant.key.size());
    out->set_role(static_cast<uint32_t>(grant.role));
    out->set_node(grant.node);
    out->set_name(grant.name);
    out->set_is_removed(grant.is_removed);
    out->set_is_leaving(grant.is_leaving);
    out->set_is_read_only(grant.is_read_only);
    out->set_realm(grant.realm.number);
    out->set_realm_numbers(grant.realm.first_of_home);
    out->set_stamp(grant.stamp);
    out->set_added_by(grant.added_by);
    out->set_trusted_until(grant.trusted_until);
    out->set_first_stamp(grant.first_stamp);
    out->set_storage(static_cast<uint32_t>(grant.storage));
    out->set_storage_version(grant.storage_version);
    out->set_machine(grant.machine);
    out->set_machine_version(grant.machine_version);
  }
  return access.SerializeAsString();
}

Result<ToldGrants> DecodeGrants(ByteView bytes) {
  const Status bad = Status::InvalidArgument("malformed list of cluster keys");
  pb::Access access;
  if (!access.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())) ||
      static_cast<size_t>(access.grants_size()) > AccessList::kMaxGrants) {
    return bad;
  }
  ToldGrants told;
  told.digest = access.digest();
  for (const auto& in : access.grants()) {
    Grant grant;
    if (in.key().size() != grant.key.size() || in.role() > static_cast<uint32_t>(Role::kKv) ||
        in.stamp() == 0 || in.stamp() > kMaxStamp || in.storage_version() > kMaxStamp ||
        in.machine_version() > kMaxStamp ||
        in.storage() > static_cast<uint32_t>(journal::Storage::kFull)) {
      return bad;
    }
    std::copy(in.key().begin(), in.key().end(), grant.key.begin());
    grant.role = static_cast<Role>(in.role());
    grant.node = in.node();
    grant.name = in.name();
    grant.is_removed = in.is_removed();
    grant.is_leaving = in.is_leaving();
    grant.is_read_only = in.is_read_only();
    grant.realm = {.number = in.realm(), .first_of_home = in.realm_numbers()};
    grant.stamp = in.stamp();
    grant.added_by = in.added_by();
    grant.trusted_until = in.trusted_until();
    grant.first_stamp = in.first_stamp();
    grant.storage = static_cast<journal::Storage>(in.storage());
    grant.storage_version = in.storage_version();
    grant.machine = in.machine();
    grant.machine_version = in.machine_version();
    if (!IsSound(grant)) {
      return bad;
    }
    told.grants.push_back(std::move(grant));
  }
  return told;
}

}  // namespace kvfs::node
