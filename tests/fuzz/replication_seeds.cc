#include "tests/fuzz/replication_seeds.h"

#include "kvcore/base/coding.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/messages.h"
#include "kvcore/model/outcome.h"
#include "kvcore/model/peers.h"
#include "kvcore/proto/antientropy.pb.h"

namespace kvfs::fuzz {
namespace {

namespace pb = replication::pb;
using replication::Method;

constexpr uint64_t kPeerActor = 11;

// Messages as fuzz_replication reads them.
template <typename Message>
Bytes Replication(Method method, const Message& message) {
  Bytes out(1, static_cast<char>(method));
  PutLengthPrefixed(&out, message.SerializeAsString());
  return out;
}

Bytes ReplicationSubmits() {
  replication::Txn txn;
  txn.pk = "pk";
  txn.asserts = {{replication::Assert::Kind::kAbsent, "a", {}}};
  txn.writes = {{replication::Write::Kind::kPut, "a", "value"},
                {replication::Write::Kind::kErase, "b", ""}};
  const Bytes first = Replication(Method::kSubmit, ToProto(txn, {3, 4}, 1, true));
  const Bytes again = Replication(Method::kSubmit, ToProto(txn, {3, 5}, 2, false));
  pb::ReadRequest read;
  read.set_pk("pk");
  read.add_cks("a");
  read.set_settled(true);
  return first + again + Replication(Method::kRead, read);
}

Bytes ReplicationHome() {
  const replication::Epoch epoch{5, 2};
  pb::PromiseRequest promise;
  *promise.mutable_epoch() = ToProto(epoch);
  pb::ApplyRequest apply;
  apply.set_pk("pk");
  *apply.mutable_epoch() = ToProto(epoch);
  *apply.mutable_next() = ToProto(replication::PkState{epoch, 1});
  pb::Entry* const entry = apply.add_entries();
  entry->set_ck("a");
  pb::StateRequest state;
  state.set_pk("pk");
  *state.mutable_epoch() = ToProto(epoch);
  pb::ListRequest list;
  *list.mutable_epoch() = ToProto(epoch);
  return Replication(Method::kPromise, promise) + Replication(Method::kApply, apply) +
         Replication(Method::kState, state) + Replication(Method::kList, list);
}

Bytes ReplicationInstall() {
  const replication::Epoch epoch{6, 2};
  pb::InstallRequest install;
  install.set_pk("pk");
  *install.mutable_epoch() = ToProto(epoch);
  *install.mutable_state() = ToProto(replication::PkState{epoch, 1});
  pb::PageReply page;
  page.set_valid(true);
  pb::Entry* const entry = page.add_entries();
  entry->set_ck("a");
  entry->set_value("value");
  pb::PageRequest ask;
  ask.set_pk("pk");
  *ask.mutable_state() = install.state();
  ask.add_spans()->set_last("b");
  return Replication(Method::kInstall, install) + Replication(Method::kPage, page) +
         Replication(Method::kPage, ask);
}

// Returns a transaction that writes one item, erases another and adds a background job.
pb::SubmitRequest Transaction(uint64_t sequence, const Bytes& value) {
  replication::Txn txn;
  txn.pk = "pk";
  txn.writes = {{replication::Write::Kind::kPut, "a", value},
                {replication::Write::Kind::kErase, "b", ""}};
  txn.work_puts = {{{.due_millis = 1, .kind = 1, .id = "job"}, value}};
  return ToProto(txn, {3, sequence}, 1, false);
}

Bytes ReadItems(bool without_quorum) {
  pb::ReadRequest read;
  read.set_pk("pk");
  read.add_cks("a");
  read.add_cks(replication::OutcomeCk({3, 1}));
  read.add_ranges()->set_limit(10);
  read.set_degraded(without_quorum);
  return Replication(Method::kRead, read);
}

// Returns the peer's branch after `count` transactions. A cursor announces a further slice.
pb::BranchPageReply BranchSlice(uint64_t count, const Bytes& cursor) {
  pb::BranchPageReply page;
  page.set_valid(true);
  page.set_is_slice(true);
  page.set_cursor(cursor);
  replication::ToProto({{kPeerActor, count}}, page.mutable_held());
  pb::Entry* const item = page.add_entries();
  item->set_ck("a");
  versioning::EncodeLone({kPeerActor, count}, count, "theirs", item->mutable_value());
  pb::Entry* const outcome = page.add_entries();
  outcome->set_ck(replication::BranchOutcomeCk({4, count}, kPeerActor));
  outcome->set_value(replication::EncodeOutcome({.version = {kPeerActor, count}}));
  return page;
}

// A client without a quorum brings along its last write, which this replica has missed.
Bytes ReplayedWrite() {
  pb::SubmitRequest request = Transaction(3, "third");
  request.set_degraded(true);
  pb::DecidedWrite* const missed = request.add_replay();
  *missed->mutable_txn() = Transaction(2, "second");
  missed->mutable_outcome()->set_version_high(8);
  missed->mutable_outcome()->set_version_low(1);
  *missed->mutable_state() = ToProto(replication::PkState{{5, 2}, 2});
  missed->set_time(1);
  return Replication(Method::kSubmit, Transaction(1, "first")) +
         Replication(Method::kSubmit, request) + ReadItems(true);
}

// The replica receives a branch, first pushed and then pulled, writes to it, and serves it.
Bytes CopiedBranch() {
  pb::BranchPushRequest push;
  push.set_pk("pk");
  push.set_actor(kPeerActor);
  push.set_count(1);
  *push.mutable_entries() = BranchSlice(1, "").entries();
  pb::BranchInstallRequest pull;
  pull.set_pk("pk");
  pb::SubmitRequest write = Transaction(1, "ours");
  write.set_degraded(true);
  pb::BranchPageRequest serve;
  serve.set_pk("pk");
  serve.set_accepts_slice(true);
  replication::ToProto({{kPeerActor, 1}}, serve.mutable_have());
  return Replication(Method::kBranchPush, push) + Replication(Method::kBranchInstall, pull) +
         Replication(Method::kBranchPage, BranchSlice(2, "")) +
         Replication(Method::kSubmit, write) + Replication(Method::kBranchPage, serve);
}

// The primary merges a branch that conflicts with its trunk, and a client resolves the conflict.
Bytes MergedBranch() {
  pb::MergeRequest merge;
  merge.set_pk("pk");
  return Replication(Method::kSubmit, Transaction(1, "ours")) + Replication(Method::kMerge, merge) +
         Replication(Method::kBranchPage, BranchSlice(1, "next")) +
         Replication(Method::kBranchPage, BranchSlice(2, "")) + ReadItems(false) +
         Replication(Method::kSubmit, Transaction(2, "resolved"));
}

// A peer compares digests, lists the keys that differ, and asks for a repair.
Bytes AntiEntropy() {
  const uint16_t place = replication::PlaceOf("pk");
  antientropy::pb::SumsRequest digests;
  antientropy::pb::PlaceRange* const range = digests.add_ranges();
  range->set_first(place);
  range->set_count(4);
  range->set_group(2);
  antientropy::pb::PlacesRequest keys;
  keys.add_places(place);
  pb::RepairRequest repair;
  repair.set_pk("pk");
  repair.set_as_primary(true);
  return Replication(Method::kSubmit, Transaction(1, "value")) +
         Replication(Method::kSums, digests) + Replication(Method::kPlaces, keys) +
         Replication(Method::kRepair, repair);
}

}  // namespace

std::map<std::string, Bytes> ReplicationSeeds() {
  return {
      {"submits", ReplicationSubmits()}, {"home", ReplicationHome()},
      {"install", ReplicationInstall()}, {"replay", ReplayedWrite()},
      {"branch", CopiedBranch()},        {"merge", MergedBranch()},
      {"anti_entropy", AntiEntropy()},
  };
}

}  // namespace kvfs::fuzz
