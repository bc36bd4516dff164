#include "tools/common/cli/nearest.h"

#include <algorithm>
#include <numeric>

namespace kvfs::tools {
namespace {

size_t Distance(std::string_view a, std::string_view b) {
  std::vector<size_t> row(b.size() + 1);
  std::iota(row.begin(), row.end(), size_t{0});
  for (size_t i = 1; i <= a.size(); ++i) {
    size_t diagonal = row[0];
    row[0] = i;
    for (size_t j = 1; j <= b.size(); ++j) {
      const size_t changed = diagonal + (a[i - 1] == b[j - 1] ? 0 : 1);
      diagonal = row[j];
      row[j] = std::min({row[j] + 1, row[j - 1] + 1, changed});
    }
  }
  return row[b.size()];
}

}  // namespace

std::string Nearest(std::string_view word, const std::vector<std::string>& known) {
  return *std::min_element(known.begin(), known.end(), [&](const auto& a, const auto& b) {
    return Distance(word, a) < Distance(word, b);
  });
}

std::string NearestIfNear(std::string_view word, const std::vector<std::string>& known) {
  if (known.empty()) {
    return "";
  }
  const std::string nearest = Nearest(word, known);
  return Distance(word, nearest) <= word.size() / 3 + 1 ? nearest : "";
}

}  // namespace kvfs::tools
