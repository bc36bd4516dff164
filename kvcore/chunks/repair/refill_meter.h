// RefillMeter: estimates what a node still has to fetch while its store is being refilled. It sees
// one peer's partitions at a time, and takes the others for as large. A pure state machine.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <vector>

namespace kvfs::antientropy {

class RefillMeter {
 public:
  struct Estimate {
    uint64_t missing_chunks = 0;
    std::optional<uint64_t> seconds_left{};  // unknown until a chunk has come
  };

  // Begins a round of comparisons over so many partitions.
  void BeginRound(size_t partitions);
  // A peer has so many chunks of these partitions that this node lacks.
  void NoteMissing(uint64_t chunks, const std::vector<uint32_t>& partitions, int64_t now_micros);
  void NoteFetched(uint64_t chunks);
  Estimate Get(int64_t now_micros) const;

 private:
  size_t partitions_ = 0;
  std::set<uint32_t> compared_;  // in this round
  uint64_t missing_ = 0;
  uint64_t expected_ = 0;  // in the partitions that were not compared yet
  uint64_t fetched_ = 0;   // since began_micros_
  int64_t began_micros_ = 0;
  uint64_t fetched_before_round_ = 0;
  bool is_stuck_ = false;  // a whole round has fetched nothing
};

}  // namespace kvfs::antientropy
