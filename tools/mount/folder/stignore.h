// Translates Syncthing's list of ignored paths into the syntax of .kvfsignore. Pure.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "kvcore/base/status.h"

namespace kvfs::tools {

// Returns the file at a path below the folder.
using ReadInFolder = std::function<Result<std::string>(const std::string& path)>;

// Returns the lines for `.stignore` and the files that it includes. Fails if one cannot be read or
// has a pattern without an equivalent, since the files that it matches would then be shared.
Result<std::vector<std::string>> TranslateStignore(const ReadInFolder& read);

}  // namespace kvfs::tools
