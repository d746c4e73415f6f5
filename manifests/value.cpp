#include "manifests/value.hpp"

#include <algorithm>
#include <array>

#include "manifests/ascii.hpp"
#include "manifests/join.hpp"
#include "manifests/number.hpp"

namespace cierzo::manifests {

namespace {

constexpr std::size_t shown_max = 60;  // Bytes of a value that a message shows.

// Puppet's reserved words, which cannot name a type.
constexpr std::array<std::string_view, 27> reserved{
    "and",      "application", "attr",     "case",        "class", "consumes", "default",
    "define",   "else",        "elsif",    "environment", "false", "function", "if",
    "import",   "in",          "inherits", "node",        "or",    "plan",     "private",
    "produces", "site",        "true",     "type",        "undef", "unless"};

std::string quote_for_message(const std::string& value) {
  std::string text = "'" + value + "'";
  std::ranges::replace_if(text, is_control, ' ');
  return text;
}

}  // namespace

bool operator==(const Value& a, const Value& b) { return a.data == b.data; }
bool operator==(const Entry& a, const Entry& b) { return a.key == b.key && a.value == b.value; }
bool operator==(const Declaration& a, const Declaration& b) {
  return a.type == b.type && a.title == b.title && a.attributes == b.attributes;
}

const Entry* find_entry(const Hash& hash, std::string_view key) {
  const auto found = std::ranges::find(hash, key, &Entry::key);
  return found == hash.end() ? nullptr : &*found;
}

const Value* find(const Hash& hash, std::string_view key) {
  const Entry* entry = find_entry(hash, key);
  return entry == nullptr ? nullptr : &entry->value;
}

std::string_view kind_name(const Value& value) {
  constexpr std::array names{"undef",    "a boolean", "a number", "a number",
                             "a string", "an array",  "a hash"};
  static_assert(names.size() == std::variant_size_v<decltype(value.data)>);
  return names[value.data.index()];
}

std::string to_line(const Value& value, const Notation& notation) {
  const auto item = [&](const Value& element) { return to_line(element, notation); };
  const auto entry = [&](const Entry& member) {
    return notation.key(member.key).append(notation.arrow) + item(member.value);
  };
  if (notation.typed && !value.typed.empty()) return notation.typed(value);
  if (const auto* flag = value.get<bool>()) return *flag ? "true" : "false";
  if (const auto* number = value.get<std::int64_t>()) return std::to_string(*number);
  if (const auto* number = value.get<double>()) return print_double(*number);
  if (const auto* text = value.get<std::string>()) return notation.string(*text);
  if (const auto* array = value.get<Array>()) return "[" + join(*array, ", ", item) + "]";
  if (const auto* hash = value.get<Hash>()) return "{" + join(*hash, ", ", entry) + "}";
  return std::string(notation.null);
}

Array as_list(const Value& value) {
  return value.get<Array>() ? *value.get<Array>() : Array{value};
}

std::string shown(const Value& value) {
  std::string text = to_line(value, {"undef", " => ", quote_for_message, verbatim, as_typed});
  if (value.is_ambiguous_number() && text.size() <= shown_max)
    return text + " (a leading zero is ambiguous in YAML; remove it)";
  if (text.size() <= shown_max) return text;
  std::size_t end = shown_max;
  while (end > 0 && (static_cast<unsigned char>(text[end]) & 0xc0) == 0x80)
    --end;  // Do not split a UTF-8 character.
  return text.substr(0, end) + "…";
}

bool is_attribute_name(std::string_view text) {
  return !text.empty() && is_lower(text[0]) && std::ranges::all_of(text, is_word_character);
}

bool is_type_name(std::string_view text) {
  if (std::find(reserved.begin(), reserved.end(), text) != reserved.end()) return false;
  for (;;) {
    const std::size_t separator = text.find("::");
    if (!is_attribute_name(text.substr(0, separator))) return false;
    if (separator == std::string_view::npos) return true;
    text.remove_prefix(separator + 2);
  }
}

bool is_secret_name(std::string_view name) {
  for (const std::string_view word : {"password", "passwd", "passphrase", "secret", "token"}) {
    if (name.contains(word)) return true;
  }
  return false;
}

}  // namespace cierzo::manifests
