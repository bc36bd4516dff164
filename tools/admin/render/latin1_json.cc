#include "tools/admin/render/latin1_json.h"

#include <string_view>

namespace kvfs::tools {
namespace {

std::string Utf8FromLatin1(std::string_view bytes) {
  std::string text;
  for (const char c : bytes) {
    const auto byte = static_cast<unsigned char>(c);
    if (byte < 0x80) {
      text += c;
    } else {
      text += static_cast<char>(0xc0U | (byte >> 6U));
      text += static_cast<char>(0x80U | (byte & 0x3fU));
    }
  }
  return text;
}

nlohmann::json WithLatin1Strings(const nlohmann::json& value) {
  if (value.is_string()) {
    return Utf8FromLatin1(value.get_ref<const std::string&>());
  }
  if (!value.is_structured()) {
    return value;
  }
  nlohmann::json converted(value.type());
  for (auto part = value.begin(); part != value.end(); ++part) {
    if (value.is_array()) {
      converted.push_back(WithLatin1Strings(*part));
    } else {
      converted[Utf8FromLatin1(part.key())] = WithLatin1Strings(*part);
    }
  }
  return converted;
}

}  // namespace

std::string Latin1Json(const nlohmann::json& value) { return WithLatin1Strings(value).dump(); }

}  // namespace kvfs::tools
