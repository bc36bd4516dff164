// HttpServer: pages over HTTP, for scrapers, probes and a browser. A connection serves one request
// and ends.
//
// Owned by the composition root; destroyed before what its pages ask.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "kvcore/base/status.h"
#include "tools/common/server/connection_server.h"
#include "tools/common/server/http_request.h"

namespace kvfs::tools {

class HttpServer {
 public:
  // Called by many threads.
  using Page = std::function<HttpAnswer()>;
  using Pages = std::map<std::string, Page>;  // by path
  using Handler = std::function<HttpAnswer(const HttpRequest&)>;

  // `address`: HOST:PORT; port 0: one that is free. kInvalidArgument: an address that other
  // machines can reach, and not `insecure`: nothing is authenticated here.
  static Result<std::unique_ptr<HttpServer>> Start(const std::string& address, bool insecure,
                                                   Pages pages);
  // Listens on 127.0.0.1, and answers only processes of this user. The handler also gets POST.
  static Result<std::unique_ptr<HttpServer>> StartPrivate(uint16_t port, Handler handler);
  ~HttpServer() { is_stopping_ = true; }

  // With the port that it listens on.
  const std::string& address() const { return address_; }

 private:
  HttpServer(std::string address, bool is_loopback, Socket listener, Handler handler,
             bool is_private);
  void Serve(int fd) const;
  void SendRest(int fd, const HttpAnswer& answer) const;
  HttpAnswer Answer(const std::string& head, bool* is_head) const;

  const std::string address_;
  const bool is_loopback_;
  const bool is_private_;
  const Handler handler_;
  std::atomic<bool> is_stopping_{false};  // ends the long answers under way
  ConnectionServer connections_;
};

// kInvalidArgument: not HOST:PORT, or reachable for other machines and not `insecure`.
Status CheckHttpAddress(const std::string& address, bool insecure);

}  // namespace kvfs::tools
