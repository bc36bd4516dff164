#include "transport/link_watch.h"

#include <algorithm>
#include <utility>

namespace kvfs::transport {
namespace {

constexpr int kSilentTicks = 4;
// A single message may be a reply, which gets no answer.
constexpr int kUnansweredSends = 3;
constexpr int kSuspectTicks = 2;
// Each address gets a short try first. The later ones outlast a handshake on a satellite link.
constexpr int kFirstDialTicks = 2;
constexpr int kDialTicks = 6;
// A redial also ends the lanes that work, so one that is merely late gets more time.
constexpr int kDeadLaneTicks = 10;
constexpr int kUnusedTicks = 3;

}  // namespace

Dialling RestingDialling(int64_t micros, bool is_visiting) {
  constexpr int64_t kBriefOutageMicros = 600'000'000;
  if (is_visiting) {
    return Dialling::kOff;
  }
  return micros < kBriefOutageMicros ? Dialling::kProbe : Dialling::kSlowProbe;
}

bool LinkWatch::is_unused() const { return !has_sent_ && unused_ticks_ >= kUnusedTicks; }

void LinkWatch::ResetSilence() {
  silent_ticks_ = 0;
  sending_ticks_ = 0;
}

void LinkWatch::OnHeard(bool is_new_connection) {
  // What broke the peer's connections has broken ours too, and hearing from it would hide that.
  has_peer_redialled_ |= is_new_connection && sending_ticks_ >= kSuspectTicks;
  ResetSilence();
}

void LinkWatch::OnMoved() {
  has_sent_ = true;  // a link that rests would give the address up
  was_connected_ = false;
  dialling_ticks_ = 0;
  failed_dials_ = SIZE_MAX / 2;
}

bool LinkWatch::is_silent() const {
  return silent_ticks_ >= kSilentTicks && sending_ticks_ >= kUnansweredSends;
}

LinkWatch::Action LinkWatch::Tick(bool is_connected, size_t address_count) {
  const bool has_sent = std::exchange(has_sent_, false);
  unused_ticks_ = has_sent ? 0 : std::min(unused_ticks_ + 1, kUnusedTicks);
  const bool has_peer_redialled = std::exchange(has_peer_redialled_, false);
  sending_ticks_ = std::min(sending_ticks_ + (has_sent ? 1 : 0), kUnansweredSends);
  silent_ticks_ = std::min(silent_ticks_ + (sending_ticks_ > 0 ? 1 : 0), kSilentTicks);
  if (!is_connected) {
    was_connected_ = false;
    dialling_ticks_ += has_sent || dialling_ticks_ > 0 ? 1 : 0;
    const bool is_first_round = address_count > 1 && failed_dials_ < address_count;
    if (dialling_ticks_ < (is_first_round ? kFirstDialTicks : kDialTicks)) {
      return Action::kNone;
    }
    dialling_ticks_ = 0;
    ++failed_dials_;
    return Action::kTryNext;
  }
  dialling_ticks_ = 0;
  failed_dials_ = 0;
  if (!std::exchange(was_connected_, true)) {
    ResetSilence();
    return Action::kNone;
  }
  was_connected_ = !has_peer_redialled && !is_silent();
  return was_connected_ ? Action::kNone : Action::kRedial;
}

bool LaneWatch::Tick(bool is_control_connected, uint64_t outages) {
  dead_ticks_ = is_control_connected && had_room_after_ != outages ? dead_ticks_ + 1 : 0;
  return dead_ticks_ >= kDeadLaneTicks;
}

}  // namespace kvfs::transport
