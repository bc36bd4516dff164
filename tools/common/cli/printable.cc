#include "tools/common/cli/printable.h"

#include <array>
#include <cstdint>

namespace kvfs::tools {
namespace {

bool IsControl(uint32_t code) {
  return code < 0x20 || (code >= 0x7f && code <= 0x9f) ||      // C0, DEL, C1
         code == 0x61c || code == 0x200e || code == 0x200f ||  // directional marks
         (code >= 0x2028 && code <= 0x202e) ||                 // separators, embeddings, overrides
         (code >= 0x2066 && code <= 0x2069);                   // isolates
}

// Returns the length of the first character of `text`, or 0 if it is a control or invalid UTF-8.
size_t PrintableLength(std::string_view text) {
  const auto lead = static_cast<unsigned char>(text.front());
  if (lead < 0x80) {
    return IsControl(lead) ? 0 : 1;
  }
  const size_t length = lead >= 0xf0 ? 4 : lead >= 0xe0 ? 3 : 2;
  if (lead < 0xc0 || lead > 0xf4 || text.size() < length) {
    return 0;
  }
  uint32_t code = lead & (0x7fu >> length);
  for (const char c : text.substr(1, length - 1)) {
    const auto byte = static_cast<unsigned char>(c);
    if ((byte & 0xc0u) != 0x80) {
      return 0;
    }
    code = code << 6u | (byte & 0x3fu);
  }
  // A lenient terminal could decode an overlong sequence as a control character.
  constexpr std::array<uint32_t, 5> kSmallest = {0, 0, 0x80, 0x800, 0x10000};
  const bool is_surrogate = code >= 0xd800 && code <= 0xdfff;
  const bool is_valid = code >= kSmallest[length] && code <= 0x10ffff && !is_surrogate;
  return is_valid && !IsControl(code) ? length : 0;
}

std::string EscapeControls(std::string_view text, std::string_view newline) {
  constexpr std::string_view kDigits = "0123456789abcdef";
  std::string out;
  out.reserve(text.size());
  while (!text.empty()) {
    const size_t length = PrintableLength(text);
    const auto byte = static_cast<unsigned char>(text.front());
    if (length > 0) {
      out += text.substr(0, length);
    } else if (byte == '\n') {
      out += newline;
    } else if (byte == '\t') {
      out += "\\t";
    } else {
      out += {'\\', 'x', kDigits[byte / 16], kDigits[byte % 16]};
    }
    text.remove_prefix(length > 0 ? length : 1);
  }
  return out;
}

}  // namespace

std::string Printable(std::string_view text) { return EscapeControls(text, "\\n"); }

std::string PrintableLines(std::string_view text) { return EscapeControls(text, "\n"); }

}  // namespace kvfs::tools
