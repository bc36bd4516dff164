// PageGate: decides which requests reach the page. Thread-safe.
//
// Every address begins with a secret, which the page's relative links carry along. A cookie would
// not do, since browsers send it to all ports of localhost.
//
// A browser is started with a ticket instead, because other users can read its command line. The
// ticket works once, for a minute, and the server answers only processes of its own user.
#pragma once

#include <chrono>
#include <expected>
#include <mutex>
#include <string>

#include "tools/common/server/http_request.h"

namespace kvfs::tools {

class PageGate {
 public:
  using Time = std::chrono::steady_clock::time_point;

  PageGate();

  // The path of the page: "/SECRET/".
  const std::string& root() const { return root_; }
  // Returns a path that redirects to root(). It replaces any earlier ticket.
  std::string IssueTicket(Time now);
  // Returns the request's path below root(), or else the answer to send.
  std::expected<std::string, HttpAnswer> Admit(const HttpRequest& request, Time now);

 private:
  bool RedeemTicket(const std::string& path, Time now);

  const std::string root_;
  std::mutex mutex_;  // guards the rest
  std::string ticket_;
  Time ticket_expiry_ = Time::min();
};

}  // namespace kvfs::tools
