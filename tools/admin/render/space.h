// What takes the disk of one folder, for `kvfs space`. Pure.
#pragma once

#include <cstdint>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

namespace kvfs::tools {

// Bytes. The first three are measured on the disk.
struct SpaceMeasures {
  uint64_t total = 0;
  uint64_t local = 0;     // the store of the machine-local files
  uint64_t overhead = 0;  // of the shared store: logs, the reserve and garbage
  // These are counted before compression, and count shared content several times.
  uint64_t files = 0;
  uint64_t history = 0;
  uint64_t cache = 0;
  uint64_t waiting = 0;
};

struct SpaceShares {
  uint64_t files = 0;
  uint64_t history = 0;
  uint64_t cache = 0;
  uint64_t local = 0;
  uint64_t waiting = 0;
  uint64_t other = 0;
};

// Returns shares that add up to the total. Counts that exceed what the disk holds shrink in
// proportion. What they leave over is names and attributes, and so goes to the files.
SpaceShares DivideSpace(const SpaceMeasures& measures);

struct SpaceUser {
  std::string name{};  // a path or a machine
  uint64_t bytes = 0;
  std::string command{};  // that frees it
};

struct SpacePart {
  std::string name{};  // for programs
  std::string title{};
  uint64_t bytes = 0;
  std::string command{};  // that frees all of it; may be empty
  std::vector<SpaceUser> largest{};
};

struct Space {
  std::string mountpoint{};
  std::string data_directory{};
  uint64_t total = 0;
  std::vector<SpacePart> parts{};
};

std::string ToText(const Space& space);
nlohmann::json ToJson(const Space& space);

}  // namespace kvfs::tools
