// Converts a YAML tree of types, titles and attributes into declarations.
#include <algorithm>
#include <iterator>
#include <map>
#include <utility>

#include "manifests/ascii.hpp"
#include "manifests/number.hpp"
#include "manifests/parse.hpp"
#include "manifests/scalar.hpp"
#include "manifests/yaml_tree.hpp"

namespace cierzo::manifests {

namespace {

constexpr std::string_view attribute_name_rule =
    "an attribute name must start with a lowercase letter, followed by letters, digits and _";

class ManifestReader {
 public:
  explicit ManifestReader(std::vector<Diagnostic> diagnostics) {
    parsed_.diagnostics = std::move(diagnostics);
  }

  void read(const YamlNode& root) {
    if (root.kind != YamlNode::Kind::null && root.kind != YamlNode::Kind::mapping) {
      reject(root.at, "invalid manifest",
             "expected types with titles, as in 'torque: {mytorque: {ensure: running}}'");
    }
    for (const YamlEntry& type : root.entries) {
      if (!type.key.starts_with("x-")) read_type(type);  // An x- key only holds anchors.
    }
  }

  Parsed finish() {
    mark_incomplete();
    sort_and_truncate(parsed_.diagnostics);
    // An error in an anchored node is found once per alias, so remove the duplicates.
    const auto same = [](const Diagnostic& a, const Diagnostic& b) {
      return to_string(a) == to_string(b);
    };
    auto& all = parsed_.diagnostics;
    all.erase(std::unique(all.begin(), all.end(), same), all.end());
    return std::move(parsed_);
  }

 private:
  void reject(const Position& at, std::string what, std::string expected) {
    parsed_.diagnostics.push_back(error_at(at, std::move(what), std::move(expected)));
  }

  void read_type(const YamlEntry& type) {
    if (!is_type_name(type.key)) {
      reject(type.at, "'" + type.key + "'",
             "a type name must start with a lowercase letter, followed by letters, digits and _, "
             "and must not be a reserved word");
    }
    if (type.value.kind != YamlNode::Kind::mapping) {
      reject(type.value.kind == YamlNode::Kind::null ? type.at : type.value.at, type.key,
             "expected a mapping of titles to attributes");
    }
    // Report a missing title once, instead of one error for each attribute.
    const YamlNode* ensure = type.value.find("ensure");
    if (ensure != nullptr && ensure->kind == YamlNode::Kind::scalar) {
      return reject(type.at, type.key,
                    "the title is missing; write " + type.key +
                        ": {TITLE: {ensure: " + ensure->text + ", ...}}");
    }
    for (const YamlEntry& title : type.value.entries) read_title(type, title);
  }

  void read_title(const YamlEntry& of, const YamlEntry& title) {
    const std::string& type = of.key;
    if (title.key.empty()) reject(title.at, type, "a title must not be empty");
    const bool none = title.value.kind == YamlNode::Kind::null;  // A title without attributes.
    if (!none && title.value.kind != YamlNode::Kind::mapping) {
      reject(title.value.at, type + "." + title.key,
             "expected the attributes of '" + title.key + "', one 'name: value' per line");
    }
    Declaration declaration{type, title.key, {}, title.at, true, of.at};
    for (const YamlEntry& attribute : title.value.entries) {
      if (!is_attribute_name(attribute.key)) {
        const bool is_role = !attribute.value.entries.empty() || !attribute.value.children.empty();
        reject(attribute.at, "'" + attribute.key + "'",
               std::string(is_role ? role_name_rule : attribute_name_rule));
      }
      declaration.attributes.push_back({attribute.key, yaml_value(attribute.value), attribute.at});
    }
    report_blank_values(title.value, type + "." + title.key, Severity::error, parsed_.diagnostics);
    const auto [first, is_new] = lines_.emplace(std::pair(type, title.key), title.at.line);
    if (!is_new) {
      return reject(title.at, type + "." + title.key,
                    "duplicate resource, first on line " + std::to_string(first->second));
    }
    parsed_.declarations.push_back(std::move(declaration));
  }

  // Marks the declarations that contain an error. An error belongs to the last declaration that
  // starts before it.
  void mark_incomplete() {
    const auto place = [](const Position& at) { return std::pair(at.line, at.column); };
    for (const Diagnostic& diagnostic : parsed_.diagnostics) {
      if (diagnostic.severity != Severity::error) continue;
      const auto following = std::upper_bound(parsed_.declarations.begin(),
                                              parsed_.declarations.end(), place(diagnostic.at),
                                              [&](const auto& at, const Declaration& declaration) {
                                                return at < place(declaration.at);
                                              });
      if (following != parsed_.declarations.begin()) std::prev(following)->complete = false;
    }
  }

  Parsed parsed_{};
  std::map<std::pair<std::string, std::string>, int> lines_{};  // By type and title.
};

// A number of the YAML 1.2 core schema, split into its sign and digits.
struct Number {
  bool negative{false};
  std::string_view digits{};
};

Number split_sign(std::string_view text) {
  if (text.empty() || (text[0] != '-' && text[0] != '+')) return {false, text};
  return {text[0] == '-', text.substr(1)};
}

bool all_digits(std::string_view text) { return consists_of(text, decimal_digits); }

// [0-9]* ( \. [0-9]* )? ( [eE] [-+]? [0-9]+ )?, with a digit in front of the exponent.
bool is_decimal(std::string_view text) {
  const std::size_t exponent = text.find_first_of("eE");
  if (exponent != std::string_view::npos &&
      !all_digits(split_sign(text.substr(exponent + 1)).digits)) {
    return false;
  }
  const std::string_view mantissa = text.substr(0, exponent);
  const std::size_t point = mantissa.find('.');
  const std::string_view whole = mantissa.substr(0, point);
  const std::string_view fraction =
      point == std::string_view::npos ? std::string_view{} : mantissa.substr(point + 1);
  if (whole.empty() && fraction.empty()) return false;
  return (whole.empty() || all_digits(whole)) && (fraction.empty() || all_digits(fraction));
}

Value integer(std::string_view text, std::string_view digits, int base, bool negative) {
  const std::optional<std::int64_t> value = parse_integer(digits, base, negative);
  return value ? Value{*value, {}, std::string(text)} : Value{std::string(text)};
}

bool is_one_of(std::string_view text, std::initializer_list<std::string_view> words) {
  return std::ranges::count(words, text) > 0;
}

}  // namespace

std::optional<bool> parse_boolean(std::string_view text) {
  const std::string word = to_lowercase(std::string(text));
  if (is_one_of(word, {"true", "yes", "on"})) return true;
  return is_one_of(word, {"false", "no", "off"}) ? std::optional(false) : std::nullopt;
}

Value read_plain_scalar(std::string_view text) {
  const std::string typed(text);
  if (is_one_of(text, {"", "~", "null", "Null", "NULL"})) return {};
  if (is_one_of(text, {"true", "True", "TRUE"})) return {true, {}, typed};
  if (is_one_of(text, {"false", "False", "FALSE"})) return {false, {}, typed};
  const auto [negative, digits] = split_sign(text);
  if (text.starts_with("0x") && consists_of(text.substr(2), hex_digits)) {
    return integer(text, text.substr(2), 16, false);
  }
  if (text.starts_with("0o") && consists_of(text.substr(2), octal_digits)) {
    return integer(text, text.substr(2), 8, false);
  }
  if (all_digits(digits)) {
    if (digits.size() > 1 && digits[0] == '0') return {typed, {}, typed};
    return integer(text, digits, 10, negative);
  }
  const std::optional<double> value = is_decimal(digits) ? parse_double(digits) : std::nullopt;
  return value ? Value{negative ? -*value : *value, {}, typed} : Value{typed};
}

Value yaml_value(const YamlNode& node) {
  if (node.kind == YamlNode::Kind::null) return {{}, node.at};
  if (node.kind == YamlNode::Kind::sequence) {
    Array array;
    for (const YamlNode& child : node.children) array.push_back(yaml_value(child));
    return {std::move(array), node.at};
  }
  if (node.kind == YamlNode::Kind::mapping) {
    Hash hash;
    for (const YamlEntry& entry : node.entries) {
      hash.push_back(Entry{entry.key, yaml_value(entry.value), entry.at});
    }
    return {std::move(hash), node.at};
  }
  Value value = node.quoted ? Value{node.text} : read_plain_scalar(node.text);
  value.at = node.at;
  return value;
}

void report_blank_values(const YamlNode& node, const std::string& path, Severity severity,
                         std::vector<Diagnostic>& diagnostics) {
  for (const YamlNode& child : node.children)
    report_blank_values(child, path, severity, diagnostics);
  // A resource or a role can have such a name too.
  const bool lists_names =
      is_one_of(path.substr(path.rfind('.') + 1), {"attributes", "outputs", "roles", "users"}) &&
      std::ranges::none_of(node.entries, [](const YamlEntry& entry) {
        return is_one_of(entry.key, {"ensure", "ip", "ips", "image", "images"});
      });
  for (const YamlEntry& entry : node.entries) {
    const std::string below = path.empty() ? entry.key : path + "." + entry.key;
    report_blank_values(entry.value, below, severity, diagnostics);
    // A key with a colon lacks a space, which the error for an unknown name says.
    if (!entry.value.is_blank || lists_names || entry.key.contains(':')) continue;
    diagnostics.push_back(error_at(
        entry.at, below,
        "has no value; add one, or remove the key. A value that begins with # or & needs quotes"));
    diagnostics.back().severity = severity;
  }
}

Parsed parse_yaml(std::string_view text, std::string file_name) {
  YamlTree tree = parse_yaml_documents(text, std::move(file_name));
  ManifestReader reader(std::move(tree.diagnostics));
  for (const YamlNode& document : tree.root.children) reader.read(document);
  return reader.finish();
}

}  // namespace cierzo::manifests
