// ConnectionTable: decides which of a ROUTER's connections are closed, to bound the memory that
// peers without rights take (doc/design/transport.md).
//
// A connection is *restricted* until its handshake has succeeded, and afterwards while its key may
// be a guest's or a removed one. A pure state machine; not thread-safe.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "transport/zmq_message_bus.h"

namespace kvfs::transport {

class ConnectionTable {
 public:
  // The limits for restricted connections. A handshake or a request to join is below 1 KiB.
  static constexpr uint64_t kMaxBytes = 32u << 10;
  static constexpr int64_t kMaxMicros = 120'000'000;
  static constexpr size_t kMaxCount = 512;

  struct Socket {
    int fd = -1;
    uint64_t inode = 0;  // tells it from a later socket with the same descriptor
  };
  struct Traffic {
    uint64_t received_bytes = 0;
    bool has_shaken_hands = false;
  };
  enum class Reason : uint8_t { kTooMuch, kTooOld, kTooMany };
  struct Verdict {
    Socket socket;
    std::string address;
    Reason reason = Reason::kTooMuch;
  };
  struct Parts {
    std::function<std::optional<Traffic>(Socket)> measure;  // nullopt if the socket is closed
    std::function<bool(const PublicKey&)> has_rights;
  };

  explicit ConnectionTable(Parts parts) : parts_(std::move(parts)) {}

  void Add(Socket socket, std::string address, int64_t now_micros);
  // Notes that a handshake from `address` is about to succeed. libzmq does not say on which
  // connection, so each unfinished one from there may have this key.
  void NoteKey(const std::string& address, const PublicKey& key);
  // Restricts the connections whose keys have lost their rights.
  void ReviewKeys(int64_t now_micros);
  // Returns the connections to close, and forgets them.
  std::vector<Verdict> Sweep(int64_t now_micros);
  bool has_restricted() const { return !restricted_.empty(); }

 private:
  struct Connection {
    Socket socket;
    std::string address;
    std::set<PublicKey> possible_keys{};
    // The time and the byte count when it became restricted.
    int64_t since_micros = 0;
    uint64_t since_bytes = 0;
  };
  using Connections = std::map<int, Connection>;  // by descriptor

  bool HasRights(const Connection& connection) const;
  // Returns the newest connection of the address that has most, so that one address cannot keep
  // the others out, and handshakes that are under way can finish.
  Connections::iterator ChooseSurplus();

  const Parts parts_;
  Connections restricted_;
  Connections trusted_;  // a closed one stays until its descriptor is used again
};

}  // namespace kvfs::transport
