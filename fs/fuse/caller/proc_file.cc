#include "fs/fuse/caller/proc_file.h"

#include <charconv>
#include <fstream>

namespace kvfs::fs {

std::string ReadProcFile(uint32_t tid, const char* name) {
  std::ifstream file("/proc/" + std::to_string(tid) + "/" + name);
  std::string text;
  std::getline(file, text, '\0');
  return text;
}

std::optional<uint64_t> LeadingNumber(std::string_view text, int base) {
  uint64_t number = 0;
  const auto parsed = std::from_chars(text.data(), text.data() + text.size(), number, base);
  return parsed.ec == std::errc() ? std::optional(number) : std::nullopt;
}

std::optional<uint64_t> MaskField(std::string_view status, const std::string& field) {
  const std::string label = "\n" + field + ":\t";
  const size_t at = status.find(label);
  if (at == std::string_view::npos) {
    return std::nullopt;
  }
  return LeadingNumber(status.substr(at + label.size()), 16);
}

}  // namespace kvfs::fs
