#include "transport/listener.h"

#include <net/if.h>

#include <algorithm>

#include "transport/address.h"

namespace kvfs::transport {
namespace {

constexpr std::chrono::seconds kFirstLookUpTime{30};
constexpr std::chrono::seconds kLaterLookUpTime{2};
constexpr unsigned kRetriesPerLookUp = 5;

// Returns the address that was bound, with the port that it got. Fails with kNotFound if the
// machine does not have the address.
Result<std::string> Bind(zmq::socket_ref router, const std::string& address) {
  try {
    router.set(zmq::sockopt::ipv6, address.starts_with('[') ? 1 : 0);
    // With "*", libzmq falls back to IPv4 on a kernel without IPv6.
    router.bind("tcp://" + (HostOf(address) == "::" ? "*:" + PortOf(address) : address));
    return router.get(zmq::sockopt::last_endpoint).substr(sizeof("tcp://") - 1);
  } catch (const zmq::error_t& error) {
    const std::string message = "cannot listen on " + address + ": " + error.what();
    if (error.num() == EADDRNOTAVAIL || error.num() == ENODEV) {
      return Status::NotFound(message);
    }
    return error.num() == EADDRINUSE ? Status::Busy(message) : Status::InvalidArgument(message);
  }
}

}  // namespace

std::vector<std::string> Listener::Endpoints() const {
  const std::string& listen = options_->listen;
  if (is_local_only_ && !IsLoopback(listen)) {
    // Otherwise the local address has a socket of its own.
    return PortOf(local_address_) == PortOf(address_) && IsLoopback(local_address_)
               ? std::vector{local_address_}
               : std::vector<std::string>();
  }
  if (!is_name_) {
    return {listen};
  }
  std::vector<std::string> endpoints = resolver_->Cached(listen);
  if (IsLoopback(listen)) {  // whatever the name server says
    std::erase_if(endpoints, [](const std::string& one) { return !IsLoopback(one); });
  } else if (std::ranges::any_of(
                 endpoints, [](const std::string& one) { return HostOf(one) == "127.0.1.1"; })) {
    // Debian maps the machine's own name to this address, which no other machine can use.
    return {"[::]:" + PortOf(listen)};
  }
  return endpoints;
}

Status Listener::BindAll(zmq::socket_ref router) {
  Status worst;
  for (const std::string& endpoint : Endpoints()) {
    if (bound_.contains(endpoint)) {
      continue;
    }
    const Result<std::string> bound = Bind(router, endpoint);
    if (bound.ok()) {
      bound_[endpoint] = *bound;
      if (address_.empty()) {
        address_ = *bound;
      }
    } else if (worst.code() != Code::kBusy) {
      worst = bound.status();
    }
  }
  return worst;
}

Status Listener::Start(zmq::socket_ref router) {
  const std::string& listen = options_->listen;
  // libzmq also takes the name of an interface.
  is_name_ =
      !IsNumeric(listen) && !IsWildcard(listen) && if_nametoindex(HostOf(listen).c_str()) == 0;
  Status status;
  if (is_name_) {
    resolver_->Refresh(listen);
    status = resolver_->Await(listen, options_->may_be_away ? kLaterLookUpTime : kFirstLookUpTime);
  }
  const std::string failure = "cannot listen on " + listen + ": ";
  status = status.ok() ? BindAll(router) : Status::NotFound(failure + status.message());
  if (status.ok() && bound_.empty()) {
    status = Status::NotFound(failure + "the name has no usable address");
  }
  if (status.code() == Code::kBusy) {
    return status;
  }
  if (bound_.empty() && !(options_->may_be_away && status.code() == Code::kNotFound)) {
    return Status::InvalidArgument(status.message());
  }
  if (bound_.empty() && options_->warn) {
    options_->warn(status.message() + "; making only outgoing connections until that changes");
  }
  const std::string first = address_;
  if (is_name_ || bound_.empty()) {
    address_ = listen;
  }
  if (!first.empty() && (IsLoopback(first) || IsWildcard(first))) {
    local_address_ = IsLoopback(first) ? first : "127.0.0.1:" + PortOf(first);
    return Status::Ok();
  }
  const Result<std::string> local = Bind(router, "127.0.0.1:0");
  local_address_ = local.ok() ? *local : address_;  // loopback may be down
  return Status::Ok();
}

void Listener::SetLocalOnly(zmq::socket_ref router, bool is_local_only) {
  if (std::exchange(is_local_only_, is_local_only) == is_local_only ||
      IsLoopback(options_->listen)) {
    return;
  }
  for (const auto& [endpoint, bound] : std::exchange(bound_, {})) {
    zmq_unbind(router.handle(), ("tcp://" + bound).c_str());  // fails only if it is not bound
  }
  Retry(router);  // the port may not be free before the next call
}

bool Listener::Accepts(const std::string& endpoint) const {
  const auto arrives_at = [&endpoint](const std::string& bound) {
    return ArrivesAt(endpoint, bound,
                     IsWildcard(bound) ? OwnAddresses(PortOf(bound)) : std::vector<std::string>());
  };
  // A numeric address also counts while it is not bound, as in the moment after a pause.
  return is_name_
             ? std::ranges::any_of(bound_, [&](const auto& one) { return arrives_at(one.second); })
             : arrives_at(address_);
}

void Listener::Retry(zmq::socket_ref router) {
  if (is_name_ && !is_local_only_ && ++retries_ % kRetriesPerLookUp == 0) {
    resolver_->Refresh(options_->listen);
  }
  (void)BindAll(router).ok();
}

}  // namespace kvfs::transport
