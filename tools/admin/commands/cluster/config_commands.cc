#include "tools/admin/commands/cluster/config_commands.h"

#include <cstdio>

#include "tools/admin/connect/ask.h"
#include "tools/admin/render/print.h"
#include "tools/common/cli/table.h"
#include "tools/common/cli/terminal.h"

namespace kvfs::tools {
namespace {

using nlohmann::json;

}  // namespace

Result<int> ConfigCommand(const AdminFlags& flags, const std::string& name,
                          const std::optional<std::string>& value) {
  ops::AdminRequest request;
  request.mutable_config();
  if (value.has_value()) {
    request.mutable_config()->set_name(name);
    request.mutable_config()->set_value(*value);
  }
  KVFS_ASSIGN_OR_RETURN(const auto response, AskOnce(flags, request));
  json options = json::object();
  Facts facts;
  for (const auto& option : response.config().options()) {
    if (name.empty() || option.name() == name) {
      options[option.name()] = option.value();
      facts.Add(option.name(), (option.value().empty() ? "-" : option.value()) +
                                   (option.can_be_set() ? "  (can be set)" : ""));
    }
  }
  if (options.empty()) {
    return Status::NotFound("there is no option '" + name +
                            "'; `kvfs-admin config list` shows all options");
  }
  if (flags.json) {
    PrintJson(options);
  } else if (!name.empty()) {
    PrintRaw(options[name].get<std::string>() + "\n");
  } else {
    PrintText(facts.Text());
  }
  return kExitOk;
}

Result<int> LogLevelCommand(const AdminFlags& flags, const std::string& level) {
  ops::AdminRequest request;
  request.mutable_log_level()->set_level(level);
  KVFS_ASSIGN_OR_RETURN(const auto response, AskOnce(flags, request));
  if (flags.json) {
    PrintJson({{"level", response.log_level().level()}});
  } else {
    PrintLine(stdout, "%s", response.log_level().level().c_str());
  }
  return kExitOk;
}

}  // namespace kvfs::tools
