#include "transport/resolver.h"

#include <condition_variable>
#include <map>
#include <mutex>
#include <system_error>
#include <thread>

#include "transport/address.h"

namespace kvfs::transport {

struct Resolver::State {
  struct Entry {
    bool is_running = false;
    Status outcome;
    std::vector<std::string> addresses;
  };

  void LookUp(const std::string& address) {
    const auto found = look_up(address);
    const std::lock_guard lock(mutex);
    Entry& entry = entries[address];
    entry.is_running = false;
    entry.outcome = found.status();
    if (found.ok() && std::exchange(entry.addresses, *found) != *found && on_change) {
      on_change();
    }
    finished.notify_all();
  }

  LookUpFunction look_up;
  std::mutex mutex;  // guards the rest
  std::condition_variable finished;
  std::function<void()> on_change;
  std::map<std::string, Entry> entries;
};

Resolver::Resolver(LookUpFunction look_up, std::function<void()> on_change)
    : state_(std::make_shared<State>()) {
  state_->look_up = std::move(look_up);
  state_->on_change = std::move(on_change);
}

void Resolver::Close() {
  const std::lock_guard lock(state_->mutex);
  state_->on_change = nullptr;
}

void Resolver::Refresh(const std::string& address) {
  if (IsNumeric(address)) {
    return;
  }
  const std::lock_guard lock(state_->mutex);
  State::Entry& entry = state_->entries[address];
  if (entry.is_running) {
    return;
  }
  try {
    std::thread([state = state_, address] { state->LookUp(address); }).detach();
    entry.is_running = true;
  } catch (const std::system_error& error) {
    entry.outcome = Status::Unavailable("cannot look up " + address + ": " + error.what());
  }
}

std::vector<std::string> Resolver::Cached(const std::string& address) const {
  if (IsNumeric(address)) {
    return {address};
  }
  const std::lock_guard lock(state_->mutex);
  return state_->entries[address].addresses;
}

Status Resolver::Await(const std::string& address, std::chrono::milliseconds timeout) const {
  std::unique_lock lock(state_->mutex);
  const State::Entry& entry = state_->entries[address];
  if (!state_->finished.wait_for(lock, timeout, [&] { return !entry.is_running; })) {
    return Status::Unavailable("the lookup of the host name '" + HostOf(address) + "' timed out");
  }
  return entry.outcome;
}

}  // namespace kvfs::transport
