// LinkWatch: decides when the connections to a peer are replaced. TCP takes 10 s to give up a
// connection whose address has gone, and libzmq never redials after a failed handshake.
// A pure state machine; a tick is one second.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>

namespace kvfs::transport {

// How a link keeps or seeks its connections.
enum class Dialling : uint8_t {
  kFull,       // one for each lane, retried within seconds
  kProbe,      // a single one, to learn that a brief outage is over
  kSlowProbe,  // the same once a minute
  kOff,
};

// Chooses for a link of an idle process that has been unused and unconnected for `micros`. A peer
// that is visiting has made connections of its own, and makes them again.
Dialling RestingDialling(int64_t micros, bool is_visiting);

class LinkWatch {
 public:
  enum class Action : uint8_t {
    kNone,
    kRedial,   // at the same address
    kTryNext,  // of the peer's addresses
  };

  void OnSent() { has_sent_ = true; }
  // Notes a message that came directly from the peer.
  void OnHeard(bool is_new_connection);
  // Notes a dial to an address that is known to answer. It gets the full time.
  void OnMoved();
  Action Tick(bool is_connected, size_t address_count);

  // Whether the peer has long answered nothing that was sent to it.
  bool is_silent() const;
  bool has_sent() const { return has_sent_; }
  // Whether nothing was sent for as long as a connection takes to make.
  bool is_unused() const;

 private:
  void ResetSilence();

  bool has_sent_ = false;  // since the last tick
  bool was_connected_ = false;
  bool has_peer_redialled_ = false;
  int silent_ticks_ = 0;   // since the first message that has no answer
  int sending_ticks_ = 0;  // those of them in which a message was sent
  int dialling_ticks_ = 0;
  int unused_ticks_ = 0;
  size_t failed_dials_ = 0;
};

// Finds a lane whose handshake has failed while that of the control lane succeeded. A full lane has
// no room either, but it has had some since the last *outage*, a loss of the control lane. Both
// calls take the number of outages so far.
class LaneWatch {
 public:
  void OnRoom(uint64_t outages) { had_room_after_ = outages; }
  // Returns whether to redial.
  bool Tick(bool is_control_connected, uint64_t outages);

 private:
  std::optional<uint64_t> had_room_after_;
  int dead_ticks_ = 0;
};

}  // namespace kvfs::transport
