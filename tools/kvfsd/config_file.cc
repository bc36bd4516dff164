#include "tools/kvfsd/config_file.h"

#include <toml++/toml.h>
#include <algorithm>
#include <cerrno>
#include <iterator>
#include <optional>

#include "tools/common/cli/nearest.h"
#include "tools/common/os/durable_files.h"
#include "tools/common/os/paths.h"

namespace kvfs::tools {
namespace {

constexpr size_t kMaxConfigBytes = 1u << 20;

class Reader {
 public:
  Reader(std::string name, const std::vector<std::string>& known)
      : name_(std::move(name)), known_(known) {}

  Status Read(const toml::table& table, Config* config) const {
    for (const auto& [key, value] : table) {
      KVFS_RETURN_IF_ERROR(CheckKey(key, known_));
      Config::Value& out = config->values[std::string(key.str())];
      KVFS_ASSIGN_OR_RETURN(out.text, Text(key, value));
      out.line = key.source().begin.line;
    }
    return Status::Ok();
  }

 private:
  Status Wrong(const toml::key& key, const std::string& why) const {
    return Status::InvalidArgument(name_ + ":" + std::to_string(key.source().begin.line) + ": '" +
                                   std::string(key.str()) + "' " + why);
  }

  Status CheckKey(const toml::key& key, const std::vector<std::string>& known) const {
    if (std::find(known.begin(), known.end(), key.str()) == known.end()) {
      const std::string nearest = NearestIfNear(key.str(), known);
      return Wrong(
          key, "is not a known setting; " +
                   (nearest.empty() ? "see `kvfsd --help`" : "did you mean '" + nearest + "'?"));
    }
    return Status::Ok();
  }

  static std::optional<std::string> Scalar(const toml::node& value) {
    if (const auto text = value.value_exact<std::string>()) {
      return text;
    }
    if (const auto number = value.value_exact<int64_t>()) {
      return std::to_string(*number);
    }
    if (const auto flag = value.value_exact<bool>()) {
      return *flag ? "true" : "false";
    }
    return std::nullopt;
  }

  Result<std::string> Text(const toml::key& key, const toml::node& value) const {
    if (auto scalar = Scalar(value)) {
      return *scalar;
    }
    const toml::array* const list = value.as_array();
    if (list == nullptr) {
      return Wrong(key, "must be a string, an integer, a boolean or an array");
    }
    std::string text;
    for (const toml::node& entry : *list) {
      std::string word;
      if (const toml::table* const member = entry.as_table();
          member != nullptr && key.str() == "members") {
        KVFS_ASSIGN_OR_RETURN(word, Member(key, *member));
      } else if (const auto scalar = Scalar(entry)) {
        word = *scalar;
      } else {
        return Wrong(key, "must be an array of strings");
      }
      text += (text.empty() ? "" : ",") + word;
    }
    return text;
  }

  // "1=HOST:PORT/zone=a/weight=2".
  Result<std::string> Member(const toml::key& members, const toml::table& table) const {
    static const std::vector<std::string> kKeys = {"node",       "address", "zone",
                                                   "datacentre", "weight",  "role"};
    std::string node;
    std::string address;
    std::string attributes;
    for (const auto& [key, value] : table) {
      KVFS_RETURN_IF_ERROR(CheckKey(key, kKeys));
      const auto text = Scalar(value);
      if (!text) {
        return Wrong(key, "must be a string or an integer");
      }
      if (key.str() == "node") {
        node = *text;
      } else if (key.str() == "address") {
        address = *text;
      } else {
        attributes += "/" + std::string(key.str()) + "=" + *text;
      }
    }
    if (node.empty() || address.empty()) {
      return Status::InvalidArgument(name_ + ":" + std::to_string(table.source().begin.line) +
                                     ": each entry of '" + std::string(members.str()) +
                                     "' needs 'node' and 'address'");
    }
    return node + "=" + address + attributes;
  }

  const std::string name_;
  const std::vector<std::string>& known_;
};

}  // namespace

Status Config::Locate(const Status& error) const {
  std::string_view message = error.message();
  message.remove_prefix(message.starts_with("--") ? 2 : 0);
  const size_t end = std::min(message.find_first_of(": "), message.size());
  const auto found = values.find(std::string(message.substr(0, end)));
  if (found == values.end()) {
    return error;
  }
  return {error.code(), file + ":" + std::to_string(found->second.line) + ": '" + found->first +
                            "'" + std::string(message.substr(end))};
}

Result<Config> ParseConfig(std::string_view text, const std::string& name,
                           const std::vector<std::string>& known) {
  Config config;
  config.file = name;
  try {
    const toml::table table = toml::parse(text, name);
    KVFS_RETURN_IF_ERROR(Reader(name, known).Read(table, &config));
  } catch (const toml::parse_error& error) {
    return Status::InvalidArgument(name + ":" + std::to_string(error.source().begin.line) + ": " +
                                   std::string(error.description()));
  }
  return config;
}

Result<Config> LoadConfig(const std::string& path, const std::vector<std::string>& known) {
  KVFS_ASSIGN_OR_RETURN(const std::string text, ReadWholeFile(path));
  if (text.size() > kMaxConfigBytes) {
    return Status::InvalidArgument(path + " is too large for a configuration file (limit: 1 MiB)");
  }
  return ParseConfig(text, path, known);
}

}  // namespace kvfs::tools
