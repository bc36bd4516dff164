// `kvfs tokens`: lists or revokes the unused tokens that `kvfs invite` has printed on this machine.
#pragma once

#include <optional>
#include <string>
#include "kvcore/base/status.h"

namespace kvfs::tools {

struct TokensFlags {
  std::string mountpoint;             // empty: the only kvfs mount
  std::optional<std::string> revoke;  // an id, a token, or "all"
  bool json = false;
};

Status TokensCommand(const TokensFlags& flags);

}  // namespace kvfs::tools
