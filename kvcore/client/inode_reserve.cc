#include "kvcore/client/inode_reserve.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "kvcore/base/coding.h"
#include "kvcore/model/keys.h"

namespace kvfs::client {
namespace {

Bytes ReserveKey() { return replication::NodeLocalKey("inode-reserve"); }

}  // namespace

Result<InodeBlock> InodeReserve::Load() {
  InodeBlock block;
  const auto note = store_->Get(ReserveKey());
  if (note.status().code() == Code::kNotFound) {
    return block;
  }
  KVFS_RETURN_IF_ERROR(note.status());
  ByteView in = *note;
  if (!GetFixed64(&in, &block.next) || !GetFixed64(&in, &block.end) || !in.empty() ||
      block.next > block.end) {
    return Status::Corruption("malformed local record of reserved inode numbers");
  }
  return block;
}

Task<Status> InodeReserve::Save(InodeBlock block) {
  std::vector<replication::StoreWrite> writes(1);
  writes[0].key = ReserveKey();
  PutFixed64(&writes[0].value, block.next);
  PutFixed64(&writes[0].value, block.end);
  KVFS_CO_ASSIGN_OR_RETURN(const auto position,
                           store_->Apply(std::move(writes), {.will_sync = true}));
  co_return co_await store_->Sync(position);
}

Task<Result<InodeBlock>> InodeReserve::Take(uint64_t count, uint64_t random) {
  constexpr uint64_t kSkippedShare = 64;
  auto guard = co_await changing_.Lock();
  KVFS_CO_ASSIGN_OR_RETURN(InodeBlock left, Load());
  left.next += random % (left.size() / kSkippedShare + 1);
  const InodeBlock taken{left.next, left.next + std::min(count, left.size())};
  if (taken.size() > 0) {
    left.next = taken.end;
    Status saved = co_await Save(left);
    KVFS_CO_RETURN_IF_ERROR(saved);
  }
  co_return taken;
}

Task<Status> InodeReserve::PutBy(InodeBlock block) {
  auto guard = co_await changing_.Lock();
  co_return co_await Save(block);
}

Result<uint64_t> InodeReserve::Left() {
  KVFS_ASSIGN_OR_RETURN(const InodeBlock left, Load());
  return left.size();
}

}  // namespace kvfs::client
