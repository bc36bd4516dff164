// Intent: what a commit over several partition keys leaves in each of them but the deciding one
// until it is over: what is to be written there, and where it is decided whether that is to
// happen (doc/design/replication.md). An item of the pk; while it is there nobody else changes the
// pk. Values and pure functions.
#pragma once

#include <set>

#include "kvcore/base/status.h"
#include "kvcore/env/message_bus.h"
#include "kvcore/model/cluster_items.h"
#include "kvcore/model/types.h"
#include "kvcore/proto/replication.pb.h"

namespace kvfs::client {

using replication::kIntentTag;

struct Intent {
  Bytes deciding_pk;
  replication::OpId op;  // whose outcome on deciding_pk says it
  replication::Txn txn;  // without its pk; the asserts say what the writes have seen
  // The replicas that were asked to decide the commit without a majority.
  std::set<env::NodeId> deciding_nodes{};
  // Keys that the commit writes through its other intents. Only a hint for replicas that have
  // missed those: it may be incomplete.
  std::set<Bytes> other_pks{};
};

Bytes IntentCk(const replication::OpId& op);
Bytes EncodeIntent(const Intent& intent);
// kCorruption.
Result<Intent> DecodeIntent(ByteView value);

// That nobody else is changing the pk; first among the asserts of every transaction.
replication::Assert AssertNoIntent();

// In a pk that nobody knows before the commit has happened: what `txn` writes is written at once.
replication::Txn WriteNew(const replication::Txn& txn);
// It has not happened: takes that away, which had been written in `version`.
replication::Txn EraseNew(const replication::Txn& txn, const replication::VersionId& version);

// In all others: leaves the intent in the pk of `txn`, whose asserts are checked.
replication::Txn Prepare(const replication::Txn& txn, const Bytes& deciding_pk,
                         const replication::OpId& op,
                         const std::set<env::NodeId>& deciding_nodes = {},
                         std::set<Bytes> written_pks = {});
// Writes the intent of Prepare() again; a conflict if it is gone.
replication::Txn Renew(const replication::Txn& txn, const Bytes& deciding_pk,
                       const replication::OpId& op, const std::set<env::NodeId>& deciding_nodes);
// Does what an intent says, and takes it away with the last write, by which the store knows such
// a transaction; a conflict if that was done before.
replication::Txn Carry(const Bytes& pk, const Intent& intent);
// Takes it away.
replication::Txn Withdraw(const Bytes& pk, const replication::OpId& op);
// Can never happen: whoever submits it under the name of an operation learns the outcome of that,
// or makes it a conflict.
replication::Txn Abort(const Bytes& deciding_pk);

}  // namespace kvfs::client
