// What was probably meant by a word that is not known.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace kvfs::tools {

// Returns the known word of which `word` is a likely typo or the only abbreviation, or an empty
// string. Never returns `word` itself.
std::string NearestIfNear(std::string_view word, const std::vector<std::string>& known);

}  // namespace kvfs::tools
