// Prints an answer to standard output, for people or for programs.
#pragma once

#include <cstdio>
#include <nlohmann/json.hpp>

#include "kvcore/base/status.h"
#include "kvcore/proto/admin.pb.h"
#include "tools/admin/connect/admin_flags.h"
#include "tools/admin/render/render.h"
#include "tools/common/cli/exit_code.h"
#include "tools/common/cli/terminal.h"

namespace kvfs::tools {

inline void PrintJson(const nlohmann::json& value) {
  using nlohmann::json;
  std::printf("%s\n", value.dump(2, ' ', false, json::error_handler_t::replace).c_str());
}

template <typename Answer>
int Print(const AdminFlags& flags, const Answer& answer) {
  if (flags.json) {
    PrintJson(ToJson(answer));
  } else {
    PrintText(ToText(answer));
  }
  return kExitOk;
}

}  // namespace kvfs::tools
