// Which seeds a random test runs.
//
//   KVFS_SEEDS=A..B or A   exactly these; replays a failure
//   KVFS_FIRST_SEED=N      as many as usual, starting at N
//   KVFS_SEED_COUNT=N      N of them, however many the test usually runs
//   KVFS_LONG=1            more of them, in tests that give a count for long runs
#pragma once

#include <gtest/gtest.h>

#include <charconv>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <optional>
#include <string_view>

namespace kvfs::test {

// Both ends are included.
struct SeedRange {
  uint64_t first = 0;
  uint64_t last = 0;

  uint64_t count() const { return last - first + 1; }
};

inline bool IsLongRun() {
  const char* const value = std::getenv("KVFS_LONG");
  return value != nullptr && std::string_view(value) == "1";
}

inline std::optional<uint64_t> ParseSeed(std::string_view text) {
  uint64_t seed = 0;
  const char* const end = text.data() + text.size();
  const auto [stopped, error] = std::from_chars(text.data(), end, seed);
  return error == std::errc() && stopped == end ? std::optional(seed) : std::nullopt;
}

// Parses "A" or "A..B".
inline std::optional<SeedRange> ParseSeedRange(std::string_view text) {
  const size_t dots = text.find("..");
  const auto first = ParseSeed(text.substr(0, dots));
  const auto last = dots == std::string_view::npos ? first : ParseSeed(text.substr(dots + 2));
  if (!first || !last || *first > *last) {
    return std::nullopt;
  }
  return SeedRange{.first = *first, .last = *last};
}

// Returns `usual` if the variable is not set, and nullopt if it is not a number.
inline std::optional<uint64_t> NumberInEnvironment(const char* variable, uint64_t usual) {
  const char* const text = std::getenv(variable);
  return text != nullptr ? ParseSeed(text) : usual;
}

// Returns `count` seeds from `fixed_first` on, unless the environment chooses others. Ends the
// process if it cannot parse that choice: running other seeds would pass for a successful replay.
inline SeedRange Seeds(uint64_t count, uint64_t fixed_first = 1) {
  std::optional<SeedRange> seeds;
  if (const char* const range = std::getenv("KVFS_SEEDS"); range != nullptr) {
    seeds = ParseSeedRange(range);
  } else {
    const auto first = NumberInEnvironment("KVFS_FIRST_SEED", fixed_first);
    const auto chosen_count = NumberInEnvironment("KVFS_SEED_COUNT", count);
    if (first && chosen_count && *chosen_count > 0) {
      seeds = SeedRange{.first = *first, .last = *first + *chosen_count - 1};
    }
  }
  if (!seeds) {
    std::fputs("KVFS_SEEDS must be A or A..B; KVFS_FIRST_SEED and KVFS_SEED_COUNT, numbers\n",
               stderr);
    std::_Exit(2);
  }
  return *seeds;
}

// The same seeds as parameters of a test suite. GoogleTest prints the parameter of a failed test.
inline auto SeedParameters(uint64_t count, uint64_t fixed_first = 1) {
  const SeedRange seeds = Seeds(count, fixed_first);
  return ::testing::Range<uint64_t>(seeds.first, seeds.last + 1);
}

}  // namespace kvfs::test
