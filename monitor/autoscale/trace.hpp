// Recorded workloads, which replay.hpp runs through a policy. Pure.
#pragma once
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "manifests/diagnostic.hpp"

namespace cierzo {

// Times are seconds since the first entry, and never decrease.
struct TraceSample {
  double begin = 0, end = 0;
  double value = 0;
};
struct TraceJob {
  double submitted = 0, runs = 0;
  int processors = 0;
};

// Exactly one of the two lists has entries.
struct Trace {
  std::vector<TraceSample> samples;
  std::vector<TraceJob> jobs;
  int processors = 0;  // The size of the recorded machine, or else of the widest job.
};

inline constexpr double trace_seconds_max = 5 * 366 * 86400.0;

// Reads either format, and returns none with the first error in `error`.
// `text` comes from decode_text().
// - CSV: lines of SECOND,VALUE, or the columns of a header, in which the value is named `value` or
//   after `metric`, or is the only other number. A value lasts until the next line.
// - SWF, the Standard Workload Format of the Parallel Workloads Archive. Jobs without a run time or
//   without processors are left out.
[[nodiscard]] std::optional<Trace> parse_trace(std::string_view text, const std::string& file,
                                               manifests::Diagnostic& error,
                                               const std::string& metric = {});

}  // namespace cierzo
