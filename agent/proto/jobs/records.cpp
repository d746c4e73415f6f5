#include "agent/proto/jobs/records.hpp"

#include <algorithm>

#include "manifests/ascii.hpp"
#include "resources/common/text.hpp"

namespace cierzo {
namespace {

constexpr int output_lines_max = 1000;
constexpr std::size_t output_line_bytes_max = 1024;

}  // namespace

std::string kind_name(jobs::Kind kind) { return manifests::to_lowercase(jobs::Kind_Name(kind)); }

void append_line(jobs::Output& output, const std::string& line) {
  if (output.lines_size() >= output_lines_max) output.mutable_lines()->DeleteSubrange(0, 1);
  output.add_lines(strip_control_characters(line.substr(0, output_line_bytes_max)));
  output.set_end(output.end() + 1);
}

void merge_output(jobs::Output& output, const jobs::Output& more) {
  const jobs::Output added = output_after(more, output.end());
  const std::uint64_t first = added.end() - static_cast<std::uint64_t>(added.lines_size());
  if (first > output.end()) {  // Lines were dropped before they could be fetched.
    output.clear_lines();
    output.set_end(first);
  }
  for (const std::string& line : added.lines()) append_line(output, line);
}

jobs::Output output_after(const jobs::Output& output, std::uint64_t count) {
  const std::uint64_t wanted = std::min(output.end() - std::min(count, output.end()),
                                        static_cast<std::uint64_t>(output.lines_size()));
  jobs::Output rest;
  rest.set_end(output.end());
  rest.mutable_lines()->Assign(output.lines().end() - static_cast<int>(wanted),
                               output.lines().end());
  return rest;
}

}  // namespace cierzo
