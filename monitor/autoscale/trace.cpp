#include "monitor/autoscale/trace.hpp"

#include <algorithm>

#include "manifests/number.hpp"
#include "resources/autoscale/metric_values.hpp"

namespace cierzo {
namespace {

struct TraceField {
  std::string_view text;
  int column = 1;
};

std::vector<TraceField> split_fields(std::string_view line) {
  constexpr std::string_view separators = ", \t\r";
  std::vector<TraceField> fields;
  for (std::size_t at = line.find_first_not_of(separators); at != line.npos;) {
    const std::size_t end = std::min(line.find_first_of(separators, at), line.size());
    fields.push_back({line.substr(at, end - at), static_cast<int>(at) + 1});
    at = line.find_first_not_of(separators, end);
  }
  return fields;
}

class TraceReader {
 public:
  TraceReader(const std::string& file, manifests::Diagnostic& error) : file_(file), error_(error) {}

  std::optional<Trace> read(std::string_view text) {
    if (text.starts_with("\xef\xbb\xbf")) text.remove_prefix(3);  // Spreadsheets write this mark.
    while (!text.empty() && ok_) {
      const std::string_view line = text.substr(0, text.find('\n'));
      text.remove_prefix(std::min(line.size() + 1, text.size()));
      ++line_;
      read_line(line);
    }
    if (ok_) finish();
    return ok_ ? std::optional(std::move(trace_)) : std::nullopt;
  }

 private:
  void fail(int column, const std::string& what, const std::string& expected) {
    if (ok_) error_ = manifests::error_at({file_, line_, column}, what, expected);
    ok_ = false;
  }

  double number(const TraceField& field, const std::string& what, double least, double most) {
    const auto value = manifests::parse_double(field.text);
    if (value && *value >= least && *value <= most) return *value;
    fail(field.column, what,
         "must be a number from " + format_metric(least) + " to " + format_metric(most) + ", got " +
             manifests::shown({std::string(field.text), {}}));
    return 0;
  }

  void read_line(std::string_view line) {
    const std::vector<TraceField> fields = split_fields(line);
    if (fields.empty()) return;
    if (fields[0].text.starts_with(';') || fields[0].text.starts_with('#')) {
      const bool has_size = fields.size() >= 3 && fields[1].text == "MaxProcs:";
      if (has_size) trace_.processors = static_cast<int>(number(fields[2], "MaxProcs", -1, 1e8));
      return;
    }
    const bool is_first = !is_csv_.has_value();
    if (is_first) is_csv_ = line.contains(',');
    if (!*is_csv_) return read_job(fields);
    if (!is_first || manifests::parse_double(fields[0].text)) read_sample(fields);
  }

  void read_sample(const std::vector<TraceField>& fields) {
    if (fields.size() != 2) return fail(1, "a line", "must be SECOND,VALUE");
    const double second = number(fields[0], "the second", 0, 1e11);
    const double value = number(fields[1], "the value", 0, 1e15);
    auto& samples = trace_.samples;
    if (!samples.empty() && second <= samples.back().begin) {
      return fail(fields[0].column, "the second", "must be later than that of the line before");
    }
    if (!samples.empty()) samples.back().end = second;
    const double length = samples.empty() ? 0 : second - samples.back().begin;
    samples.push_back({second, second + length, value});
  }

  // The fields are the number, submit time, wait, run time, processors, CPU time, memory and the
  // requested processors. -1 means unknown.
  void read_job(const std::vector<TraceField>& fields) {
    if (fields.size() < 5) {
      return fail(1, "a line", "must be SECOND,VALUE (CSV) or a job with 18 fields (SWF)");
    }
    const double submitted = number(fields[1], "the submit time", -1, 1e11);
    const double runs = number(fields[3], "the run time", -1, trace_seconds_max);
    double processors = number(fields[4], "the number of processors", -1, 1e8);
    if (processors < 1 && fields.size() > 7) {
      processors = number(fields[7], "the number of requested processors", -1, 1e8);
    }
    if (submitted < 0 || runs <= 0 || processors < 1) return;
    trace_.jobs.push_back({submitted, runs, static_cast<int>(processors)});
  }

  void finish() {
    line_ = 0;
    auto& [samples, jobs, processors] = trace_;
    if (samples.size() < 2 && jobs.empty()) {
      return fail(0, "the trace", "needs at least two lines of SECOND,VALUE or one job");
    }
    std::ranges::stable_sort(jobs, {}, &TraceJob::submitted);
    const double first = jobs.empty() ? samples.front().begin : jobs.front().submitted;
    const double last = jobs.empty() ? samples.back().end : jobs.back().submitted;
    if (last - first > trace_seconds_max) {
      return fail(0, "the trace", "is longer than 5 years; its times must be in seconds");
    }
    for (TraceSample& sample : samples)
      sample = {sample.begin - first, sample.end - first, sample.value};
    for (TraceJob& job : jobs) {
      job.submitted -= first;
      processors = std::max(processors, job.processors);
    }
  }

  const std::string& file_;
  manifests::Diagnostic& error_;
  Trace trace_;
  std::optional<bool> is_csv_;
  int line_ = 0;
  bool ok_ = true;
};

}  // namespace

std::optional<Trace> parse_trace(std::string_view text, const std::string& file,
                                 manifests::Diagnostic& error) {
  return TraceReader(file, error).read(text);
}

}  // namespace cierzo
