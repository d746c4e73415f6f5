// Parses a strict subset of YAML into a tree with positions, for manifests, types, image sidecars
// and the agent's configuration. No other code uses yaml-cpp.
//
// yaml-cpp's Node hides common errors: it ignores duplicate keys, reads `010` as 8 and a quoted '3'
// as a number, and shares state between aliases. This parser uses its events instead. It rejects
// duplicate or non-scalar keys, tags other than !!str, nesting beyond nesting_max, more than
// text_max bytes, NUL and invalid UTF-8. It expands aliases.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "manifests/diagnostic.hpp"
#include "manifests/value.hpp"

namespace cierzo::manifests {

struct YamlEntry;

struct YamlNode {
  enum class Kind { null, scalar, sequence, mapping };

  Kind kind{Kind::null};
  std::string text{};  // A scalar's text, with escapes resolved.
  bool quoted{false};  // A quoted or block scalar, which is always a string.
  Position at{};
  std::vector<YamlNode> children;  // A sequence's items.
  std::vector<YamlEntry> entries;  // A mapping's entries, in text order.
  bool is_blank{false};            // A null that is not spelled out.

  // Returns null if the key is missing or this is not a mapping.
  [[nodiscard]] const YamlNode* find(std::string_view key) const;
};

struct YamlEntry {
  std::string key{};
  Position at{};  // The key's position.
  YamlNode value{};
};

struct YamlTree {
  YamlNode root{};  // Null for an empty text.
  std::vector<Diagnostic> diagnostics{};
  // For a text that another program reads: the first diagnostic that any YAML parser would raise,
  // and the first key that replaces an earlier one there. The rest only concerns our subset.
  std::optional<Diagnostic> syntax_error{}, duplicate_key{};

  [[nodiscard]] bool ok() const { return !has_errors(diagnostics); }
};

// Does not throw. After a syntax error, the root holds what was parsed before it. `typos` applies
// to what YAML accepts but nobody means: a last line without a colon, which becomes a key without a
// value, curly quotes and hidden spaces. Only one document may have content.
[[nodiscard]] YamlTree parse_yaml_tree(std::string_view text, std::string file_name,
                                       Severity typos = Severity::error);
// The same for any number of documents, which are the children of the root.
[[nodiscard]] YamlTree parse_yaml_documents(std::string_view text, std::string file_name,
                                            Severity typos = Severity::error);

// Converts a node to a Value. A plain scalar is a boolean (true, false), a number (decimal, 0x1f,
// 0o17, 1.5, 1e3) or else a string, such as `yes`, `10.0.0.1`, `5s` and a number out of range.
[[nodiscard]] Value yaml_value(const YamlNode& node);

// Reports each key below `path` that has no value, unless it is a name in a list of attributes,
// outputs, roles or users.
void report_blank_values(const YamlNode& node, const std::string& path, Severity severity,
                         std::vector<Diagnostic>& diagnostics);

}  // namespace cierzo::manifests
