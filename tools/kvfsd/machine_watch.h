// MachineWatch: notices that this machine has slept or changed its network, after which no
// connection can be trusted. A pure state machine.
#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

namespace kvfs::tools {

class MachineWatch {
 public:
  static constexpr int64_t kIntervalMicros = 2'000'000;

  bool IsDue(int64_t now_micros) const { return now_micros - looked_micros_ >= kIntervalMicros; }

  // Returns whether the addresses have changed, or the call comes much too late.
  bool Observe(int64_t now_micros, std::vector<std::string> addresses) {
    const bool has_changed =
        now_micros - looked_micros_ > 3 * kIntervalMicros || addresses != addresses_;
    looked_micros_ = now_micros;
    addresses_ = std::move(addresses);
    return has_changed;
  }

 private:
  int64_t looked_micros_ = 0;
  std::vector<std::string> addresses_;
};

}  // namespace kvfs::tools
