// JSON that loses no byte of a name. The page needs it to act on names that are not UTF-8.
#pragma once

#include <nlohmann/json.hpp>
#include <string>

namespace kvfs::tools {

// `kvfs ui` sets this environment variable for the commands that it runs. PrintJson() then prints
// Latin1Json().
inline constexpr char kLatin1JsonVariable[] = "KVFS_LATIN1_JSON";

// Returns the text of `value`, in which each byte of a string or key is the character U+0000 to
// U+00FF with that number.
std::string Latin1Json(const nlohmann::json& value);

}  // namespace kvfs::tools
