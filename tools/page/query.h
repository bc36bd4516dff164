// The parameters of a URL. They are percent-encoded bytes, and need not be UTF-8. Pure.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <string_view>

#include "kvcore/base/status.h"

namespace kvfs::tools {

class Query {
 public:
  // Fails with kInvalidArgument for a broken escape, a NUL byte or a repeated name.
  static Result<Query> Parse(std::string_view text);

  // Returns an empty string if the parameter is absent.
  std::string Get(std::string_view name) const;

 private:
  std::map<std::string, std::string, std::less<>> values_;
};

// Escapes all bytes but ASCII letters, digits, '.', '-' and '_'.
std::string PercentEncoded(std::string_view bytes);

}  // namespace kvfs::tools
