// The suffix "~N" of the Nth file of one name that the trash gets within an hour.
#pragma once

#include <string>
#include <string_view>

namespace kvfs::fs {

inline bool HasVersionSuffix(std::string_view name) {
  constexpr size_t kMaxDigits = 4;
  const size_t tilde = name.find_last_not_of("0123456789");
  const size_t digits = name.size() - tilde - 1;
  return tilde != std::string_view::npos && name[tilde] == '~' && digits >= 1 &&
         digits <= kMaxDigits;
}

// The first version has a suffix only if its own name could be taken for one.
inline std::string VersionSuffix(std::string_view name, int number) {
  return number == 1 && !HasVersionSuffix(name) ? "" : "~" + std::to_string(number);
}

}  // namespace kvfs::fs
