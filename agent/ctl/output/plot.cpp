#include "agent/ctl/output/plot.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <cmath>
#include <vector>

namespace cierzo::ctl {
namespace {

constexpr int plot_rows_max = 10;
constexpr std::size_t plot_width = 60, plot_margin = 8;

struct PlotColumn {
  double demand = -1;  // Negative if it is unknown.
  int desired = 0, ready = 0;
};

}  // namespace

std::string plot_scaling(const PlotPoints& points, std::size_t columns, const std::string& begin,
                         const std::string& end) {
  const auto count = static_cast<std::size_t>(points.size());
  if (count < 2) return {};
  const std::size_t room = columns > 2 * plot_margin ? columns - plot_margin : plot_width;
  std::vector<PlotColumn> cells(std::min({count, room, plot_width}));
  int top = 1;
  for (std::size_t i = 0; i < count; ++i) {
    const api::AutoscalePoint& point = points[static_cast<int>(i)];
    PlotColumn& cell = cells[i * cells.size() / count];
    if (point.has_demand()) cell.demand = std::max(cell.demand, point.demand());
    cell.desired = std::max(cell.desired, point.desired());
    cell.ready = std::max(cell.ready, point.ready());
    top = std::max(top, point.desired());
  }
  // A demand far above the maximum must not flatten the instances, so it is cut at twice their top.
  const double highest = std::ranges::max(cells, {}, &PlotColumn::demand).demand;
  top = std::max(top, static_cast<int>(std::ceil(std::min(highest, 2.0 * top))));
  const int per_row = (top + plot_rows_max - 1) / plot_rows_max;
  const int rows = (top + per_row - 1) / per_row;
  const auto row_of = [&](double value) {
    return static_cast<int>(std::min<double>(std::ceil(value / per_row), rows));
  };
  std::string out;
  for (int row = rows; row >= 1; --row) {
    std::string text = fmt::format("  {:4} |", row * per_row);
    for (const PlotColumn& cell : cells) {
      if (row_of(cell.demand) == row) {
        text += cell.demand > cell.ready ? '!' : '*';
      } else {
        text += row <= row_of(cell.ready) ? ':' : row <= row_of(cell.desired) ? '.' : ' ';
      }
    }
    out += text.erase(text.find_last_not_of(' ') + 1) + "\n";
  }
  out += "     0 +";
  for (const PlotColumn& cell : cells) out += cell.demand < 0 ? '?' : '-';
  const std::size_t labels = begin.size() + end.size();
  const std::string gap(std::max(cells.size(), labels + 2) - labels, ' ');
  return out + "\n        " + begin + gap + end +
         "\n  * demand   ! demand above ready   : ready   . starting   ? no metric\n";
}

}  // namespace cierzo::ctl
