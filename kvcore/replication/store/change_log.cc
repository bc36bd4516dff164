#include "kvcore/replication/store/change_log.h"

#include <utility>

#include "kvcore/base/coding.h"
#include "kvcore/model/keys.h"

namespace kvfs::replication {

ChangeLog::Step::Step(ByteView its_prefix, const PkState& its_previous, const PkState& its_next,
                      const std::vector<StoreWrite>& writes)
    : prefix(its_prefix), previous(its_previous), next(its_next) {
  for (const StoreWrite& write : writes) {
    if (write.key.starts_with(prefix) && write.key[prefix.size()] != kStateCk) {
      PutLengthPrefixed(&cks, ByteView(write.key).substr(prefix.size()));
    }
  }
}

void ChangeLog::Add(Step step) {
  std::lock_guard lock(mutex_);
  bytes_ += steps_.emplace_back(std::move(step)).bytes();
  for (; bytes_ > max_bytes_; steps_.pop_front()) {
    bytes_ -= steps_.front().bytes();
  }
}

std::optional<std::set<Bytes>> ChangeLog::Between(ByteView prefix, const PkState& earlier,
                                                  PkState later) const {
  std::set<Bytes> cks;
  std::lock_guard lock(mutex_);
  for (auto step = steps_.rbegin(); step != steps_.rend() && later > earlier; ++step) {
    if (step->next == later && step->prefix == prefix) {
      later = step->previous;
      for (ByteView rest = step->cks, ck; GetLengthPrefixed(&rest, &ck);) {
        cks.emplace(ck);
      }
    }
  }
  return later == earlier ? std::make_optional(std::move(cks)) : std::nullopt;
}

}  // namespace kvfs::replication
