#include "tools/vault/place.h"

#include <regex>

namespace kvfs::tools {

std::string VaultPlace::Text() const {
  if (login.empty()) {
    return path;
  }
  const size_t host = login.find('@') + 1;
  const std::string server = login.find(':') == std::string::npos
                                 ? login
                                 : login.substr(0, host) + "[" + login.substr(host) + "]";
  return port.empty() ? server + ":" + path
                      : "sftp://" + server + ":" + port + (path[0] == '/' ? "" : "/~/") + path;
}

Result<VaultPlace> ParseVaultPlace(std::string_view text) {
  // No option and nothing for a shell, because ssh passes the name to that of a ProxyCommand.
  static const std::string kServer = R"((\w[\w.-]*@)?(?:\[([0-9A-Fa-f:.]+)\]|(\w[\w.-]*)))";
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
  if (typed.find(':') < typed.find('/')) {
    std::smatch parts;
    if (!std::regex_match(typed, parts, kUrl) && !std::regex_match(typed, parts, kScp)) {
      return malformed;
    }
    place = {parts.str(1) + parts.str(2) + parts.str(3), parts.str(4), parts.str(5)};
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
