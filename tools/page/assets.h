// The files of tools/page/web, which embed.cmake puts into the program.
#pragma once

#include <optional>
#include <string_view>

namespace kvfs::tools {

// Returns the content of the file with this name, such as "main.js".
std::optional<std::string_view> FindPageAsset(std::string_view name);

}  // namespace kvfs::tools
