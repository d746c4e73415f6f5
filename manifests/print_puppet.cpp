#include <fmt/core.h>

#include <algorithm>

#include "manifests/ascii.hpp"
#include "manifests/print.hpp"
#include "manifests/scalar.hpp"

namespace cierzo::manifests {

namespace {

constexpr std::size_t line_width_max = 90;  // A longer array or hash is split into lines.

// Values such as `running` are printed as bare words, as is usual in Puppet.
bool needs_no_quotes(std::string_view text) {
  return is_attribute_name(text) && is_type_name(text);
}

std::string single_quoted(std::string_view text) {
  return "'" + backslash_escaped(text, "'\\") + "'";
}

std::string double_quoted(std::string_view text) {
  std::string out = "\"";
  for (const char c : text) {
    if (c == '\n') {
      out += "\\n";
    } else if (c == '\t') {
      out += "\\t";
    } else if (is_control(c)) {
      out += fmt::format("\\u{{{:x}}}", static_cast<unsigned>(c));
    } else {
      if (c == '"' || c == '\\' || c == '$') out += '\\';
      out += c;
    }
  }
  return out + "\"";
}

// Uses single quotes unless a control character needs an escape.
std::string puppet_string(const std::string& text) {
  return std::ranges::any_of(text, is_control) ? double_quoted(text) : single_quoted(text);
}

std::string key_text(const std::string& key) {
  return needs_no_quotes(key) ? key : puppet_string(key);
}

// Puppet lacks some of YAML's forms, and would read 010 as 8. A string attribute needs the text.
std::string typed_text(const Value& value) {
  const std::string& text = value.typed;
  const bool is_same =
      (value.get<bool>() ? read_puppet_word(text) : read_puppet_number(text)).value == value;
  return is_same ? text : single_quoted(text);
}

void append_value(std::string& out, const Value& value, std::size_t indent) {
  const std::string line = to_line(value, {"undef", " => ", puppet_string, key_text, typed_text});
  const auto* array = value.get<Array>();
  const auto* hash = value.get<Hash>();
  if (line.size() <= line_width_max || !value.is_collection()) {
    out += line;
    return;
  }
  const std::string inner(indent + 2, ' ');
  out += array != nullptr ? "[\n" : "{\n";
  for (std::size_t i = 0; array != nullptr && i < array->size(); ++i) {
    out += inner;
    append_value(out, (*array)[i], indent + 2);
    out += ",\n";
  }
  for (std::size_t i = 0; hash != nullptr && i < hash->size(); ++i) {
    out += inner + key_text((*hash)[i].key) + " => ";
    append_value(out, (*hash)[i].value, indent + 2);
    out += ",\n";
  }
  out += std::string(indent, ' ') + (array != nullptr ? ']' : '}');
}

void append_declaration(std::string& out, const Declaration& declaration) {
  std::size_t longest = 0;
  for (const Entry& entry : declaration.attributes) longest = std::max(longest, entry.key.size());
  out += declaration.type + " { " + puppet_string(declaration.title) + ":\n";
  for (const Entry& entry : declaration.attributes) {
    out += "  " + entry.key + std::string(longest - entry.key.size(), ' ') + " => ";
    const auto* text = entry.value.get<std::string>();
    if (text != nullptr && needs_no_quotes(*text)) {
      out += *text;
    } else {
      append_value(out, entry.value, 2);
    }
    out += ",\n";
  }
  out += "}\n";
}

}  // namespace

std::string print_puppet(const std::vector<Declaration>& declarations) {
  std::string out;
  for (const Declaration& declaration : declarations) {
    if (!out.empty()) out += '\n';
    append_declaration(out, declaration);
  }
  return out;
}

}  // namespace cierzo::manifests
