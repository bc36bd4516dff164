#include "tools/common/server/http_server.h"

#include <arpa/inet.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>

#include <array>
#include <chrono>
#include <vector>

namespace kvfs::tools {
namespace {

using testing::HasSubstr;
using testing::StartsWith;

Socket ConnectTo(const HttpServer& server) {
  Socket socket_(socket(AF_INET, SOCK_STREAM, 0));
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_port = htons(
      static_cast<uint16_t>(std::stoi(server.address().substr(server.address().rfind(':') + 1))));
  inet_pton(AF_INET, "127.0.0.1", &address.sin_addr);
  EXPECT_EQ(connect(socket_.fd(), reinterpret_cast<const sockaddr*>(&address), sizeof(address)), 0);
  return socket_;
}

// Everything that is answered until the other side closes.
std::string Ask(const HttpServer& server, const std::string& request) {
  const Socket peer = ConnectTo(server);
  EXPECT_EQ(send(peer.fd(), request.data(), request.size(), MSG_NOSIGNAL),
            static_cast<ssize_t>(request.size()));
  std::string answer;
  std::array<char, 4096> buffer;
  for (ssize_t got; (got = recv(peer.fd(), buffer.data(), buffer.size(), 0)) > 0;) {
    answer.append(buffer.data(), static_cast<size_t>(got));
  }
  return answer;
}

std::unique_ptr<HttpServer> MakeServer() {
  auto server =
      HttpServer::Start("127.0.0.1:0", false,
                        {{"/a", [] { return HttpAnswer{.body = "this is a\n"}; }},
                         {"/large", [] { return HttpAnswer{.body = std::string(1 << 20, 'x')}; }}});
  EXPECT_TRUE(server.ok()) << server.status().ToString();
  return std::move(*server);
}

TEST(HttpServer, AnswersAndEnds) {
  const auto server = MakeServer();
  EXPECT_THAT(Ask(*server, "GET /a HTTP/1.1\r\n\r\n"), HasSubstr("\r\n\r\nthis is a\n"));
  EXPECT_GT(Ask(*server, "GET /large HTTP/1.1\r\n\r\n").size(), size_t{1} << 20);
  EXPECT_THAT(Ask(*server, "HEAD /a HTTP/1.1\r\n\r\n"), testing::EndsWith("\r\n\r\n"));
  EXPECT_THAT(Ask(*server, "GET /b HTTP/1.1\r\n\r\n"), StartsWith("HTTP/1.1 404 "));
  EXPECT_THAT(Ask(*server, "DELETE /a HTTP/1.1\r\n\r\n"), StartsWith("HTTP/1.1 405 "));
  EXPECT_THAT(Ask(*server, std::string(kMaxHttpRequestBytes, 'x')), StartsWith("HTTP/1.1 431 "));
  EXPECT_THAT(Ask(*server, "GET /a HTTP/1.1\r\nHost: localhost:1\r\n\r\n"), HasSubstr("200 OK"));
  EXPECT_THAT(Ask(*server, "GET /a HTTP/1.1\r\nHost: evil.example\r\n\r\n"),
              StartsWith("HTTP/1.1 403 "));
}

TEST(HttpServer, OnlyAPrivateServerTakesPost) {
  const std::string post =
      "POST /a?b=%2F HTTP/1.1\r\nHost: localhost:1\r\nOrigin: http://other\r\n\r\n";
  const auto server = HttpServer::StartPrivate(0, [](const HttpRequest& request) {
    return HttpAnswer{.status = request.is_post ? 200 : 400,
                      .body = request.query + " " + request.authority + " " + request.origin};
  });
  ASSERT_TRUE(server.ok());
  EXPECT_THAT(Ask(**server, post), StartsWith("HTTP/1.1 200 "));
  EXPECT_THAT(Ask(**server, post), testing::EndsWith("\r\nb=%2F localhost:1 http://other"));
  EXPECT_THAT(Ask(*MakeServer(), post), StartsWith("HTTP/1.1 405 "));
}

TEST(HttpServer, AnswerThatFailsHalfwayLacksItsEnd) {
  const auto server = HttpServer::StartPrivate(0, [](const HttpRequest& request) {
    const Result<std::string> last =
        request.path == "/whole" ? Result<std::string>(std::string()) : Status::IoError("gone");
    return HttpAnswer{.body = "first piece", .more = [last] { return last; }};
  });
  ASSERT_TRUE(server.ok());
  EXPECT_THAT(Ask(**server, "GET /whole HTTP/1.1\r\n\r\n"),
              testing::EndsWith("\r\n\r\nb\r\nfirst piece\r\n0\r\n\r\n"));
  EXPECT_THAT(Ask(**server, "GET /failing HTTP/1.1\r\n\r\n"),
              testing::EndsWith("\r\n\r\nb\r\nfirst piece\r\n"));
}

// Whether the server closes the connection within `millis`, without having sent anything.
bool IsClosedWithin(const Socket& peer, int millis) {
  pollfd waiting{.fd = peer.fd(), .events = POLLIN, .revents = 0};
  char byte = 0;
  return poll(&waiting, 1, millis) == 1 && recv(peer.fd(), &byte, 1, MSG_DONTWAIT) == 0;
}

// Connections that say nothing take no more than their number, and do not hold up the end.
TEST(HttpServer, ManyThatSayNothing) {
  constexpr int kLimit = 32;
  // The server drops a silent connection after 5 s; all of this must happen before.
  constexpr int kBeforeTimeoutMillis = 4'500;
  auto server = MakeServer();
  const auto began = std::chrono::steady_clock::now();
  std::vector<Socket> silent;
  for (int i = 0; i < kLimit; ++i) {
    silent.push_back(ConnectTo(*server));
  }
  for (int i = kLimit; i < 100; ++i) {
    ASSERT_TRUE(IsClosedWithin(ConnectTo(*server), kBeforeTimeoutMillis)) << "connection " << i;
  }
  for (const Socket& peer : silent) {
    ASSERT_FALSE(IsClosedWithin(peer, 0));
  }
  server.reset();
  const auto took = std::chrono::steady_clock::now() - began;
  EXPECT_LT(took / std::chrono::milliseconds(1), kBeforeTimeoutMillis);
  for (const Socket& peer : silent) {
    EXPECT_TRUE(IsClosedWithin(peer, kBeforeTimeoutMillis));
  }
}

TEST(HttpServer, OnlyThisMachineUnlessToldOtherwise) {
  for (const char* address : {"0.0.0.0:0", "[::]:0", "example.org:80"}) {
    EXPECT_EQ(CheckHttpAddress(address, false).code(), Code::kInvalidArgument) << address;
    EXPECT_TRUE(CheckHttpAddress(address, true).ok()) << address;
  }
  for (const char* address : {"127.0.0.1:9100", "localhost:9100", "[::1]:9100"}) {
    EXPECT_TRUE(CheckHttpAddress(address, false).ok()) << address;
  }
  for (const char* address :
       {"", "127.0.0.1", ":80", "127.0.0.1:", "127.0.0.1:70000", "::1:80", "a:b"}) {
    EXPECT_FALSE(CheckHttpAddress(address, true).ok()) << address;
  }
}

}  // namespace
}  // namespace kvfs::tools
