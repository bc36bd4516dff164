#include "kvcore/model/realm.h"

#include <algorithm>
#include <vector>

#include "kvcore/base/coding.h"
#include "kvcore/model/cluster_items.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/messages.h"
#include "kvcore/versioning/merge.h"

namespace kvfs::replication {
namespace {

constexpr const char* kOutside =
    "the client's key is restricted to a subtree, and the request is outside it";

// The partition keys that a line with this id can be of.
std::vector<Bytes> PksOfWork(ByteView id, const Realm& realm) {
  std::vector<Bytes> pks(1, Bytes(id));
  uint64_t number = 0;
  while (pks.size() < 3 && GetBigEndian64(&id, &number)) {
    pks.push_back(PkOfHome(realm.pk_tag, number));
  }
  return pks;
}

// Whether the writes leave a pk of the realm in it, also those that an intent has others do. Lines
// of work are done by others too: they must be about the pk.
bool StaysIn(const Txn& txn, const Bytes& pk, const Realm& realm, bool is_intent) {
  const auto is_own = [&](const auto& line) {
    const std::vector<Bytes> pks = PksOfWork(line.first.id, realm);
    return std::find(pks.begin(), pks.end(), pk) != pks.end();
  };
  const auto stays = [&](const Write& write) {
    if (write.ck == kRealmCk) {
      return write.kind == Write::Kind::kPut && write.value == EncodeRealm(realm.number);
    }
    pb::Intent intent;
    return write.ck.empty() || write.ck[0] != kIntentTag || write.kind == Write::Kind::kErase ||
           (!is_intent && intent.ParseFromString(write.value) &&
            StaysIn(TxnOf(intent.txn()), pk, realm, true));
  };
  return std::all_of(txn.work_puts.begin(), txn.work_puts.end(), is_own) &&
         std::all_of(txn.writes.begin(), txn.writes.end(), stays);
}

bool HasNumberOf(ByteView pk, const Realm& realm) {
  const auto home = HomeOfPk(realm.pk_tag, pk);
  return home.has_value() && realm.HasNumber(*home);
}

Result<bool> IsMarked(ItemSource* items, ByteView pk, const Realm& realm) {
  KVFS_ASSIGN_OR_RETURN(auto stored, items->Read(PkPrefix(pk) + kRealmCk));
  if (!stored.has_value()) {
    KVFS_ASSIGN_OR_RETURN(stored, items->Read(TreePrefix(pk) + kRealmCk));
  }
  if (!stored.has_value()) {
    return false;
  }
  return IsMarkOf(*stored, realm);
}

}  // namespace

Bytes EncodeRealm(uint64_t number) {
  Bytes value;
  PutBigEndian64(&value, number);
  return value;
}

Bytes PkOfHome(char tag, uint64_t home) {
  Bytes pk(1, tag);
  PutBigEndian64(&pk, home);
  return pk;
}

std::optional<uint64_t> HomeOfPk(char tag, ByteView pk) {
  uint64_t home = 0;
  if (pk.size() != 1 + sizeof(home) || pk[0] != tag) {
    return std::nullopt;
  }
  pk.remove_prefix(1);
  GetBigEndian64(&pk, &home);
  return home;
}

Result<bool> IsMarkOf(ByteView stored, const Realm& realm) {
  KVFS_ASSIGN_OR_RETURN(const versioning::VersionedValue value, versioning::Decode(stored));
  const Bytes mark = EncodeRealm(realm.number);
  return !value.siblings.empty() &&
         std::all_of(value.siblings.begin(), value.siblings.end(),
                     [&](const versioning::Sibling& sibling) { return sibling.value == mark; });
}

Result<bool> IsOfRealm(ItemSource* items, ByteView pk, const Realm& realm) {
  if (HasNumberOf(pk, realm)) {
    return true;
  }
  return IsMarked(items, pk, realm);
}

Status CheckRead(ItemSource* items, const pb::ReadRequest& request, const Realm& realm) {
  const auto& cks = request.cks();
  const bool asks_for_outcomes =
      request.ranges().empty() && !cks.empty() &&
      std::all_of(cks.begin(), cks.end(), [](const Bytes& ck) { return IsOutcomeCk(ck); });
  if (request.pk() == kClusterPk || asks_for_outcomes) {
    return Status::Ok();
  }
  KVFS_ASSIGN_OR_RETURN(const bool may_read, IsOfRealm(items, request.pk(), realm));
  return may_read ? Status::Ok() : Status::InvalidArgument(kOutside);
}

Status CheckChange(ItemSource* items, const Txn& txn, const Realm& realm) {
  KVFS_ASSIGN_OR_RETURN(const bool is_marked, IsMarked(items, txn.pk, realm));
  if (!StaysIn(txn, txn.pk, realm, false) || (!is_marked && !HasNumberOf(txn.pk, realm))) {
    return Status::ReadOnly(kOutside);
  }
  const auto& writes = txn.writes;
  const bool puts = std::any_of(writes.begin(), writes.end(),
                                [](const Write& write) { return write.kind == Write::Kind::kPut; });
  const bool marks = std::any_of(writes.begin(), writes.end(),
                                 [](const Write& write) { return write.ck == kRealmCk; });
  return is_marked || marks || !puts
             ? Status::Ok()
             : Status::Unavailable("this replica does not have the directory yet");
}

Result<bool> IsLineOf(ItemSource* items, const WorkKey& line, const Realm& realm) {
  for (const Bytes& pk : PksOfWork(line.id, realm)) {
    if (!CheckUserPk(pk).ok()) {
      continue;
    }
    KVFS_ASSIGN_OR_RETURN(const bool is_there,
                          items->Contains(PkPrefix(pk) + kPkWorkCk + WorkCk(line)));
    if (is_there) {
      return IsOfRealm(items, pk, realm);
    }
  }
  return false;
}

}  // namespace kvfs::replication
