#include "kvcore/client/commit/intent.h"

#include <utility>

#include "kvcore/base/coding.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/messages.h"
#include "kvcore/model/realm.h"

namespace kvfs::client {

using replication::Assert;
using replication::OpId;
using replication::Txn;
using replication::VersionId;
using replication::Write;

Bytes IntentCk(const OpId& op) {
  Bytes ck(1, kIntentTag);
  PutBigEndian64(&ck, op.session);
  PutBigEndian64(&ck, op.sequence);
  return ck;
}

Bytes EncodeIntent(const Intent& intent) {
  replication::pb::Intent proto;
  proto.set_deciding_pk(intent.deciding_pk);
  proto.mutable_deciding_nodes()->Add(intent.deciding_nodes.begin(), intent.deciding_nodes.end());
  proto.mutable_other_pks()->Add(intent.other_pks.begin(), intent.other_pks.end());
  *proto.mutable_txn() = replication::ToProto(intent.txn, intent.op, 1, false);
  return proto.SerializeAsString();
}

Result<Intent> DecodeIntent(ByteView value) {
  replication::pb::Intent proto;
  if (!proto.ParseFromArray(value.data(), static_cast<int>(value.size())) ||
      !replication::CheckUserPk(proto.deciding_pk()).ok() || proto.txn().op().session() == 0) {
    return Status::Corruption("malformed intent record of a multi-key commit");
  }
  Intent intent;
  intent.deciding_pk = proto.deciding_pk();
  intent.deciding_nodes.insert(proto.deciding_nodes().begin(), proto.deciding_nodes().end());
  for (const Bytes& pk : proto.other_pks()) {
    if (replication::CheckUserPk(pk).ok()) {  // a bad hint must not block the commit
      intent.other_pks.insert(pk);
    }
  }
  intent.op = {proto.txn().op().session(), proto.txn().op().sequence()};
  intent.txn = replication::TxnOf(proto.txn());
  return intent;
}

Assert AssertNoIntent() {
  Assert assertion;
  assertion.kind = Assert::Kind::kPrefixEmpty;
  assertion.ck = Bytes(1, kIntentTag);
  return assertion;
}

Txn WriteNew(const Txn& txn) {
  Txn write = txn;
  write.asserts.insert(write.asserts.begin(), AssertNoIntent());
  return write;
}

Txn EraseNew(const Txn& txn, const VersionId& version) {
  Txn erase;
  erase.pk = txn.pk;
  erase.may_use_reserve = true;
  for (const Write& write : txn.writes) {
    erase.asserts.push_back({Assert::Kind::kVersion, write.ck, version});
    erase.writes.push_back({Write::Kind::kErase, write.ck, {}});
  }
  for (const auto& [line, value] : txn.work_puts) {
    erase.work_erases.push_back(line);
  }
  return erase;
}

Txn Prepare(const Txn& txn, const Bytes& deciding_pk, const OpId& op,
            const std::set<env::NodeId>& deciding_nodes, std::set<Bytes> written_pks) {
  Intent intent;
  intent.deciding_pk = deciding_pk;
  intent.op = op;
  intent.deciding_nodes = deciding_nodes;
  intent.other_pks = std::move(written_pks);
  intent.other_pks.erase(txn.pk);
  intent.txn.asserts = txn.asserts;
  intent.txn.writes = txn.writes;
  intent.txn.work_puts = txn.work_puts;
  intent.txn.work_erases = txn.work_erases;
  intent.txn.set_strong = txn.set_strong;
  Txn prepare;
  prepare.pk = txn.pk;
  prepare.may_use_reserve = txn.may_use_reserve;
  prepare.needs_majority = txn.needs_majority;
  prepare.asserts.push_back(AssertNoIntent());
  prepare.asserts.insert(prepare.asserts.end(), txn.asserts.begin(), txn.asserts.end());
  prepare.writes.push_back({Write::Kind::kPut, IntentCk(op), EncodeIntent(intent)});
  for (const Write& write : txn.writes) {
    if (write.ck == replication::kRealmCk) {  // whoever may finish it must be let in before
      prepare.writes.push_back(write);
    }
  }
  return prepare;
}

namespace {

Assert AssertThere(const OpId& op) {
  Assert assertion;
  assertion.kind = Assert::Kind::kPresent;
  assertion.ck = IntentCk(op);
  return assertion;
}

}  // namespace

Txn Renew(const Txn& txn, const Bytes& deciding_pk, const OpId& op,
          const std::set<env::NodeId>& deciding_nodes) {
  Txn renew = Prepare(txn, deciding_pk, op, deciding_nodes);
  renew.asserts.assign(1, AssertThere(op));
  renew.writes.resize(1);
  return renew;
}

Txn Carry(const Bytes& pk, const Intent& intent) {
  Txn txn = intent.txn;
  txn.pk = pk;
  txn.asserts.assign(1, AssertThere(intent.op));
  txn.may_use_reserve = true;
  txn.writes.push_back({Write::Kind::kErase, IntentCk(intent.op), {}});
  return txn;
}

Txn Withdraw(const Bytes& pk, const OpId& op) {
  Txn txn;
  txn.pk = pk;
  txn.may_use_reserve = true;
  txn.asserts.push_back(AssertThere(op));
  txn.writes.push_back({Write::Kind::kErase, IntentCk(op), {}});
  return txn;
}

Txn Abort(const Bytes& deciding_pk) {
  Txn txn;
  txn.pk = deciding_pk;
  txn.may_use_reserve = true;
  Assert& never = txn.asserts.emplace_back();
  never.kind = Assert::Kind::kPresent;
  never.ck = Bytes(1, kIntentTag) + "never";
  return txn;
}

}  // namespace kvfs::client
