#include "kvcore/replication/quorum/level.h"

#include <algorithm>
#include <array>
#include <string>
#include <utility>

namespace kvfs::replication {
namespace {

constexpr auto kNames =
    std::to_array<std::string_view>({"one", "local-quorum", "quorum", "each-quorum", "all"});

}  // namespace

Result<Level> ParseLevel(std::string_view name) {
  const auto* const found = std::find(kNames.begin(), kNames.end(), name);
  if (found == kNames.end()) {
    return Status::InvalidArgument(
        "'" + std::string(name) +
        "' is not a consistency level; use one, local-quorum, quorum, each-quorum or all");
  }
  return static_cast<Level>(found - kNames.begin());
}

std::string_view LevelName(Level level) { return kNames.at(static_cast<size_t>(level)); }

Electorate ElectorateAt(Level level, std::string_view datacentre, Electorate all) {
  const auto is_near = [&](env::NodeId home) {
    return std::any_of(all.sites.begin(), all.sites.end(), [&](const Electorate::Site& site) {
      return (datacentre.empty() || site.datacentre == datacentre) &&
             std::find(site.homes.begin(), site.homes.end(), home) != site.homes.end();
    });
  };
  switch (level) {
    case Level::kOne:
      std::stable_partition(all.homes.begin(), all.homes.end(), is_near);
      break;
    case Level::kLocalQuorum:
      std::erase_if(all.homes, [&](env::NodeId home) { return !is_near(home); });
      std::erase_if(all.sites, [&](const Electorate::Site& site) {
        return !datacentre.empty() && site.datacentre != datacentre;
      });
      [[fallthrough]];
    case Level::kEachQuorum:
      all.sets.clear();
      for (const Electorate::Site& site : all.sites) {
        all.sets.push_back(site.homes);
      }
      break;
    case Level::kQuorum:
      break;
    case Level::kAll:
      all.sets.clear();
      for (const env::NodeId home : all.homes) {
        all.sets.push_back({home});
      }
      break;
  }
  return all;
}

}  // namespace kvfs::replication
