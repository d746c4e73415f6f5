#include <fmt/core.h>

#include <algorithm>
#include <sstream>

#include "manifests/ascii.hpp"
#include "manifests/print.hpp"
#include "manifests/scalar.hpp"
#include "manifests/utf8.hpp"

namespace cierzo::manifests {

namespace {

constexpr std::size_t flow_width_max = 80;  // A longer collection is printed in block style.

// With letters and digits, these need no quotes anywhere in YAML. A string of them can still look
// like a number, a boolean or a date.
constexpr std::string_view safe_characters = "_-./@+";

bool looks_like_boolean(const std::string& text) {
  return parse_boolean(text).has_value() || consists_of(text.size() == 1 ? text : "", "ynYN");
}

bool is_plain(const std::string& text) {
  if (!is_alnum_or(text, safe_characters)) return false;
  const char first = text.front();
  // An IP address has too many dots to be a number, but 1_000 and 2012-06-14 need quotes.
  if (is_digit(first) && std::count(text.begin(), text.end(), '.') < 2) return false;
  if (!is_alnum(first) && first != '/' && first != '_') return false;
  return !looks_like_boolean(text) && read_plain_scalar(text).get<std::string>() != nullptr;
}

std::string yaml_escape(std::string_view character) {
  if (character == "\"" || character == "\\") return "\\" + std::string(character);
  if (character == "\n") return "\\n";
  if (character == "\t") return "\\t";
  const auto last = static_cast<unsigned char>(character.back());
  // The second condition is U+0080 to U+009F, which include a line break.
  if (is_control(character[0]) || (character[0] == '\xC2' && last < 0xa0)) {
    return fmt::format("\\x{:02x}", last);
  }
  if (character == "\xE2\x80\xA8") return "\\u2028";  // Line separator.
  if (character == "\xE2\x80\xA9") return "\\u2029";  // Paragraph separator.
  if (character == "\xEF\xBB\xBF") return "\\ufeff";
  return std::string(character);
}

std::string yaml_string(const std::string& text) {
  std::string out = "\"";
  for (std::string_view rest = text; !rest.empty();) {
    const std::size_t length = std::max<std::size_t>(1, utf8_length(rest));
    out += yaml_escape(rest.substr(0, length));
    rest.remove_prefix(length);
  }
  return out + "\"";
}

std::string string_text(const std::string& text) {
  return is_plain(text) ? text : yaml_string(text);
}

// Puppet allows a space after a minus.
std::string typed_number(const Value& value) {
  std::string text = value.typed;
  std::erase_if(text, [](char c) { return c == ' ' || is_control(c); });
  return text;
}

// Prints a value on one line.
std::string flow(const Value& value) {
  return to_line(value, {"null", ": ", string_text, string_text, typed_number});
}

// True for a text of several lines that a literal block (|) reproduces without further indicators.
bool is_literal_block(const Value& value) {
  const auto* text = value.get<std::string>();
  if (!text || text->find('\n') + 1 >= text->size() || !text->contains('\n')) return false;
  if (text->front() == ' ' || text->front() == '\n' || text->ends_with("\n\n")) return false;
  if (text->contains(" \n") || text->back() == ' ') return false;
  return std::ranges::all_of(*text, [](char c) { return c == '\n' || (c >= ' ' && c <= '~'); });
}

// True for a scalar, and for a short collection that contains no other collection.
bool fits_on_line(const Value& value) {
  const auto* array = value.get<Array>();
  const auto* hash = value.get<Hash>();
  if (array && std::ranges::any_of(*array, &Value::is_collection)) return false;
  if (hash && std::ranges::any_of(*hash, &Value::is_collection, &Entry::value)) return false;
  if (hash && std::ranges::any_of(*hash, is_literal_block, &Entry::value)) return false;
  return !value.is_collection() || flow(value).size() <= flow_width_max;
}

void append_block(std::string& out, const Value& value, std::size_t indent);

// Appends the value that follows "key:" or "-", on the same line or as an indented block.
void append_below(std::string& out, const Value& value, std::size_t indent) {
  if (is_literal_block(value)) {
    const std::string& text = *value.get<std::string>();
    out += text.back() == '\n' ? " |\n" : " |-\n";
    std::istringstream lines(text);
    for (std::string line; std::getline(lines, line);) {
      out += std::string(line.empty() ? 0 : indent + 2, ' ') + line + '\n';
    }
  } else if (fits_on_line(value)) {
    out += ' ' + flow(value) + '\n';
  } else {
    out += '\n';
    append_block(out, value, indent + 2);
  }
}

void append_block(std::string& out, const Value& value, std::size_t indent) {
  if (const auto* array = value.get<Array>(); array != nullptr && !array->empty()) {
    for (const Value& item : *array) {
      out += std::string(indent, ' ') + '-';
      append_below(out, item, indent);
    }
  } else if (const auto* hash = value.get<Hash>(); hash != nullptr && !hash->empty()) {
    for (const Entry& entry : *hash) {
      out += std::string(indent, ' ') + string_text(entry.key) + ':';
      append_below(out, entry.value, indent);
    }
  } else {
    out += std::string(indent, ' ') + flow(value) + '\n';
  }
}

}  // namespace

std::string to_yaml(const Value& value) {
  std::string out;
  append_block(out, value, 0);
  return out;
}

std::string print_yaml(const std::vector<Declaration>& declarations) {
  std::vector<std::string> types;  // In order of first declaration.
  for (const Declaration& declaration : declarations) {
    if (std::find(types.begin(), types.end(), declaration.type) == types.end()) {
      types.push_back(declaration.type);
    }
  }
  std::string out;
  for (const std::string& type : types) {
    out += string_text(type) + ":\n";
    for (const Declaration& declaration : declarations) {
      if (declaration.type != type) continue;
      out += "  " + string_text(declaration.title) + ':';
      if (declaration.attributes.empty()) {
        out += " {}\n";
      } else {
        out += '\n';
        append_block(out, Value{declaration.attributes}, 4);
      }
    }
  }
  return out.empty() ? "{}\n" : out;
}

}  // namespace cierzo::manifests
