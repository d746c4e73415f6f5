#include "manifests/parse.hpp"

#include <utility>

#include "manifests/text_file.hpp"

namespace cierzo::manifests {

namespace {

// Skips leading white space and comment lines.
std::string_view skip_comments(std::string_view text) {
  for (;;) {
    const std::size_t first = text.find_first_not_of(" \t\r\n");
    if (first == std::string_view::npos) return {};
    text.remove_prefix(first);
    if (text[0] != '#') return text;
    const std::size_t end = text.find('\n');
    if (end == std::string_view::npos) return {};
    text.remove_prefix(end);
  }
}

// YAML begins with "key:", a quote, a dash or a brace; Puppet with "type {", "Type {" or "$name =".
bool looks_like_yaml(std::string_view text) {
  text = skip_comments(text);
  if (text.empty() || std::string_view("\"'-{[%").contains(text[0])) return true;
  if (text.starts_with("x-")) return true;  // The key of shared settings; no type has a hyphen.
  const std::size_t colon = text.substr(0, text.find('\n')).find(':');
  if (colon == std::string_view::npos || !is_type_name(text.substr(0, colon))) return false;
  return colon + 1 == text.size() || std::string_view(" \t\r\n").contains(text[colon + 1]);
}

}  // namespace

Syntax syntax_of(std::string_view text, std::string_view file_name) {
  if (has_ending(file_name, ".pp")) return Syntax::puppet;
  if (has_ending(file_name, ".yaml") || has_ending(file_name, ".yml")) return Syntax::yaml;
  return looks_like_yaml(plain_text(text)) ? Syntax::yaml : Syntax::puppet;
}

Parsed parse(std::string_view text, std::string file_name) {
  return syntax_of(text, file_name) == Syntax::yaml ? parse_yaml(text, std::move(file_name))
                                                    : parse_puppet(text, std::move(file_name));
}

}  // namespace cierzo::manifests
