#include "kvcore/chunks/repair/refill_meter.h"

#include <algorithm>
#include <utility>

namespace kvfs::antientropy {

void RefillMeter::BeginRound(size_t partitions) {
  partitions_ = partitions;
  compared_.clear();
  is_stuck_ = std::exchange(fetched_before_round_, fetched_) == fetched_;
}

void RefillMeter::NoteMissing(uint64_t chunks, const std::vector<uint32_t>& partitions,
                              int64_t now_micros) {
  if (missing_ + expected_ == 0) {
    began_micros_ = now_micros;
    fetched_ = fetched_before_round_ = 0;
  }
  const size_t before = compared_.size();
  compared_.insert(partitions.begin(), partitions.end());
  const size_t unseen = partitions_ - std::min(partitions_, compared_.size());
  missing_ = chunks;
  if (compared_.size() > before) {
    expected_ = chunks * unseen / (compared_.size() - before);
  }
}

void RefillMeter::NoteFetched(uint64_t chunks) {
  missing_ -= std::min(missing_, chunks);
  fetched_ += chunks;
  is_stuck_ = is_stuck_ && chunks == 0;
}

RefillMeter::Estimate RefillMeter::Get(int64_t now_micros) const {
  Estimate estimate{.missing_chunks = missing_ + expected_};
  if (estimate.missing_chunks > 0 && fetched_ > 0 && !is_stuck_) {
    const double seconds_per_chunk =
        static_cast<double>(now_micros - began_micros_) / 1e6 / static_cast<double>(fetched_);
    estimate.seconds_left =
        static_cast<uint64_t>(seconds_per_chunk * static_cast<double>(estimate.missing_chunks));
  }
  return estimate;
}

}  // namespace kvfs::antientropy
