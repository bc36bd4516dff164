// The part of Sockets that admits connections by their keys, and logs the refusals.
#include <optional>

#include "kvcore/base/hash.h"
#include "transport/sockets.h"
#include "transport/zap.h"

namespace kvfs::transport {

bool Sockets::MayWarnAbout(const Bytes& subject) {
  return options_.warn && refusals_.Allow(subject, clock_->MonotonicMicros());
}

ConnectionGuard::Parts Sockets::GuardParts() {
  ConnectionGuard::Parts parts{.clock = clock_};
  if (options_.keys != nullptr) {
    parts.has_rights = [this](const PublicKey& key) {
      return switchboard_->NodeOfKey(key).has_value();
    };
  }
  parts.on_mismatch = [this] {
    if (MayWarnAbout("handshake")) {
      options_.warn(options_.keys == nullptr
                        ? "refused a connection from a peer that uses keys; give --key and --allow "
                          "to all nodes and clients, or to none"
                        : "refused a connection from a peer that has no key, or the wrong public "
                          "key for this node; check its --key and --allow");
    }
  };
  parts.on_close = [this](const ConnectionTable::Verdict& verdict) {
    switchboard_->Count(&BusStats::unauthorized);
    if (verdict.reason != ConnectionTable::Reason::kTooOld && MayWarnAbout("closed")) {
      options_.warn("closed a connection from " + verdict.address + ", which has " +
                    (verdict.reason == ConnectionTable::Reason::kTooMuch ? "sent too much"
                                                                         : "opened too many") +
                    " without an allowed key; if this goes on, block the address in the firewall");
    }
  };
  return parts;
}

std::optional<Bytes> Sockets::Admit(const Bytes& address, const PublicKey& key) {
  const std::optional<env::NodeId> node = switchboard_->NodeOfKey(key);
  const Bytes user_id = UserIdOf(key, node.value_or(kClientKey));
  const std::optional<bool> guest = switchboard_->IsGuestAdmitted(key, WallMillis());
  if (node.has_value() || guest.value_or(false)) {
    guard_->NoteKey(address, key);
    return user_id;
  }
  if (MayWarnAbout(Bytes(AsBytes(key)))) {
    options_.warn("refused a connection from " + address + ": " +
                  (guest.has_value()
                       ? "its token was used, has expired or was revoked; `kvfs invite` makes a "
                         "new one"
                       : "key " + ToHex(AsBytes(key)) +
                             " is not allowed; if you trust this peer, give it a token from `kvfs "
                             "invite`, or on a server add the key with `kvfs-admin keys add`"));
  }
  return std::nullopt;
}

}  // namespace kvfs::transport
