#include "tools/page/gate.h"

#include <gtest/gtest.h>

#include <chrono>
#include <string>

namespace kvfs::tools {
namespace {

constexpr PageGate::Time kStart;

int StatusAt(PageGate* gate, const HttpRequest& request, PageGate::Time now = kStart) {
  const auto route = gate->Admit(request, now);
  return route.has_value() ? 200 : route.error().status;
}

TEST(PageGate, NeedsItsOwnWholeSecret) {
  PageGate gate;
  EXPECT_EQ(gate.Admit({.path = gate.root() + "run/status"}, kStart).value_or(""), "run/status");
  for (const std::string& path :
       {std::string("/"), std::string("/folders"), gate.root().substr(0, 32), PageGate().root()}) {
    EXPECT_EQ(StatusAt(&gate, {.path = path}), 403) << path;
  }
}

TEST(PageGate, PostNeedsThePagesOwnOrigin) {
  PageGate gate;
  HttpRequest post{.path = gate.root(), .is_post = true, .authority = "localhost:8000"};
  for (const char* origin : {"", "null", "http://localhost:8001", "https://localhost:8000"}) {
    post.origin = origin;
    EXPECT_EQ(StatusAt(&gate, post), 403) << origin;
  }
  post.origin = "http://localhost:8000";
  EXPECT_EQ(StatusAt(&gate, post), 200);
}

TEST(PageGate, TicketWorksOnceAndExpires) {
  PageGate gate;
  const HttpRequest used{.path = gate.IssueTicket(kStart)};
  EXPECT_EQ(StatusAt(&gate, used), 303);
  EXPECT_EQ(StatusAt(&gate, used), 403);
  const HttpRequest late{.path = gate.IssueTicket(kStart)};
  EXPECT_EQ(StatusAt(&gate, late, kStart + std::chrono::minutes(1)), 403);
}

}  // namespace
}  // namespace kvfs::tools
