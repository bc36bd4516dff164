// Reads and parses the files in /proc/TID.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace kvfs::fs {

// Empty if the file cannot be read.
std::string ReadProcFile(uint32_t tid, const char* name);
std::optional<uint64_t> LeadingNumber(std::string_view text, int base);
// Returns a hexadecimal field of the text of /proc/TID/status.
std::optional<uint64_t> MaskField(std::string_view status, const std::string& field);

}  // namespace kvfs::fs
