#include "tools/page/query.h"

#include <algorithm>
#include <cctype>
#include <charconv>
#include <ranges>
#include <utility>

#include "kvcore/base/bytes.h"

namespace kvfs::tools {
namespace {

Result<std::string> PercentDecoded(std::string_view text) {
  std::string bytes;
  while (!text.empty()) {
    if (text.front() != '%') {
      bytes += text.front();
      text.remove_prefix(1);
      continue;
    }
    const std::string_view digits = text.substr(1, 2);
    const char* const end = digits.data() + digits.size();
    unsigned char byte = 0;
    const bool is_escape =
        digits.size() == 2 && std::from_chars(digits.data(), end, byte, 16).ptr == end;
    // A NUL would cut a path short after it has been checked.
    if (!is_escape || byte == 0) {
      return Status::InvalidArgument("the address has an invalid escape");
    }
    bytes += static_cast<char>(byte);
    text.remove_prefix(3);
  }
  return bytes;
}

}  // namespace

Result<Query> Query::Parse(std::string_view text) {
  Query query;
  for (const auto part : std::views::split(text, '&')) {
    const std::string_view pair(part);
    const std::string name(pair.substr(0, pair.find('=')));
    KVFS_ASSIGN_OR_RETURN(std::string value,
                          PercentDecoded(pair.substr(std::min(name.size() + 1, pair.size()))));
    if (!query.values_.emplace(name, std::move(value)).second) {
      return Status::InvalidArgument("the address repeats the parameter '" + name + "'");
    }
  }
  return query;
}

std::string Query::Get(std::string_view name) const {
  const auto found = values_.find(name);
  return found == values_.end() ? "" : found->second;
}

std::string PercentEncoded(std::string_view bytes) {
  std::string text;
  for (const char c : bytes) {
    const bool is_plain =
        std::isalnum(static_cast<unsigned char>(c)) != 0 || std::string_view(".-_").contains(c);
    text += is_plain ? std::string(1, c) : "%" + ToHex(std::string(1, c));
  }
  return text;
}

}  // namespace kvfs::tools
