#include "tools/cli/frame/suggestion.h"

#include <algorithm>

namespace chordfs::cli {

namespace {
/// So many changes make one word of the other (optimal string alignment).
std::size_t changes_between(std::string_view from, std::string_view to) {
  std::vector<std::vector<std::size_t>> best(from.size() + 1, std::vector<std::size_t>(to.size() + 1));
  for (std::size_t i = 0; i <= from.size(); ++i)
    for (std::size_t j = 0; j <= to.size(); ++j) {
      if (i == 0 || j == 0) {
        best[i][j] = i + j;
        continue;
      }
      const std::size_t differs = from[i - 1] != to[j - 1] ? 1 : 0;
      best[i][j] = std::min({best[i - 1][j] + 1, best[i][j - 1] + 1, best[i - 1][j - 1] + differs});
      const bool swapped = i > 1 && j > 1 && from[i - 1] == to[j - 2] && from[i - 2] == to[j - 1];
      if (swapped) best[i][j] = std::min(best[i][j], best[i - 2][j - 2] + 1);
    }
  return best[from.size()][to.size()];
}
constexpr std::size_t kWordMax = 40;
}  // namespace

std::optional<std::string> likeliest(std::string_view typed, const std::vector<std::string>& names) {
  if (typed.size() > kWordMax) return std::nullopt;
  std::optional<std::string> found;
  auto fewest = std::max<std::size_t>(1, typed.size() / 3) + 1;
  for (const auto& name : names)
    if (const auto changes = changes_between(typed, name); changes < fewest) {
      fewest = changes;
      found = name;
    }
  return found;
}

}  // namespace chordfs::cli
