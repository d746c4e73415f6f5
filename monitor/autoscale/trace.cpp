#include "monitor/autoscale/trace.hpp"

#include <algorithm>
#include <ranges>
#include <utility>

#include "manifests/ascii.hpp"
#include "manifests/number.hpp"
#include "manifests/text_file.hpp"
#include "resources/autoscale/metric_values.hpp"
#include "resources/common/csv.hpp"

namespace cierzo {
namespace {

constexpr std::size_t no_column = std::string_view::npos;

std::vector<CsvField> split_at_spaces(std::string_view line) {
  std::vector<CsvField> fields;
  for (std::size_t at = line.find_first_not_of(" \t"); at != line.npos;) {
    const std::size_t end = std::min(line.find_first_of(" \t", at), line.size());
    fields.push_back({std::string(line.substr(at, end - at)), at});
    at = line.find_first_not_of(" \t", end);
  }
  return fields;
}

bool is_number(const CsvField& field) {
  return manifests::consists_of(field.text, "0123456789.,-+eE") &&
         field.text.find_first_of(manifests::decimal_digits) != field.text.npos;
}

// The comments of SWF begin with a semicolon, and its jobs are 18 numbers between spaces.
bool is_swf(std::string_view text) {
  for (const auto line : std::views::split(text, '\n')) {
    const std::vector<CsvField> fields = split_at_spaces(std::string_view(line));
    if (fields.empty() || fields[0].text.starts_with(';') || fields[0].text.starts_with('#'))
      continue;
    return fields.size() >= 5 && manifests::parse_double(fields[0].text) &&
           manifests::parse_double(fields[1].text);
  }
  return false;
}

class TraceReader {
 public:
  TraceReader(std::string_view text, const std::string& file, manifests::Diagnostic& error)
      : text_(text), file_(file), error_(error) {}

  std::optional<Trace> read(const std::string& metric) {
    is_swf(text_) ? read_jobs() : read_samples(metric);
    if (ok_) finish();
    return ok_ ? std::optional(std::move(trace_)) : std::nullopt;
  }

 private:
  // `offset` counts from `line_begin_`. It is npos for the whole file.
  void fail(std::size_t offset, const std::string& what, const std::string& expected) {
    if (!std::exchange(ok_, false)) return;
    error_ = manifests::error_at(
        offset == text_.npos
            ? manifests::Position{file_}
            : manifests::position_after(text_.substr(0, line_begin_ + offset), file_),
        what, expected);
  }

  double number(const CsvField& field, const std::string& what, double least, double most) {
    std::string text = field.text;
    if (const std::size_t mark = text.find_first_of(has_decimal_commas_ ? ",." : ",");
        mark != text.npos) {
      if (mark >= 1 && mark <= 3 && text.size() == mark + 4 && text.front() != '0')
        fail(field.offset, what,
             "'" + text + "' is ambiguous; remove the thousands separator, or add a decimal");
      text[mark] = '.';
    }
    const auto value = manifests::parse_double(text);
    if (value && *value >= least && *value <= most) return *value;
    fail(field.offset, what,
         "must be a number from " + format_metric(least) + " to " + format_metric(most) + ", got " +
             manifests::shown({field.text, {}}));
    return 0;
  }

  void read_jobs() {
    for (const auto line : std::views::split(text_, '\n')) {
      line_begin_ = static_cast<std::size_t>(line.begin() - text_.begin());
      const std::vector<CsvField> fields = split_at_spaces(std::string_view(line));
      if (!ok_ || fields.empty()) continue;
      if (!fields[0].text.starts_with(';') && !fields[0].text.starts_with('#')) {
        read_job(fields);
      } else if (fields.size() >= 3 && fields[1].text == "MaxProcs:") {
        trace_.processors = static_cast<int>(number(fields[2], "MaxProcs", -1, 1e8));
      }
    }
  }

  // The last row without a number is the header. Any before it are titles.
  void read_samples(const std::string& metric) {
    CsvRow header;
    std::string_view separator;
    for (std::size_t at = 0; ok_ && (at = find_csv_row(text_, at)) < text_.size();) {
      if (trace_.samples.empty()) separator = find_csv_separator(text_, at);
      const CsvRow row = read_csv_row(text_, at, separator);
      const bool is_comment = text_[at] == ';' && std::ranges::none_of(row.fields, is_number);
      at = row.end;
      if (is_comment) continue;
      if (trace_.samples.empty()) {
        const bool is_title = row.fields.size() < 2 && !is_number(row.field(0));
        if (is_title) continue;
        if (std::ranges::none_of(row.fields, is_number)) {
          header = row;
          continue;
        }
        has_decimal_commas_ = separator == ";";
        choose_columns(header, row, metric);
      }
      read_sample(row, std::max<std::size_t>(2, header.fields.size()));
    }
  }

  void choose_columns(const CsvRow& header, const CsvRow& first, const std::string& metric) {
    static constexpr std::string_view times[] = {"second", "seconds",   "sec",     "s",    "t",
                                                 "time",   "timestamp", "elapsed", "epoch"};
    static constexpr std::string_view other_units[] = {
        "ms",      "millisecond", "milliseconds", "min", "minute",
        "minutes", "hour",        "hours",        "day", "days"};
    std::vector<std::size_t> named, numeric;
    if (header.fields.size() > 2 &&
        std::ranges::none_of(header.fields, [](const CsvField& heading) {
          return std::ranges::contains(times, column_name(heading));
        }))
      return fail(header.field(0).offset, "the header", "name the column of times `second`");
    for (const auto [index, heading] : std::views::enumerate(header.fields) | std::views::reverse) {
      if (std::ranges::contains(times, column_name(heading)))
        second_column_ = static_cast<std::size_t>(index);
    }
    if (const CsvField time = header.field(second_column_);
        std::ranges::contains(other_units, column_name(time)))
      return fail(time.offset, "the header", "the times must be in seconds");
    for (std::size_t column = 0; column < std::max<std::size_t>(2, header.fields.size());
         ++column) {
      if (column == second_column_) continue;
      const std::string name = column_name(header.field(column));
      if (name == "value" || name == column_name({metric}) ||
          name + "persecond" == column_name({metric}))
        named.push_back(column);
      if (is_number(first.field(column)) || header.fields.size() <= 2) numeric.push_back(column);
    }
    const std::vector<std::size_t>& candidates = named.empty() ? numeric : named;
    if (candidates.size() == 1) {
      value_column_ = candidates.front();
      is_only_number_ = named.empty();
    } else {
      fail(header.field(0).offset, "the header", "name the column to replay `value`");
    }
  }

  void read_sample(const CsvRow& row, std::size_t columns) {
    if (row.fields.size() < 2 || row.fields.size() > columns || row.open_quote != no_column) {
      return fail(row.field(0).offset, "a line",
                  "must be SECOND,VALUE, or have the columns of a header");
    }
    if (is_only_number_ && std::ranges::count_if(row.fields, is_number) > 2)
      return fail(row.field(0).offset, "a line",
                  "has several values; in the header, name one `value`");
    const CsvField time = row.field(second_column_);
    const double second = number(time, "the second", 0, 1e11);
    const double value = number(row.field(value_column_), "the value", 0, 1e15);
    auto& samples = trace_.samples;
    if (!samples.empty() && second <= samples.back().begin) {
      return fail(time.offset, "the second", "must be later than that of the line before");
    }
    if (!samples.empty()) samples.back().end = second;
    const double length = samples.empty() ? 0 : second - samples.back().begin;
    samples.push_back({second, second + length, value});
  }

  // The fields are the number, submit time, wait, run time, processors, CPU time, memory and the
  // requested processors. -1 means unknown.
  void read_job(const std::vector<CsvField>& fields) {
    if (fields.size() < 5) {
      return fail(0, "a line", "must be SECOND,VALUE (CSV) or a job with 18 fields (SWF)");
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
    auto& [samples, jobs, processors] = trace_;
    if (samples.size() < 2 && jobs.empty()) {
      return fail(text_.npos, "the trace", "needs at least two lines of SECOND,VALUE or one job");
    }
    std::ranges::stable_sort(jobs, {}, &TraceJob::submitted);
    const double first = jobs.empty() ? samples.front().begin : jobs.front().submitted;
    const double last = jobs.empty() ? samples.back().end : jobs.back().submitted;
    if (last - first > trace_seconds_max) {
      return fail(text_.npos, "the trace", "is longer than 5 years; its times must be in seconds");
    }
    for (TraceSample& sample : samples)
      sample = {sample.begin - first, sample.end - first, sample.value};
    for (TraceJob& job : jobs) {
      job.submitted -= first;
      processors = std::max(processors, job.processors);
    }
  }

  const std::string_view text_;
  const std::string& file_;
  manifests::Diagnostic& error_;
  Trace trace_;
  std::size_t line_begin_ = 0;  // The offsets of an SWF line count from here.
  std::size_t second_column_ = 0, value_column_ = 1;
  bool is_only_number_ = false;      // The value column was chosen because the others have text.
  bool has_decimal_commas_ = false;  // A point can then be a thousands separator.
  bool ok_ = true;
};

}  // namespace

std::optional<Trace> parse_trace(std::string_view text, const std::string& file,
                                 manifests::Diagnostic& error, const std::string& metric) {
  return TraceReader(text, file, error).read(metric);
}

}  // namespace cierzo
