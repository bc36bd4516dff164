#include "tools/backup/free_name.h"

#include <climits>

namespace kvfs::tools {

Bytes ClaimName(const Bytes& wanted, std::set<Bytes>* taken) {
  Bytes name = wanted.substr(0, NAME_MAX);
  for (int number = 1; !taken->insert(name).second; ++number) {
    const std::string suffix = ".conflict-" + std::to_string(number);
    name = wanted.substr(0, NAME_MAX - suffix.size()) + suffix;
  }
  return name;
}

}  // namespace kvfs::tools
