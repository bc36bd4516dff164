#include "kvcore/model/messages.h"

#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/io/zero_copy_stream_impl_lite.h>

#include <limits>
#include <utility>

#include "kvcore/model/branch_note.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/latest_note.h"
#include "kvcore/model/outcome.h"
#include "kvcore/model/peers.h"
#include "kvcore/model/transaction.h"

namespace kvfs::replication {
namespace {

constexpr size_t kMaxBodyBytes = 64u << 20;
constexpr int kMaxReadKeys = 10'000;
constexpr int kMaxRanges = 16;
constexpr int kMostRelayed = 32;
constexpr uint32_t kMakeStrong = 1;
constexpr uint32_t kMakeAvailable = 2;

template <typename Reply>
void WriteError(const Status& status, Reply* reply) {
  reply->set_code(static_cast<uint32_t>(status.code()));
  reply->set_message(status.message());
  reply->set_reason(static_cast<uint32_t>(status.reason()));
  reply->set_no_majority(status.reason() == Reason::kNoMajority);
}

template <typename Reply>
Status ReadError(const Reply& reply) {
  return {static_cast<Code>(reply.code()), reply.message(), ReasonFromWire(reply.reason())};
}

Status Bad(const char* what) {
  return Status::InvalidArgument(std::string("invalid message from a peer: ") + what);
}

Status CheckEpoch(const pb::Epoch& epoch) {
  return epoch.number() == 0 || epoch.node() == 0 ? Bad("missing term") : Status::Ok();
}

// Of a pk's range: what its users write, its state and outcomes.
Status CheckCk(ByteView ck) {
  const Bytes key = PkPrefix(0, "x") + Bytes(ck);
  return ck.empty() ? Bad("missing clustering key") : ParseKey(key, false).status();
}

Status CheckEntries(const google::protobuf::RepeatedPtrField<pb::Entry>& entries) {
  for (const pb::Entry& entry : entries) {
    if (!CheckCk(entry.ck()).ok()) {
      return Bad("invalid clustering key");
    }
  }
  return Status::Ok();
}

Status Check(const pb::PromiseRequest& request) {
  return request.partition() > 0xffff ? Bad("no such partition") : CheckEpoch(request.epoch());
}
Status Check(const pb::HomeReply& /*reply*/) { return Status::Ok(); }
Status Check(const pb::StateRequest& request) {
  KVFS_RETURN_IF_ERROR(CheckUserPk(request.pk()));
  return CheckEpoch(request.epoch());
}
Status Check(const pb::ApplyRequest& request) {
  KVFS_RETURN_IF_ERROR(CheckUserPk(request.pk()));
  KVFS_RETURN_IF_ERROR(CheckEpoch(request.epoch()));
  if (FromProto(request.next()) <= FromProto(request.previous())) {
    return Bad("a transaction does not advance the state");
  }
  return CheckEntries(request.entries());
}
Status Check(const pb::InstallRequest& request) {
  KVFS_RETURN_IF_ERROR(CheckUserPk(request.pk()));
  return CheckEpoch(request.epoch());
}
Status Check(const pb::PageRequest& request) { return CheckUserPk(request.pk()); }
Status Check(const pb::PageReply& reply) {
  ByteView last(&kStateCk, 1);
  for (const pb::Entry& entry : reply.entries()) {
    if (std::exchange(last, entry.ck()) >= entry.ck()) {
      return Bad("page out of order");
    }
    if (entry.ck() == LatestCk() && !entry.erase() && !DecodeLatest(entry.value()).ok()) {
      return Bad("invalid record of the latest transaction");
    }
  }
  return CheckEntries(reply.entries());
}
Status Check(const pb::ListRequest& request) {
  for (const Bytes& pk : {request.after(), request.only()}) {
    if (!pk.empty()) {
      KVFS_RETURN_IF_ERROR(CheckUserPk(pk));
    }
  }
  if (request.partition() > 0xffff) {
    return Bad("no such partition");
  }
  return request.promised_only() || !request.has_epoch() ? Status::Ok()
                                                         : CheckEpoch(request.epoch());
}
Status Check(const pb::ListReply& reply) {
  for (const pb::PkOf& one : reply.pks()) {
    KVFS_RETURN_IF_ERROR(CheckUserPk(one.pk()));
  }
  return Status::Ok();
}
Status Check(const pb::RepairRequest& request) { return CheckUserPk(request.pk()); }
Status CheckHeld(const google::protobuf::RepeatedPtrField<pb::BranchCount>& held) {
  uint64_t last = 0;
  for (int i = 0; i < held.size(); ++i) {
    if (held[i].count() == 0 || (i > 0 && held[i].actor() <= last)) {
      return Bad("invalid branch record");
    }
    last = held[i].actor();
  }
  return Status::Ok();
}
// `may_have_note`: of what the sender holds.
Status CheckBranchEntries(const google::protobuf::RepeatedPtrField<pb::Entry>& entries,
                          bool may_have_note) {
  for (const pb::Entry& entry : entries) {
    if (may_have_note && entry.ck() == ByteView(&kStateCk, 1) && DecodeCounts(entry.value()).ok()) {
      continue;
    }
    if (entry.erase() || !CheckBranchCk(entry.ck()).ok()) {
      return Bad("invalid branch entry");
    }
    if (!(IsBranchOutcomeCk(entry.ck()) ? DecodeOutcome(entry.value()).status()
                                        : versioning::Decode(entry.value()).status())
             .ok()) {
      return Bad("invalid branch value");
    }
  }
  return Status::Ok();
}
Status Check(const pb::BranchPushRequest& request) {
  KVFS_RETURN_IF_ERROR(CheckUserPk(request.pk()));
  return request.count() == 0 ? Bad("branch transaction without a number")
                              : CheckBranchEntries(request.entries(), true);
}
Status Check(const pb::BranchInstallRequest& request) { return CheckUserPk(request.pk()); }
Status Check(const pb::BranchReply& /*reply*/) { return Status::Ok(); }
Status Check(const pb::BranchPageRequest& request) {
  KVFS_RETURN_IF_ERROR(CheckUserPk(request.pk()));
  KVFS_RETURN_IF_ERROR(CheckHeld(request.have()));
  return CheckHeld(request.held());
}
Status Check(const pb::BranchPageReply& reply) {
  KVFS_RETURN_IF_ERROR(CheckHeld(reply.held()));
  return CheckBranchEntries(reply.entries(), false);
}
Status Check(const pb::MergeRequest& request) { return CheckUserPk(request.pk()); }
Status Check(const pb::MergeReply& reply) {
  return reply.code() > static_cast<uint32_t>(Code::kOutcomeUnknown) ? Bad("unknown status code")
                                                                     : Status::Ok();
}
Status Check(const pb::MergeNowRequest& request) { return CheckUserPk(request.pk()); }
Status Check(const pb::SubmitRequest& request) {
  if (request.op().session() == 0 || request.attempt() == 0) {
    return Bad("operation without an id");
  }
  for (const pb::Assert& assertion : request.asserts()) {
    if (assertion.kind() > static_cast<uint32_t>(Assert::Kind::kPrefixEmpty)) {
      return Bad("unknown kind of precondition");
    }
  }
  for (const pb::Entry& entry : request.work()) {
    if (!DecodeWorkCk(entry.ck()).ok()) {
      return Bad("invalid work index entry");
    }
  }
  if (request.set_strong() > kMakeAvailable) {
    return Bad("invalid consistency mode");
  }
  pb::SubmitRequest follow_up;
  if (!follow_up.ParseFromString(request.follow_up()) || follow_up.follow_up_node() != 0) {
    return Bad("invalid follow-up");
  }
  for (const pb::DecidedWrite& write : request.replay()) {
    if (write.txn().pk() != request.pk() || !write.txn().replay().empty() ||
        write.outcome().version_high() == 0 ||
        static_cast<int64_t>(write.outcome().version_low()) <= 0) {
      return Bad("invalid replay");
    }
    KVFS_RETURN_IF_ERROR(Check(write.txn()));
  }
  return CheckTxn(TxnOf(request));
}
Status Check(const pb::RelayRequest& request) {
  return !IsRelayed(static_cast<Method>(request.method())) || request.others_size() > kMostRelayed
             ? Bad("this request cannot be relayed")
             : Status::Ok();
}
Status Check(const pb::RelayReply& /*reply*/) { return Status::Ok(); }
Status Check(const pb::SubmitReply& reply) {
  return reply.code() > static_cast<uint32_t>(Code::kOutcomeUnknown) ? Bad("unknown status code")
                                                                     : Status::Ok();
}
Status Check(const pb::ReadRequest& request) {
  KVFS_RETURN_IF_ERROR(CheckUserPk(request.pk()));
  if (request.cks_size() > kMaxReadKeys) {
    return Bad("too many keys to read");
  }
  for (const Bytes& ck : request.cks()) {
    KVFS_RETURN_IF_ERROR(IsOutcomeCk(ck) ? Status::Ok() : CheckUserCk(ck));
  }
  if (request.ranges_size() > kMaxRanges) {
    return Bad("too many ranges to read");
  }
  for (const pb::Range& range : request.ranges()) {
    if (range.limit() == 0) {
      return Bad("a range without a limit");
    }
  }
  return Status::Ok();
}
Status Check(const pb::ReadReply& reply) {
  if (reply.code() > static_cast<uint32_t>(Code::kOutcomeUnknown) ||
      (!reply.ok() && reply.code() == 0)) {
    return Bad("unknown status code");
  }
  for (const pb::Page& page : reply.pages()) {
    KVFS_RETURN_IF_ERROR(CheckEntries(page.entries()));
  }
  return CheckEntries(reply.entries());
}

}  // namespace

pb::Epoch ToProto(const Epoch& epoch) {
  pb::Epoch proto;
  proto.set_number(epoch.number);
  proto.set_node(epoch.node);
  return proto;
}

Epoch FromProto(const pb::Epoch& epoch) { return {epoch.number(), epoch.node()}; }

pb::PkState ToProto(const PkState& state) {
  pb::PkState proto;
  *proto.mutable_epoch() = ToProto(state.epoch);
  proto.set_seq(state.seq);
  return proto;
}

PkState FromProto(const pb::PkState& state) { return {FromProto(state.epoch()), state.seq()}; }

template <typename Message>
Result<Message> Parse(ByteView body) {
  Message message;
  if (body.size() > kMaxBodyBytes ||
      !message.ParseFromArray(body.data(), static_cast<int>(body.size()))) {
    return Bad("cannot be parsed");
  }
  KVFS_RETURN_IF_ERROR(Check(message));
  return message;
}

template Result<pb::PromiseRequest> Parse(ByteView);
template Result<pb::HomeReply> Parse(ByteView);
template Result<pb::StateRequest> Parse(ByteView);
template Result<pb::ApplyRequest> Parse(ByteView);
template Result<pb::InstallRequest> Parse(ByteView);
template Result<pb::PageRequest> Parse(ByteView);
template Result<pb::PageReply> Parse(ByteView);
template Result<pb::ListRequest> Parse(ByteView);
template Result<pb::ListReply> Parse(ByteView);
template Result<pb::RepairRequest> Parse(ByteView);
template Result<pb::RelayRequest> Parse(ByteView);
template Result<pb::RelayReply> Parse(ByteView);
template Result<pb::SubmitRequest> Parse(ByteView);
template Result<pb::SubmitReply> Parse(ByteView);
template Result<pb::ReadRequest> Parse(ByteView);
template Result<pb::ReadReply> Parse(ByteView);
template Result<pb::BranchPushRequest> Parse(ByteView);
template Result<pb::BranchInstallRequest> Parse(ByteView);
template Result<pb::BranchReply> Parse(ByteView);
template Result<pb::BranchPageRequest> Parse(ByteView);
template Result<pb::BranchPageReply> Parse(ByteView);
template Result<pb::MergeRequest> Parse(ByteView);
template Result<pb::MergeReply> Parse(ByteView);
template Result<pb::MergeNowRequest> Parse(ByteView);

void ToEntries(const std::vector<StoreWrite>& writes, size_t prefix_bytes,
               google::protobuf::RepeatedPtrField<pb::Entry>* entries) {
  for (const StoreWrite& write : writes) {
    pb::Entry* const entry = entries->Add();
    entry->set_ck(write.key.substr(prefix_bytes));
    if (write.kind == StoreWrite::Kind::kDelete) {
      entry->set_erase(true);
    } else {
      entry->set_value(write.value);
    }
  }
}

std::vector<StoreWrite> ToWrites(const google::protobuf::RepeatedPtrField<pb::Entry>& entries,
                                 ByteView prefix) {
  std::vector<StoreWrite> writes;
  writes.reserve(static_cast<size_t>(entries.size()));
  for (const pb::Entry& entry : entries) {
    StoreWrite& write = writes.emplace_back();
    write.kind = entry.erase() ? StoreWrite::Kind::kDelete : StoreWrite::Kind::kPut;
    write.key = Bytes(prefix) + entry.ck();
    write.value = entry.value();
  }
  return writes;
}

pb::SubmitRequest ToProto(const Txn& txn, const OpId& op, uint32_t attempt, bool sync) {
  pb::SubmitRequest request;
  request.mutable_op()->set_session(op.session);
  request.mutable_op()->set_sequence(op.sequence);
  request.set_attempt(attempt);
  request.set_pk(txn.pk);
  for (const Assert& assertion : txn.asserts) {
    pb::Assert* const proto = request.add_asserts();
    proto->set_kind(static_cast<uint32_t>(assertion.kind));
    proto->set_ck(assertion.ck);
    proto->set_version_high(assertion.version.high);
    proto->set_version_low(assertion.version.low);
  }
  for (const Write& write : txn.writes) {
    pb::Entry* const entry = request.add_entries();
    entry->set_ck(write.ck);
    entry->set_value(write.value);
    entry->set_erase(write.kind == Write::Kind::kErase);
    for (const versioning::Dot& dot : write.kept) {
      pb::Dot* const kept = entry->add_kept();
      kept->set_epoch(dot.epoch);
      kept->set_counter(dot.counter);
    }
  }
  for (const auto& [work, value] : txn.work_puts) {
    pb::Entry* const entry = request.add_work();
    entry->set_ck(WorkCk(work));
    entry->set_value(value);
  }
  for (const WorkKey& work : txn.work_erases) {
    pb::Entry* const entry = request.add_work();
    entry->set_ck(WorkCk(work));
    entry->set_erase(true);
  }
  request.set_sync(sync);
  request.set_may_use_reserve(txn.may_use_reserve);
  if (txn.set_strong.has_value()) {
    request.set_set_strong(*txn.set_strong ? kMakeStrong : kMakeAvailable);
  }
  return request;
}

void ToProto(const BranchCounts& counts, google::protobuf::RepeatedPtrField<pb::BranchCount>* out) {
  for (const auto& [actor, count] : counts) {
    pb::BranchCount* const one = out->Add();
    one->set_actor(actor);
    one->set_count(count);
  }
}

BranchCounts FromProto(const google::protobuf::RepeatedPtrField<pb::BranchCount>& counts) {
  BranchCounts held;
  for (const pb::BranchCount& one : counts) {
    held[one.actor()] = one.count();
  }
  return held;
}

Txn TxnOf(const pb::SubmitRequest& request) {
  Txn txn;
  txn.pk = request.pk();
  for (const pb::Assert& proto : request.asserts()) {
    txn.asserts.push_back({static_cast<Assert::Kind>(proto.kind()),
                           proto.ck(),
                           {proto.version_high(), proto.version_low()}});
  }
  for (const pb::Entry& entry : request.entries()) {
    txn.writes.push_back(
        {entry.erase() ? Write::Kind::kErase : Write::Kind::kPut, entry.ck(), entry.value()});
    for (const pb::Dot& kept : entry.kept()) {
      txn.writes.back().kept.push_back({kept.epoch(), kept.counter()});
    }
  }
  for (const pb::Entry& entry : request.work()) {
    auto work = DecodeWorkCk(entry.ck());
    if (!work.ok()) {
      continue;  // Parse has refused it
    }
    if (entry.erase()) {
      txn.work_erases.push_back(std::move(*work));
    } else {
      txn.work_puts.emplace_back(std::move(*work), entry.value());
    }
  }
  if (request.set_strong() != 0) {
    txn.set_strong = request.set_strong() == kMakeStrong;
  }
  txn.may_use_reserve = request.may_use_reserve();
  return txn;
}

Status StrongRefusal() {
  return {Code::kUnavailable,
          "the directory is strong and cannot be used without a quorum; bring the other nodes back",
          Reason::kStrongRefusal};
}
bool IsStrongRefusal(const Status& status) { return status.reason() == Reason::kStrongRefusal; }

void SetError(const Status& status, pb::SubmitReply* reply) {
  WriteError(status, reply);
  reply->set_unknown(status.code() == Code::kOutcomeUnknown);
}
void SetError(const Status& status, pb::ReadReply* reply) { WriteError(status, reply); }
Status ErrorOf(const pb::SubmitReply& reply) { return ReadError(reply); }
Status ErrorOf(const pb::ReadReply& reply) { return ReadError(reply); }

Bytes SerializeInOrder(const google::protobuf::MessageLite& message) {
  Bytes bytes;
  {
    google::protobuf::io::StringOutputStream stream(&bytes);
    google::protobuf::io::CodedOutputStream coded(&stream);
    coded.SetSerializationDeterministic(true);
    [[maybe_unused]] const bool fits = message.SerializeToCodedStream(&coded);
    assert(fits);
  }
  return bytes;
}

}  // namespace kvfs::replication
