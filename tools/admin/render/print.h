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

void PrintJson(const nlohmann::json& value);

// While it lives, it gets what this thread passes to PrintJson(), and nothing is printed. A command
// that runs others can thus print one object.
class JsonCollector {
 public:
  JsonCollector();
  JsonCollector(const JsonCollector&) = delete;
  JsonCollector& operator=(const JsonCollector&) = delete;
  ~JsonCollector();

  const nlohmann::json& value() const { return value_; }  // null if there was none

 private:
  friend void PrintJson(const nlohmann::json& value);

  JsonCollector* const outer_;
  nlohmann::json value_;
};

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
