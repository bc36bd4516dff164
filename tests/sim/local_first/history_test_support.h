// A fixture of three simulated machines that keep history.
#pragma once

#include "fs/history/restore/history.h"
#include "tests/sim/local_first/machines_test_support.h"

namespace kvfs::sim {

class WithHistory : public Household {
 protected:
  explicit WithHistory(int64_t keep_micros = 3 * kHour, uint64_t seed = kThreeMachines.seed)
      : Household(
            [](node::ClusterNodeOptions* options) { options->engine.reserve_bytes = 32U << 20; },
            {.seed = seed, .machines = 3, .voters = 3}) {
    EXPECT_TRUE(nodes_.Run(HistoryOf(kA).SetPeriod(keep_micros)).ok());
    Sleep(kSecond);
  }

  fs::history::History& HistoryOf(size_t machine) { return *mounts_[machine].vfs->history(); }
  int64_t WallOf(size_t machine) { return fs::history::WallMicros(mounts_[machine].env.clock); }
  // Returns a time in a pause.
  int64_t Mark() {
    Sleep(12 * kSecond);
    const int64_t now = WallOf(kA);
    Sleep(3 * kSecond);
    return now;
  }
  // Returns the paths that failed, or that came back from another time.
  std::vector<Bytes> Rewind(size_t machine, fs::history::RewindRequest request) {
    std::vector<Bytes> notable;
    request.report = [&](const fs::history::RewindAction& step) {
      if (!step.error.ok() || (step.version != nullptr && !step.version->is_exact)) {
        notable.push_back((step.error.ok() ? "near " : "failed ") + step.path);
      }
    };
    EXPECT_EQ(nodes_.Run(HistoryOf(machine).Rewind(&request, &rewound_)).value(), 0);
    return notable;
  }
  std::vector<Bytes> Rewind(size_t machine, const Bytes& path, int64_t at) {
    return Rewind(machine, {.path = path, .at = at});
  }
  Bytes ReadPast(size_t machine, const Bytes& path, int64_t at) {
    const fs::history::RewindRequest request{.path = path, .at = at};
    const auto piece = nodes_.Run(HistoryOf(machine).Read(&request, 0));
    return piece.ok() ? piece->bytes : "errno " + std::to_string(piece.error().value());
  }
  uint64_t CountVersions(const Bytes& path) {
    const auto listing = nodes_.Run(HistoryOf(kA).List(path, {}, 1));
    return listing.ok() ? listing->count : 0;
  }

  fs::history::History::Rewound rewound_;
};

}  // namespace kvfs::sim
