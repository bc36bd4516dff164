#include "tools/page/gate.h"

#include <openssl/crypto.h>

#include <string_view>

#include "kvcore/base/bytes.h"
#include "kvcore/base/secret_key.h"

namespace kvfs::tools {
namespace {

constexpr size_t kSecretBytes = 16;
constexpr std::chrono::minutes kTicketLifetime{1};

std::string RandomPath() {
  Bytes bytes(kSecretBytes, '\0');
  FillRandom(reinterpret_cast<unsigned char*>(bytes.data()), bytes.size());
  return "/" + ToHex(bytes) + "/";
}

// Takes the same time however much of the secret is right.
bool StartsWithSecret(std::string_view path, std::string_view secret) {
  return path.size() >= secret.size() &&
         CRYPTO_memcmp(path.data(), secret.data(), secret.size()) == 0;
}

std::unexpected<HttpAnswer> Forbidden(const char* reason) {
  return std::unexpected(HttpAnswer{.status = 403, .body = reason});
}

}  // namespace

PageGate::PageGate() : root_(RandomPath()) {}

std::string PageGate::IssueTicket(Time now) {
  const std::lock_guard lock(mutex_);
  ticket_ = RandomPath();
  ticket_expiry_ = now + kTicketLifetime;
  return ticket_;
}

bool PageGate::RedeemTicket(const std::string& path, Time now) {
  const std::lock_guard lock(mutex_);
  if (now >= ticket_expiry_ || !StartsWithSecret(path, ticket_)) {
    return false;
  }
  ticket_expiry_ = Time::min();
  return true;
}

std::expected<std::string, HttpAnswer> PageGate::Admit(const HttpRequest& request, Time now) {
  // The port is the one that the browser sees, which `ssh -L` may have changed.
  const bool is_own_origin = request.origin == "http://" + request.authority;
  // Browsers name the origin of every POST, but of a GET only if another site's script sends it.
  const bool may_omit_origin = !request.is_post && request.origin.empty();
  if (!is_own_origin && !may_omit_origin) {
    return Forbidden("Only the page itself can send this request.\n");
  }
  if (StartsWithSecret(request.path, root_)) {
    return request.path.substr(root_.size());
  }
  const bool lacks_only_slash = StartsWithSecret(request.path + "/", root_);
  if (lacks_only_slash || RedeemTicket(request.path, now)) {
    return std::unexpected(HttpAnswer{.status = 303, .headers = "Location: " + root_ + "\r\n"});
  }
  return Forbidden("Open the whole address that `kvfs ui` has printed. Each run has a new one.\n");
}

}  // namespace kvfs::tools
