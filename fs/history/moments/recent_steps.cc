#include "fs/history/moments/recent_steps.h"

#include <algorithm>
#include <ranges>
#include <string>
#include <utility>

namespace kvfs::fs::moments {
namespace {

// A step that is forgotten and goes on costs one more moment.
constexpr size_t kMaxRecentSteps = 256;
constexpr size_t kMaxCountedFiles = 256;

}  // namespace

bool RecentSteps::Has(StepId id) const {
  return std::ranges::any_of(steps_ | std::views::reverse,
                             [id](const Seen& seen) { return seen.step.id == id; });
}

void RecentSteps::NoteChange(const Step& step, uint64_t author, int64_t made_at, int64_t now) {
  const auto known = std::ranges::find_last(steps_, step.id, [](auto& one) { return one.step.id; });
  if (known.empty()) {
    steps_.push_back({.step = step, .author = author, .began_at = made_at});
  } else {
    std::ranges::rotate(known, std::next(known.begin()));
  }
  steps_.back().latest_at = now;
  if (steps_.size() > kMaxRecentSteps) {
    steps_.pop_front();
  }
}

void RecentSteps::NoteDisplaced(const DisplacedFile& file) {
  const auto known =
      std::ranges::find_last(steps_, file.step, [](auto& one) { return one.step.id; });
  // A build or a database deletes many files that it has made itself.
  if (known.empty() || file.born_at >= known.front().began_at) {
    return;
  }
  Seen& seen = known.front();
  if (!seen.counted.contains(file.ino)) {
    ++seen.displaced;
  }
  if (seen.counted.size() < kMaxCountedFiles) {
    seen.counted.insert(file.ino);
  }
}

std::vector<pb::RecentStep> RecentSteps::List(int64_t now) const {
  std::vector<pb::RecentStep> listed;
  for (const Seen& seen : steps_) {
    pb::RecentStep& step = listed.emplace_back();
    step.set_id(seen.step.id);
    step.set_author(seen.author);
    step.set_program(std::string(seen.step.program.text()));
    step.set_displaced(seen.displaced);
    step.set_has_ended(now - seen.latest_at >= kStepPauseMicros);
  }
  return listed;
}

}  // namespace kvfs::fs::moments
