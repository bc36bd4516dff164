#include "fs/history/restore/timeline.h"

#include <algorithm>
#include <iterator>

namespace kvfs::fs::history {
namespace {

// The changes on both sides of a time. Either may be null.
struct Neighbours {
  const Entry* last = nullptr;  // the last one up to that time
  const Entry* next = nullptr;  // the first one after it, which has saved what it replaced
};

Neighbours Around(const Entries& entries, int64_t at) {
  const auto next = std::ranges::find_if(
      entries, [at](const StoredEntry& one) { return one.entry.until() > at; });
  return {.last = next == entries.begin() ? nullptr : &std::prev(next)->entry,
          .next = next == entries.end() ? nullptr : &next->entry};
}

}  // namespace

std::optional<Choice> ChooseName(const Entries& entries, std::optional<int64_t> born, int64_t at) {
  const auto [last, next] = Around(entries, at);
  // The inode that the next change took away, or else the present one, had the name if it was born
  // by then. Creating a file leaves no entry, so only its birth tells.
  const bool had_name = next != nullptr ? next->cause() != Entry::NAMED && next->born() <= at
                                        : born.value_or(INT64_MAX) <= at;
  if (had_name) {
    return Choice{next};
  }
  // Files in between may have left no entry. An older version is then safer than a deletion.
  if (last != nullptr && last->cause() != Entry::NAMED &&
      (last->cause() == Entry::REPLACED || at <= last->thinned_until())) {
    return Choice{last, false};
  }
  return std::nullopt;
}

std::optional<Choice> ChooseVersion(const Entries& entries, std::optional<int64_t> since,
                                    int64_t at) {
  const auto [last, next] = Around(entries, at);
  since = next != nullptr ? next->since() : since;
  if (since.value_or(INT64_MAX) <= at) {
    return Choice{next};
  }
  if (last != nullptr) {  // the later version may be the very mistake
    return Choice{last, false};
  }
  return since.has_value() ? std::optional(Choice{next, false}) : std::nullopt;
}

}  // namespace kvfs::fs::history
