#include "fs/history/moments/change_groups.h"

#include <algorithm>
#include <cassert>
#include <cstdlib>
#include <functional>
#include <map>

namespace kvfs::fs::moments {
namespace {

// `latest` is the group's last change, with the latest end of any.
bool ContinuesGroup(const ChangeTime& latest, const ChangeTime& next,
                    std::span<const int64_t> marks) {
  assert(latest.tag <= next.tag);
  const bool has_paused =
      next.begin - latest.end >= kStepPauseMicros || next.resumed_at != latest.resumed_at;
  const bool was_clock_set_back = latest.begin - next.begin >= kStepPauseMicros;
  const auto mark = std::ranges::upper_bound(marks, latest.tag);
  const bool crosses_mark = next.author == 0 && mark != marks.end() && *mark <= next.tag;
  return !has_paused && !was_clock_set_back && !crosses_mark;
}

}  // namespace

bool AuthorPauses::EndsPause(uint64_t author, int64_t made_at) const {
  const auto work = work_.find(author);
  return work == work_.end() || std::abs(made_at - work->second.latest_at) >= kStepPauseMicros;
}

int64_t AuthorPauses::ResumedAt(uint64_t author, int64_t made_at) const {
  return EndsPause(author, made_at) ? made_at : work_.at(author).resumed_at;
}

void AuthorPauses::NoteChange(uint64_t author, int64_t made_at) {
  const int64_t resumed_at = ResumedAt(author, made_at);
  work_[author] = {.resumed_at = resumed_at, .latest_at = made_at};
}

std::vector<std::vector<size_t>> GroupChanges(std::span<const ChangeTime> changes,
                                              std::span<const int64_t> marks) {
  struct OpenGroup {
    size_t index = 0;
    ChangeTime latest;
  };
  std::vector<std::vector<size_t>> groups;
  std::map<uint64_t, OpenGroup> open;  // by author
  for (size_t i = 0; i < changes.size(); ++i) {
    ChangeTime change = changes[i];
    const auto [found, is_first] = open.try_emplace(change.author);
    OpenGroup& group = found->second;
    if (is_first || !ContinuesGroup(group.latest, change, marks)) {
      group.index = groups.size();
      groups.emplace_back();
    } else {
      change.end = std::max(change.end, group.latest.end);
    }
    group.latest = change;
    groups[group.index].push_back(i);
  }
  std::ranges::sort(groups, std::greater(), [](const auto& group) { return group.back(); });
  return groups;
}

}  // namespace kvfs::fs::moments
