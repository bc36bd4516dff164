#include "kvcore/node/store/counter_floor.h"

#include <utility>
#include <vector>

#include "kvcore/base/coding.h"

namespace kvfs::node {

Result<uint64_t> RaiseCounter(const Bytes& key, uint64_t floor, replication::LocalStore* store) {
  const Result<Bytes> note = store->Get(key);
  if (note.ok()) {
    if (note->size() != sizeof(uint64_t)) {
      return Status::Corruption("malformed local record of reserved ids");
    }
    if (const uint64_t stored = DecodeFixed64(note->data()); stored >= floor) {
      return stored;
    }
  } else if (note.status().code() != Code::kNotFound) {
    return note.status();
  }
  std::vector<replication::StoreWrite> writes(1);
  writes[0].key = key;
  PutFixed64(&writes[0].value, floor);
  KVFS_RETURN_IF_ERROR(store->Apply(std::move(writes), {}).status());
  return floor;
}

}  // namespace kvfs::node
