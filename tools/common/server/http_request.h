// The little of HTTP that a page and a scraper need: one request without a body per connection.
// What comes from the network is not trusted. Pure.
#pragma once

#include <functional>
#include <string>
#include <string_view>

#include "kvcore/base/status.h"

namespace kvfs::tools {

inline constexpr size_t kMaxHttpRequestBytes = 8u << 10;

struct HttpRequest {
  std::string path;  // "/metrics"; what follows a '?' is left out
  std::string host;  // of the Host header, without a port; may be empty
  bool is_head = false;
  bool is_post = false;
  std::string query;      // what follows the '?', still percent-encoded
  std::string authority;  // the Host header with its port
  std::string origin;     // the Origin header; may be empty
};

struct HttpAnswer {
  int status = 200;
  std::string type = "text/plain; charset=utf-8";
  std::string body;
  // The Content-Security-Policy. This one suits a page that is a single file.
  std::string policy =
      "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; img-src data:; "
      "connect-src 'self'; frame-ancestors 'none'";
  std::string headers;  // further ones, each with its "\r\n"
  // If set, returns the next piece after `body`, and an empty one at the end. After an error, the
  // client sees that the answer is incomplete.
  std::function<Result<std::string>()> more;
};

// Whether the head of a request is complete: what comes behind it is not read.
bool HasWholeHead(std::string_view bytes);
// 200 and the request, or the status of the refusal.
int ParseHttpRequest(std::string_view head, HttpRequest* request, bool allows_post = false);
// As it goes over the network, without what `more` returns.
std::string HttpText(const HttpAnswer& answer, bool is_head);
// Frames a piece that `more` has returned.
std::string HttpChunk(std::string_view piece);
// Whether a name or address means this machine alone, whatever is looked up where.
bool IsLoopbackHost(std::string_view host);

}  // namespace kvfs::tools
