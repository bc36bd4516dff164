#include "transport/connection_table.h"

#include <algorithm>
#include <cassert>
#include <string_view>
#include <utility>

namespace kvfs::transport {

void ConnectionTable::Add(Socket socket, std::string address, int64_t now_micros) {
  for (Connections* const known : {&restricted_, &trusted_}) {
    const auto at = known->find(socket.fd);
    // The report of a closed connection can name a descriptor that a later one has got.
    if (at != known->end() && at->second.socket.inode == socket.inode) {
      return;
    }
    known->erase(socket.fd);
  }
  restricted_[socket.fd] = {
      .socket = socket, .address = std::move(address), .since_micros = now_micros};
}

void ConnectionTable::NoteKey(const std::string& address, const PublicKey& key) {
  for (auto& [fd, connection] : restricted_) {
    if (connection.address != address) {
      continue;
    }
    const std::optional<Traffic> traffic = parts_.measure(connection.socket);
    if (traffic.has_value() && !traffic->has_shaken_hands) {
      connection.possible_keys.insert(key);
    }
  }
}

bool ConnectionTable::HasRights(const Connection& connection) const {
  return !connection.possible_keys.empty() &&
         std::ranges::all_of(connection.possible_keys, parts_.has_rights);
}

void ConnectionTable::ReviewKeys(int64_t now_micros) {
  for (auto next = trusted_.begin(); next != trusted_.end();) {
    const auto at = next++;
    if (HasRights(at->second)) {
      continue;
    }
    auto entry = trusted_.extract(at);
    if (const std::optional<Traffic> traffic = parts_.measure(entry.mapped().socket)) {
      entry.mapped().since_micros = now_micros;
      entry.mapped().since_bytes = traffic->received_bytes;
      restricted_.insert(std::move(entry));
    }
  }
}

ConnectionTable::Connections::iterator ConnectionTable::ChooseSurplus() {
  assert(!restricted_.empty());
  std::map<std::string_view, size_t> counts;
  for (const auto& [fd, connection] : restricted_) {
    ++counts[connection.address];
  }
  return std::ranges::max_element(restricted_, {}, [&counts](const auto& entry) {
    return std::pair(counts[entry.second.address], entry.second.since_micros);
  });
}

std::vector<ConnectionTable::Verdict> ConnectionTable::Sweep(int64_t now_micros) {
  std::vector<Verdict> verdicts;
  const auto condemn = [&](Connections::iterator at, Reason reason) {
    verdicts.push_back({at->second.socket, at->second.address, reason});
    restricted_.erase(at);
  };
  for (auto next = restricted_.begin(); next != restricted_.end();) {
    const auto at = next++;
    const Connection& connection = at->second;
    const std::optional<Traffic> traffic = parts_.measure(connection.socket);
    if (!traffic.has_value()) {
      restricted_.erase(at);
    } else if (traffic->has_shaken_hands && HasRights(connection)) {
      trusted_.insert(restricted_.extract(at));
    } else if (traffic->received_bytes - connection.since_bytes > kMaxBytes) {
      condemn(at, Reason::kTooMuch);
    } else if (now_micros - connection.since_micros > kMaxMicros) {
      condemn(at, Reason::kTooOld);
    }
  }
  while (restricted_.size() > kMaxCount) {
    condemn(ChooseSurplus(), Reason::kTooMany);
  }
  return verdicts;
}

}  // namespace kvfs::transport
