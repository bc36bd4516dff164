// Counts with their nouns, for messages.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace kvfs {

// Returns "1 file" or "3 files". Pass `many` if the plural is not `one` with an "s".
inline std::string Plural(uint64_t count, std::string_view one, std::string_view many = {}) {
  std::string text = std::to_string(count) + " ";
  text += count == 1 || many.empty() ? one : many;
  if (count != 1 && many.empty()) {
    text += 's';
  }
  return text;
}

}  // namespace kvfs
