#include "fs/tree/cycles.h"

#include <algorithm>
#include <cassert>

namespace kvfs::fs::derive {

namespace {

// Of the directories in a cycle, the greatest gives up its place.
struct Lateness {
  // 0, 1 or more places remain. The last one is lost+found, so a directory goes there only if no
  // member has anything better.
  size_t places_left = 0;
  uint64_t moved_at = 0;  // The latest move has closed the cycle.
  Ino ino = 0;            // Makes the choice the same on every machine.

  auto operator<=>(const Lateness&) const = default;
};

}  // namespace

std::map<Ino, uint32_t> BreakCycles(const std::set<Ino>& starts, const PlacesLookup& places_of) {
  std::map<Ino, uint32_t> choices;
  const auto choice_of = [&](Ino ino) {
    const auto found = choices.find(ino);
    return found != choices.end() ? found->second : 0;
  };
  const auto claim_of = [&](Ino ino) -> const pb::Claim& { return places_of(ino)[choice_of(ino)]; };
  // Skips the former places whose directory has been forgotten, which has no place of its own.
  const auto next_of = [&](Ino ino) {
    const std::vector<pb::Claim>& places = places_of(ino);
    uint32_t next = choice_of(ino) + 1;
    while (next + 1 < places.size() && places[next].place().parent() != kRootIno &&
           places_of(places[next].place().parent()).size() == 1) {
      ++next;
    }
    return next;
  };
  const auto lateness = [&](Ino ino) {
    const size_t left = std::min<size_t>(places_of(ino).size() - next_of(ino), 2);
    return Lateness{.places_left = left, .moved_at = claim_of(ino).place().moved_at(), .ino = ino};
  };
  std::set<Ino> rooted{kRootIno};
  for (std::vector<Ino> open(starts.begin(), starts.end()); !open.empty();) {
    std::vector<Ino> path;
    std::set<Ino> seen;
    Ino at = open.back();
    for (; !rooted.contains(at) && seen.insert(at).second; at = claim_of(at).place().parent()) {
      path.push_back(at);
    }
    if (rooted.contains(at)) {
      rooted.merge(seen);
      open.pop_back();
      continue;
    }
    path.erase(path.begin(), std::ranges::find(path, at));
    assert(!path.empty() && "a walk that misses the root ends at a directory that it has seen");
    const Ino undone = std::ranges::max(path, {}, lateness);
    const uint32_t next = next_of(undone);
    assert(next < places_of(undone).size() && "the last places lead to the root");
    choices[undone] = next;
    // The other members may no longer lie above the start, and their next cycle must be found too.
    open.insert(open.end(), path.begin(), path.end());
  }
  return choices;
}

}  // namespace kvfs::fs::derive
