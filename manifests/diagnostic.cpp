#include "manifests/diagnostic.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <map>
#include <tuple>

#include "manifests/join.hpp"
#include "manifests/lookalikes.hpp"
#include "manifests/nearest.hpp"

namespace cierzo::manifests {

namespace {

constexpr std::size_t accepted_shown_max = 16;  // A longer list is not shown.

}  // namespace

std::string to_string(const Position& at) {
  std::string text = at.file;
  if (at.line > 0) {
    if (!text.empty()) text += ':';
    text += std::to_string(at.line) + ':' + std::to_string(at.column);
  }
  return text;
}

std::string to_string(const Diagnostic& diagnostic) {
  std::string text = to_string(diagnostic.at);
  if (!text.empty()) text += ": ";
  if (diagnostic.severity == Severity::warning) text += "warning: ";
  text += diagnostic.what;
  if (!diagnostic.expected.empty()) text += ": " + diagnostic.expected;
  if (!diagnostic.nearest.empty()) text += "; did you mean '" + diagnostic.nearest + "'?";
  if (!diagnostic.accepted.empty()) text += " (accepted: " + join(diagnostic.accepted, ", ") + ")";
  return reveal_hidden_characters(text);
}

Diagnostic error_at(Position at, std::string what, std::string expected) {
  return {std::move(at), std::move(what), std::move(expected)};
}

Diagnostic warning(Position at, std::string what, std::string expected) {
  return {std::move(at), std::move(what), std::move(expected), {}, {}, Severity::warning};
}

Diagnostic name_too_long(Position at, std::string_view kind, std::string_view name) {
  return error_at(std::move(at), fmt::format("{} is too long", kind),
                  fmt::format("at most {} bytes, got {}", name_max, name.size()));
}

Diagnostic unknown_name(Position at, std::string what, std::string_view name,
                        std::vector<std::string> known, std::string expected) {
  Diagnostic result = error_at(std::move(at), std::move(what), std::move(expected));
  result.nearest = nearest(name, known).value_or("");
  // The words of other tools.
  static const std::map<std::string_view, std::string> synonyms = {
      {"memory", "vm_mem"}, {"mem", "vm_mem"},    {"ram", "vm_mem"},
      {"cpus", "vm_ncpu"},  {"cores", "vm_ncpu"}, {"disks", "volumes"}};
  for (const auto& [theirs, ours] : synonyms) {
    if (name == theirs && std::ranges::count(known, ours) > 0) result.nearest = ours;
  }
  const std::size_t colon = name.find(':');
  if (colon != name.npos && name.substr(colon, 2) != "::") {
    result.expected += "; add a space after ':'";
  }
  if (known.size() <= accepted_shown_max) result.accepted = std::move(known);
  return result;
}

bool has_errors(const std::vector<Diagnostic>& diagnostics) {
  return std::ranges::any_of(diagnostics,
                             [](const Diagnostic& d) { return d.severity == Severity::error; });
}

void sort_and_truncate(std::vector<Diagnostic>& diagnostics) {
  std::stable_sort(diagnostics.begin(), diagnostics.end(),
                   [](const Diagnostic& a, const Diagnostic& b) {
                     return std::tie(a.at.file, a.at.line, a.at.column) <
                            std::tie(b.at.file, b.at.line, b.at.column);
                   });
  if (diagnostics.size() <= diagnostics_max) return;
  // The notice is an error if any diagnostic is, so that warnings cannot hide a dropped error.
  const std::size_t cut = diagnostics.size() - diagnostics_max;
  const bool errors = has_errors(diagnostics);
  const Position at = diagnostics[diagnostics_max].at;
  diagnostics.resize(diagnostics_max);
  diagnostics.push_back(error_at(at, fmt::format("{} more problems are not shown", cut)));
  if (!errors) diagnostics.back().severity = Severity::warning;
}

}  // namespace cierzo::manifests
