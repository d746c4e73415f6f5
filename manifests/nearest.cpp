#include "manifests/nearest.hpp"

#include <algorithm>

#include "manifests/ascii.hpp"

namespace cierzo::manifests {

namespace {

// Longer names are skipped, because the cost of a comparison is the product of the lengths.
constexpr std::size_t compared_length_max = 64;

}  // namespace

std::size_t edit_distance(std::string_view a, std::string_view b) {
  // Only three rows of the distance matrix are kept. A swap looks two rows back.
  std::vector<std::size_t> before(b.size() + 1), last(b.size() + 1), row(b.size() + 1);
  for (std::size_t j = 0; j <= b.size(); ++j) row[j] = j;
  for (std::size_t i = 1; i <= a.size(); ++i) {
    before.swap(last);
    last.swap(row);
    row[0] = i;
    for (std::size_t j = 1; j <= b.size(); ++j) {
      const std::size_t replace = last[j - 1] + (a[i - 1] == b[j - 1] ? 0 : 1);
      row[j] = std::min({last[j] + 1, row[j - 1] + 1, replace});
      const bool swapped = i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1];
      if (swapped) row[j] = std::min(row[j], before[j - 2] + 1);
    }
  }
  return row[b.size()];
}

std::optional<std::string> nearest(std::string_view name, const std::vector<std::string>& known) {
  if (name.empty() || name.size() > compared_length_max) return std::nullopt;
  const std::string wanted = to_lowercase(std::string(name));
  std::size_t least = std::max<std::size_t>(1, name.size() / 3) + 1;
  std::optional<std::string> best;
  for (const std::string& candidate : known) {
    if (candidate.size() > compared_length_max) continue;
    const std::size_t distance = edit_distance(wanted, to_lowercase(candidate));
    if (distance < least) {
      least = distance;
      best = candidate;
    }
  }
  return best;
}

}  // namespace cierzo::manifests
