// Plots the demand of an autoscaled role against its instances. Pure.
#pragma once

#include <string>

#include "agent/proto/api.pb.h"

namespace cierzo::ctl {

using PlotPoints = google::protobuf::RepeatedPtrField<api::AutoscalePoint>;

// Returns lines of plain ASCII, indented by two columns, or nothing for fewer than two points. A
// column that covers several points shows their maxima. `columns` is the terminal's width, or 0.
// `begin` and `end` label the time axis.
[[nodiscard]] std::string plot_scaling(const PlotPoints& points, std::size_t columns,
                                       const std::string& begin, const std::string& end);

}  // namespace cierzo::ctl
