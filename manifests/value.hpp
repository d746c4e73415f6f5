// The parsed but unvalidated content of a manifest: values with their positions. Both syntaxes
// produce these structures, so later code does not depend on the syntax. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

namespace cierzo::manifests {

// A position in a file. Lines and columns count from 1, and columns count Unicode code points. Line
// 0 means the whole file.
struct Position {
  std::string file{};
  int line{0};
  int column{0};

  // False for what Cierzo has stored, which must stay valid when a check for typos is added.
  [[nodiscard]] bool is_in_text() const { return line > 0; }
};

struct Value;
struct Entry;
using Array = std::vector<Value>;
using Hash = std::vector<Entry>;  // In text order, with unique keys.

struct Value {
  // monostate is Puppet's `undef` and YAML's null. Strings are valid UTF-8 without NUL, doubles are
  // finite, and the nesting depth is at most value_nesting_max.
  std::variant<std::monostate, bool, std::int64_t, double, std::string, Array, Hash> data;
  Position at{};
  // The source text of a number or a boolean, which a string attribute gets: "2.10", "True".
  std::string typed{};

  // Equality ignores positions and source texts, but not the order of keys.
  friend bool operator==(const Value& a, const Value& b);

  template <class T>
  [[nodiscard]] const T* get() const {
    return std::get_if<T>(&data);
  }
  [[nodiscard]] bool is_null() const { return data.index() == 0; }
  // True for YAML's 010, which is a string, and as a number 8 or 10 depending on the parser.
  [[nodiscard]] bool is_ambiguous_number() const { return get<std::string>() && !typed.empty(); }
  [[nodiscard]] bool is_collection() const { return get<Array>() || get<Hash>(); }
};

struct Entry {
  std::string key{};
  Value value{};
  Position at{};  // The key's position. The value has its own.

  friend bool operator==(const Entry& a, const Entry& b);
};

struct Declaration {
  std::string type{};   // Such as "web"; see is_type_name().
  std::string title{};  // Never empty.
  Hash attributes{};
  Position at{};  // The title's position.
  // False if the declaration has a syntax error, which may have hidden some of its attributes.
  bool complete{true};
  Position type_at{};  // The type name's position.

  friend bool operator==(const Declaration& a, const Declaration& b);
};

inline constexpr std::size_t text_max = 1024 * 1024;  // Bytes of one file.
inline constexpr std::size_t name_max = 128;          // Bytes of a title, attribute name or key.
inline constexpr int nesting_max = 32;                // Nesting depth of a YAML file.
// Nesting depth of one attribute's value in either syntax. YAML uses three levels above it.
inline constexpr int value_nesting_max = nesting_max - 3;

// Both functions return null if the key is missing.
[[nodiscard]] const Value* find(const Hash& hash, std::string_view key);
[[nodiscard]] const Entry* find_entry(const Hash& hash, std::string_view key);

// Names the kind of a value for a message: "undef", "a number", "a hash".
[[nodiscard]] std::string_view kind_name(const Value& value);

// The parts of a one-line notation that differ between YAML, Puppet and messages.
struct Notation {
  std::string_view null, arrow;  // `arrow` separates a key from its value.
  std::string (*string)(const std::string&);
  std::string (*key)(const std::string&);
  std::string (*typed)(const Value&) = nullptr;  // Prints a value that has a source text.
};
[[nodiscard]] std::string to_line(const Value& value, const Notation& notation);
// For a Notation that does not quote.
[[nodiscard]] inline std::string verbatim(const std::string& text) { return text; }
[[nodiscard]] inline std::string as_typed(const Value& value) { return value.typed; }

// Returns the elements of an array. Any other value counts as a list of one.
[[nodiscard]] Array as_list(const Value& value);

// Formats a value for a message: one truncated line, with strings in single quotes.
[[nodiscard]] std::string shown(const Value& value);

// A name matches [a-z][A-Za-z0-9_]*. A type name can join several with "::", and must not be one of
// Puppet's reserved words.
[[nodiscard]] bool is_type_name(std::string_view text);
[[nodiscard]] bool is_attribute_name(std::string_view text);

inline constexpr std::string_view role_name_rule =
    "a role's name must consist of lowercase letters and digits, and begin with a letter";

// True if the name suggests a password, secret or token, whose value no message may quote.
[[nodiscard]] bool is_secret_name(std::string_view name);

}  // namespace cierzo::manifests
