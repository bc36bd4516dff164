#include "fs/history/moments/schedule.h"

#include <algorithm>
#include <cassert>

#include "fs/history/entries/thinning.h"

namespace kvfs::fs::moments {

std::vector<int64_t> Thin(std::span<const pb::Moment> moments, int64_t now, int64_t keep_micros) {
  assert(!moments.empty());
  std::vector<int64_t> dropped;
  // A moment ages from its end, or a file that has rested for longer than the period would have no
  // earlier version once it is overwritten.
  while (moments.size() > 1 && moments[1].since() <= now - keep_micros) {
    dropped.push_back(moments.front().tag());
    moments = moments.subspan(1);
  }
  std::vector<const pb::Moment*> kept;
  std::ranges::transform(moments, std::back_inserter(kept), [](const auto& one) { return &one; });
  // A pause is more likely to lie between two operations of a program, so pauses go last.
  for (const bool spares_pauses : {true, false}) {
    std::vector<const pb::Moment*> left;
    for (size_t i = 0; i < kept.size(); ++i) {
      const pb::Moment& one = *kept[i];
      // New rows get the tag of the last one before the present.
      const bool is_spared = left.empty() || i + 2 >= kept.size() || one.is_protected() ||
                             (spares_pauses && one.until() - one.since() >= kRestMicros);
      if (!is_spared && kept[i + 1]->since() - left.back()->until() <
                            history::AllowedGap(now - kept[i + 1]->since())) {
        dropped.push_back(one.tag());
      } else {
        left.push_back(&one);
      }
    }
    kept = std::move(left);
  }
  return dropped;
}

// A time in the future is from a clock that was ahead, so the steady clock dates that moment.
int64_t WallSince(const pb::Moment& moment, int64_t now, int64_t wall_now) {
  return moment.wall_since() <= wall_now ? moment.wall_since() : wall_now - (now - moment.since());
}

size_t ChooseMoment(std::span<const pb::Moment> moments, int64_t wall_at, int64_t now,
                    int64_t wall_now) {
  assert(!moments.empty() && "the present is always listed");
  size_t best = 0;
  int64_t best_since = INT64_MIN;
  for (size_t i = 0; i < moments.size(); ++i) {
    if (moments[i].wall_mark() == wall_at && wall_at != 0) {
      return i;  // whatever the clock has done since it was printed
    }
    // Not simply the last that began before: the clock may have been behind for a while.
    const int64_t since = WallSince(moments[i], now, wall_now);
    if (since <= wall_at && since >= best_since) {
      best = i;
      best_since = since;
    }
  }
  return best;
}

size_t BeforeMerge(std::span<const pb::Moment> moments, size_t from) {
  assert(from < moments.size());
  size_t found = from;
  for (size_t i = 0; i < moments.size(); ++i) {
    if (moments[i].precedes_merge()) {
      found = i;
      if (i >= from) {
        break;
      }
    }
  }
  return found;
}

}  // namespace kvfs::fs::moments
