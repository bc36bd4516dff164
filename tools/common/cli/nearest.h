// What was probably meant by a word that is not known.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace kvfs::tools {

// The known word for which the fewest letters have to be changed, added or taken away.
// REQUIRES: there are some.
std::string Nearest(std::string_view word, const std::vector<std::string>& known);
// The same, but none where that would be another word altogether.
std::string NearestIfNear(std::string_view word, const std::vector<std::string>& known);

}  // namespace kvfs::tools
