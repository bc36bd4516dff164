#include "kvcore/node/access/access_list.h"

#include <algorithm>
#include <cstring>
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
                    grant.name, grant.realm.number, grant.realm.first_of_home, grant.is_leaving);
  };
  return order(a) > order(b);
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
  return grant.role >= Role::kNode && grant.role <= Role::kAdmin && grant.node >> 63 == 0 &&
         is_node == (grant.node != 0) &&
         (grant.role == Role::kClient ||
          (!grant.is_read_only && grant.realm == replication::Realm())) &&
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

AccessList::AccessList(const std::vector<Grant>& own) {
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
    if (known == shared_.end() ? shared_.size() < kMaxGrants : IsLater(grant, known->second)) {
      shared_[grant.key] = grant;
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
  if (!IsSound(grant)) {
    return Status::InvalidArgument(
        "a key must belong to a node (with its id), a client or an admin; only a client key can be "
        "read-only or restricted to a subtree");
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
  if (!shared_.contains(grant.key) && shared_.size() >= kMaxGrants) {
    return Status::NoSpace("the cluster has reached its limit of " + std::to_string(kMaxGrants) +
                           " keys, which includes removed keys");
  }
  shared_[grant.key] = grant;
  return grant;
}

Result<Grant> AccessList::Remove(const AccessKey& key, int64_t now_millis, bool is_leaving) {
  for (Grant& grant : Allowed()) {
    if (grant.key == key) {
      if (!shared_.contains(key) && shared_.size() >= kMaxGrants) {
        return Status::NoSpace("the cluster has reached its limit of " +
                               std::to_string(kMaxGrants) + " keys, which includes removed keys");
      }
      grant.is_removed = true;
      grant.is_leaving = is_leaving && grant.role == Role::kNode;
      grant.stamp = NextStamp(now_millis);
      shared_[key] = grant;
      return grant;
    }
  }
  return Status::NotFound("no such key is allowed");
}

std::vector<Grant> AccessList::Allowed() const {
  std::map<AccessKey, Grant> all = own_;
  for (const auto& [key, grant] : shared_) {
    all[key] = grant;
  }
  std::vector<Grant> allowed;
  for (const auto& [key, grant] : all) {
    if (!grant.is_removed) {
      allowed.push_back(grant);
    }
  }
  return allowed;
}

std::vector<Grant> AccessList::Shared() const {
  std::vector<Grant> grants;
  for (const auto& [key, grant] : shared_) {
    grants.push_back(grant);
  }
  return grants;
}

std::vector<Grant> AccessList::RemovedNodes() const {
  std::vector<Grant> removed = Shared();
  std::erase_if(removed, [](const Grant& grant) { return !grant.is_removed || grant.node == 0; });
  return removed;
}

std::vector<Grant> AccessList::Leaving() const {
  std::map<env::NodeId, Grant> latest;
  for (const Grant& grant : RemovedNodes()) {
    if (grant.stamp > latest[grant.node].stamp) {
      latest[grant.node] = grant;
    }
  }
  for (const Grant& grant : Allowed()) {
    latest.erase(grant.node);
  }
  std::vector<Grant> leaving;
  for (const auto& [node, grant] : latest) {
    if (grant.is_leaving) {
      leaving.push_back(grant);
    }
  }
  return leaving;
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
    if (in.key().size() != grant.key.size() || in.role() > static_cast<uint32_t>(Role::kAdmin) ||
        in.stamp() == 0 || in.stamp() > kMaxStamp) {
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
    if (!IsSound(grant)) {
      return bad;
    }
    told.grants.push_back(std::move(grant));
  }
  return told;
}

}  // namespace kvfs::node
