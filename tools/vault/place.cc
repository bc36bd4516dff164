#include "tools/vault/place.h"

#include <regex>

namespace kvfs::tools {
namespace {

// A percent sign without two hexadecimal digits stands for itself.
std::string PercentDecoded(std::string rest) {
  static const std::regex kEscape("%(?!00)([0-9A-Fa-f]{2})");
  std::string text;
  for (std::smatch escape; std::regex_search(rest, escape, kEscape); rest = escape.suffix().str()) {
    text += escape.prefix().str() + static_cast<char>(std::stoi(escape.str(1), nullptr, 16));
  }
  return text + rest;
}

}  // namespace

std::string VaultPlace::Text() const {
  if (login.empty()) {
    return path;
  }
  const size_t host = login.rfind('@') + 1;
  const std::string server = login.find(':') == std::string::npos
                                 ? login
                                 : login.substr(0, host) + "[" + login.substr(host) + "]";
  return port.empty() ? server + ":" + path
                      : "sftp://" + server + ":" + port + (path[0] == '/' ? "" : "/~/") +
                            std::regex_replace(path, std::regex("%"), "%25");
}

Result<VaultPlace> ParseVaultPlace(std::string_view text) {
  // No option and nothing for a shell, because ssh passes the name to that of a ProxyCommand.
  static const std::string kServer = R"((\w[\w.@-]*@)?(?:\[([0-9A-Fa-f:.]+)\]|(\w[\w.-]*)))";
  static const std::regex kUrl("(?:sftp|ssh)://" + kServer + R"((?::(\d{1,5}))?(/.*))");
  static const std::regex kScp(kServer + ":()(?!//)(.*)");
  constexpr size_t kMaxPlaceBytes = 1024;
  const std::string typed(text);
  const Status malformed = Status::InvalidArgument(
      "'" + typed + "' is no place for a vault; write DIRECTORY, USER@HOST:DIRECTORY or " +
      "sftp://USER@HOST:PORT/DIRECTORY");
  if (typed.size() > kMaxPlaceBytes) {
    return malformed;
  }
  VaultPlace place{.login = "", .port = "", .path = typed};
  const bool has_server = typed.find(':') < typed.find('/');
  if (!has_server && typed.find('@') < typed.find('/')) {
    return Status::InvalidArgument("'" + typed +
                                   "' has no colon; write USER@HOST:DIRECTORY for a " +
                                   "server, or ./" + typed + " for a directory here");
  }
  if (has_server) {
    const std::string url = PercentDecoded(typed);
    std::smatch parts;
    if (!std::regex_match(url, parts, kUrl) && !std::regex_match(typed, parts, kScp)) {
      return malformed;
    }
    place = {parts.str(1) + parts.str(2) + parts.str(3), parts.str(4), parts.str(5)};
    if (place.path == "~" || place.path == "~/" || place.path == "/~" || place.path == "/~/") {
      place.path = ".";
    }
    for (const std::string_view home : {"/~/", "~/"}) {
      if (place.path.starts_with(home)) {
        place.path.erase(0, home.size());
      }
    }
  }
  while (place.path.size() > 1 && place.path.ends_with('/')) {
    place.path.pop_back();
  }
  if (place.path.empty()) {
    return malformed;
  }
  return place;
}

}  // namespace kvfs::tools
