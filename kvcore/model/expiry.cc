#include "kvcore/model/expiry.h"

#include <algorithm>

#include "kvcore/base/coding.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/store_items.h"

namespace kvfs::replication {
namespace {

constexpr int kMostAtOnce = 64;

}  // namespace

Result<uint64_t> ExpiredBelow(ItemSource* items, ByteView pk, uint64_t session) {
  KVFS_ASSIGN_OR_RETURN(const std::optional<Bytes> stored,
                        items->Read(PkPrefix(pk) + ExpiredCk(session)));
  if (!stored.has_value()) {
    return uint64_t{0};
  }
  ByteView in = *stored;
  uint64_t below = 0;
  if (!GetVarint64(&in, &below) || !in.empty()) {
    return Status::Corruption("malformed marker of expired operations");
  }
  return below;
}

Status Expire(LocalStore* store, ByteView pk, uint64_t session, uint64_t settled,
              google::protobuf::RepeatedPtrField<pb::Entry>* entries) {
  const size_t prefix_bytes = PkPrefix(pk).size();
  // From the mark on: before it the scan would walk over all that was erased since the last flush.
  StoreItems items(store);
  KVFS_ASSIGN_OR_RETURN(const uint64_t before, ExpiredBelow(&items, pk, session));
  if (settled <= before) {
    return Status::Ok();
  }
  const auto outcomes =
      store->Scan(OutcomeKey(pk, {session, before}), OutcomeKey(pk, {session, settled}));
  int count = 0;
  uint64_t last = 0;
  for (; outcomes->Valid() && count < kMostAtOnce; outcomes->Next(), ++count) {
    pb::Entry* const entry = entries->Add();
    entry->set_ck(Bytes(outcomes->key().substr(prefix_bytes)));
    entry->set_erase(true);
    ByteView sequence = outcomes->key();
    sequence.remove_prefix(sequence.size() - sizeof(last));
    GetBigEndian64(&sequence, &last);
  }
  KVFS_RETURN_IF_ERROR(outcomes->status());
  if (count == 0) {
    return Status::Ok();
  }
  pb::Entry* const mark = entries->Add();
  mark->set_ck(ExpiredCk(session));
  PutVarint64(mark->mutable_value(), last + 1);
  return Status::Ok();
}

}  // namespace kvfs::replication
