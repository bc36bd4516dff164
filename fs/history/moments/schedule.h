// When moments are taken, which of them stay, and which one a time names. Pure.
#pragma once

#include <span>
#include <vector>

#include "fs/history/entries/items.h"
#include "fs/history/moments/moments.pb.h"

namespace kvfs::fs::moments {

// A state or an item that has lasted so long gets a moment before it changes.
inline constexpr int64_t kRestMicros = history::kSecond;
// Without that, the tree gets one so often.
inline constexpr int64_t kBusyMicros = 10 * history::kSecond;
// Changes that follow each other so closely are one burst.
inline constexpr int64_t kBurstMicros = kRestMicros / 100;

// In these, `moments` are in order, and the last one stands for the present.

// Returns the tags of the moments that can go: those that no time of the period names, and those
// whose neighbours are close enough for their age.
std::vector<int64_t> Thin(std::span<const pb::Moment> moments, int64_t now, int64_t keep_micros);

// Returns the index of the state that began last before `wall_at`, or 0 if all are later.
size_t ChooseMoment(std::span<const pb::Moment> moments, int64_t wall_at, int64_t now,
                    int64_t wall_now);
// Returns the index of the first state from `from` on that precedes a merge. If there is none, that
// is the last earlier one, because `from` may have come from another clock, or else `from`.
size_t BeforeMerge(std::span<const pb::Moment> moments, size_t from);

// Returns when the moment began by today's wall clock. That differs from what was noted if the
// clock was ahead then.
int64_t WallSince(const pb::Moment& moment, int64_t now, int64_t wall_now);

}  // namespace kvfs::fs::moments
