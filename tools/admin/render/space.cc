#include "tools/admin/render/space.h"

#include <algorithm>
#include <format>

#include "tools/common/cli/printable.h"
#include "tools/common/cli/size.h"

namespace kvfs::tools {

SpaceShares DivideSpace(const SpaceMeasures& measures) {
  SpaceShares shares;
  shares.local = std::min(measures.local, measures.total);
  shares.other = std::min(measures.overhead, measures.total - shares.local);
  uint64_t left = measures.total - shares.local - shares.other;
  const uint64_t counted = measures.files + measures.history + measures.cache + measures.waiting;
  const double scale =
      counted > left ? static_cast<double>(left) / static_cast<double>(counted) : 1;
  const auto take = [&](uint64_t count) {
    const uint64_t share =
        std::min(left, static_cast<uint64_t>(static_cast<double>(count) * scale));
    left -= share;
    return share;
  };
  shares.history = take(measures.history);
  shares.cache = take(measures.cache);
  shares.waiting = take(measures.waiting);
  shares.files = left;
  return shares;
}

std::string ToText(const Space& space) {
  std::string text = Printable(space.mountpoint) + " takes " + FormatSize(space.total) + " in " +
                     Printable(space.data_directory) + "\n";
  for (const SpacePart& part : space.parts) {
    text += std::format("{:>10}  {}", FormatSize(part.bytes), part.title);
    if (!part.command.empty() && part.bytes > 0) {
      text += "; to free all: " + Printable(part.command);
    }
    text += "\n";
    for (const SpaceUser& user : part.largest) {
      const std::string line =
          user.command.empty() ? user.name + " (part of a repository or database)" : user.command;
      text += std::format("{:>22}  {}\n", FormatSize(user.bytes), Printable(line));
    }
  }
  return text;
}

nlohmann::json ToJson(const Space& space) {
  nlohmann::json parts = nlohmann::json::array();
  for (const SpacePart& part : space.parts) {
    nlohmann::json largest = nlohmann::json::array();
    for (const SpaceUser& user : part.largest) {
      largest.push_back({{"name", user.name}, {"bytes", user.bytes}, {"command", user.command}});
    }
    parts.push_back({{"name", part.name},
                     {"bytes", part.bytes},
                     {"command", part.command},
                     {"largest", largest}});
  }
  return {{"mountpoint", space.mountpoint},
          {"data_directory", space.data_directory},
          {"total_bytes", space.total},
          {"parts", parts}};
}

}  // namespace kvfs::tools
