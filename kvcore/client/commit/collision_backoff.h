// CollisionBackoff: the pause of one multi-key commit after it has collided with others.
//
// Commits that each hold an intent in a key that another needs all roll back. They collide again
// unless their pauses differ by the length of an attempt, which depends on the link and the load.
// Pure.
#pragma once

#include <algorithm>
#include <cstdint>
#include <utility>

namespace kvfs::client {

class CollisionBackoff {
 public:
  // Records an attempt that was blocked while it held intents.
  void NoteCollision(int64_t attempt_micros) {
    // A single collision may be with an abandoned commit, and a single attempt may have waited for
    // a lost replica. Neither justifies a long pause.
    const bool is_repeated = shortest_micros_ != kNever;
    shortest_micros_ = std::min(shortest_micros_, attempt_micros);
    window_micros_ = is_repeated ? kWindowAttempts * shortest_micros_ : 0;
  }
  // Returns the range in microseconds from which to draw the next pause. It is 0 unless the attempt
  // since the last call has collided.
  int64_t TakeWindow() { return std::exchange(window_micros_, 0); }

 private:
  static constexpr int64_t kNever = INT64_MAX;
  static constexpr int64_t kWindowAttempts = 4;

  int64_t shortest_micros_ = kNever;
  int64_t window_micros_ = 0;
};

}  // namespace kvfs::client
