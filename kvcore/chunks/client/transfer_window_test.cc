#include "kvcore/chunks/client/transfer_window.h"

#include <gtest/gtest.h>

#include <deque>
#include <utility>

namespace kvfs::client {
namespace {

struct LinkUse {
  double utilisation = 0;
  int64_t max_latency_micros = 0;
};

// Sends chunks for a minute over a link that carries one at a time.
LinkUse Stream(int64_t bytes_per_micro, int64_t round_trip_micros) {
  constexpr int64_t kChunkBytes = 128 << 10;
  TransferWindow window(1U << 20, 16U << 20);
  std::deque<std::pair<int64_t, int64_t>> in_flight;  // start and end
  int64_t now = 0;
  int64_t link_free = 0;
  int64_t bytes = 0;
  LinkUse use;
  for (; now < 60'000'000; bytes += kChunkBytes) {
    while (in_flight.size() * kChunkBytes < window.bytes()) {
      link_free = std::max(link_free, now) + kChunkBytes / bytes_per_micro;
      in_flight.emplace_back(now, link_free + round_trip_micros);
    }
    const int64_t began = in_flight.front().first;
    now = in_flight.front().second;
    window.OnTransferred(kChunkBytes, in_flight.size() * kChunkBytes, began, now);
    use.max_latency_micros = std::max(use.max_latency_micros, now - began);
    in_flight.pop_front();
  }
  use.utilisation = static_cast<double>(bytes) / static_cast<double>(now * bytes_per_micro);
  return use;
}

TEST(TransferWindow, FillsAGigabitLinkOf100Milliseconds) {
  EXPECT_GT(Stream(125, 100'000).utilisation, 0.95);
}

TEST(TransferWindow, KeepsTheQueueOfASlowLinkBelowTheTimeOut) {
  const LinkUse use = Stream(2, 100'000);
  EXPECT_GT(use.utilisation, 0.95);
  EXPECT_LT(use.max_latency_micros, 1'500'000);
}

}  // namespace
}  // namespace kvfs::client
