#include "fs/local/unicode.h"

#include <utf8proc.h>

#include <algorithm>
#include <cstdlib>
#include <memory>

namespace kvfs::fs::unicode {
namespace {

const utf8proc_uint8_t* BytesOf(ByteView text) {
  return reinterpret_cast<const utf8proc_uint8_t*>(text.data());
}

utf8proc_ssize_t SizeOf(ByteView text) { return static_cast<utf8proc_ssize_t>(text.size()); }

}  // namespace

bool IsUtf8(ByteView text) {
  return utf8proc_decompose(BytesOf(text), SizeOf(text), nullptr, 0, UTF8PROC_STABLE) >= 0;
}

Bytes Composed(ByteView text) {
  utf8proc_uint8_t* composed = nullptr;
  const utf8proc_ssize_t size =
      utf8proc_map(BytesOf(text), SizeOf(text), &composed, UTF8PROC_COMPOSE);
  const std::unique_ptr<utf8proc_uint8_t, decltype(&std::free)> owner(composed, &std::free);
  return size < 0 ? Bytes(text) : Bytes(composed, composed + size);
}

std::u32string CodePoints(ByteView text) {
  std::u32string points;
  while (!text.empty()) {
    utf8proc_int32_t point = 0;
    const utf8proc_ssize_t size = utf8proc_iterate(BytesOf(text), SizeOf(text), &point);
    points += size > 0 ? static_cast<char32_t>(point) : U'\ufffd';
    text.remove_prefix(std::max<utf8proc_ssize_t>(size, 1));
  }
  return points;
}

std::u32string Lowered(std::u32string text) {
  for (char32_t& point : text) {
    point = static_cast<char32_t>(utf8proc_tolower(static_cast<utf8proc_int32_t>(point)));
  }
  return text;
}

bool IsSpace(char32_t point) {
  const utf8proc_category_t category = utf8proc_category(static_cast<utf8proc_int32_t>(point));
  return std::u32string_view(U"\t\n\v\f\r\u0085").find(point) != std::u32string_view::npos ||
         category == UTF8PROC_CATEGORY_ZS || category == UTF8PROC_CATEGORY_ZL ||
         category == UTF8PROC_CATEGORY_ZP;
}

}  // namespace kvfs::fs::unicode
