// What a home does with single entries of a pk: pages of items for readers, and the work index
// of the partition, which is made of the lines that the pks hold. Functions over a LocalStore.
#pragma once

#include <optional>
#include <vector>

#include "kvcore/model/local_store.h"
#include "kvcore/model/realm.h"
#include "kvcore/model/types.h"
#include "kvcore/proto/replication.pb.h"

namespace kvfs::replication {

// The users' entries in the range of the pk with this prefix, as they are stored; fewer than asked
// for when they come to more than `max_bytes`.
Status ReadRange(LocalStore* store, ByteView pk_prefix, const pb::Range& range, uint64_t max_bytes,
                 pb::Page* page);

// What an entry comes to, with what it costs beside its key and value.
inline uint64_t BytesOf(ByteView key, ByteView value) { return key.size() + value.size() + 32; }
inline uint64_t BytesOf(const pb::Entry& entry) { return BytesOf(entry.ck(), entry.value()); }

// Whatever is stored under the prefix behind `after`, but the state, by its key without the prefix;
// at most about `max_bytes`, and then `more`.
Status ReadAll(LocalStore* store, ByteView prefix, const Bytes& after, uint64_t max_bytes,
               google::protobuf::RepeatedPtrField<pb::Entry>* entries, bool* more);

// Puts the value; erases the key if there is none.
StoreWrite WriteOf(Bytes key, std::optional<Bytes> value);
// LocalStore::Admit for what may use the reserve.
Task<Status> AdmitEvenIfFull(LocalStore* store, uint64_t bytes);

// The users' clustering keys within the range; empty: it has none.
struct CkRange {
  Bytes begin;
  Bytes end;
  bool empty() const { return begin >= end; }
};
CkRange UserRange(const pb::Range& range);

// To writes of pks that put or erase lines of work: those of the index at `work_place`, beside
// them.
void IndexWork(uint16_t work_place, std::vector<StoreWrite>* writes);

// The lines of one partition's index due at or before `now_millis`, at most `limit`, in order;
// those of `realm` alone.
Result<std::vector<WorkItem>> DueLines(LocalStore* store, uint32_t partition,
                                       uint32_t partition_bits, int64_t now_millis, uint32_t limit,
                                       const Realm& realm = {}, ByteView after_ck = {});
// Returns the earliest due time after `after_millis` in any partition, or INT64_MAX.
Result<int64_t> NextDue(LocalStore* store, uint32_t partition_bits, int64_t after_millis);

}  // namespace kvfs::replication
