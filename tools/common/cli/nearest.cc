#include "tools/common/cli/nearest.h"

#include <algorithm>
#include <numeric>

namespace kvfs::tools {
namespace {

// Edit distance, in which swapping two adjacent letters counts as one edit.
size_t Distance(std::string_view a, std::string_view b) {
  std::vector<std::vector<size_t>> cost(a.size() + 1, std::vector<size_t>(b.size() + 1));
  std::iota(cost[0].begin(), cost[0].end(), size_t{0});
  for (size_t i = 1; i <= a.size(); ++i) {
    cost[i][0] = i;
    for (size_t j = 1; j <= b.size(); ++j) {
      const size_t changed = cost[i - 1][j - 1] + (a[i - 1] == b[j - 1] ? 0 : 1);
      cost[i][j] = std::min({cost[i - 1][j] + 1, cost[i][j - 1] + 1, changed});
      if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1]) {
        cost[i][j] = std::min(cost[i][j], cost[i - 2][j - 2] + 1);
      }
    }
  }
  return cost[a.size()][b.size()];
}

std::string Nearest(std::string_view word, const std::vector<std::string>& known) {
  return *std::min_element(known.begin(), known.end(), [&](const auto& a, const auto& b) {
    return Distance(word, a) < Distance(word, b);
  });
}

}  // namespace

std::string NearestIfNear(std::string_view word, const std::vector<std::string>& known) {
  const size_t letters = word.size() - std::min(word.find_first_not_of('-'), word.size());
  if (known.empty() || letters < 3 || std::ranges::find(known, word) != known.end()) {
    return "";
  }
  std::string nearest = Nearest(word, known);
  if (Distance(word, nearest) <= (letters < 8 ? 1u : 2u)) {
    return nearest;
  }
  const auto is_longer_form = [word](const std::string& one) { return one.starts_with(word); };
  return std::ranges::count_if(known, is_longer_form) == 1
             ? *std::ranges::find_if(known, is_longer_form)
             : "";
}

}  // namespace kvfs::tools
