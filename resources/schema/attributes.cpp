#include "resources/schema/attributes.hpp"

#include <algorithm>
#include <functional>

#include "manifests/ascii.hpp"
#include "manifests/join.hpp"
#include "manifests/number.hpp"
#include "manifests/scalar.hpp"
#include "manifests/text_file.hpp"
#include "resources/desired/secrets.hpp"
#include "resources/schema/type_fields.hpp"

namespace cierzo {

using manifests::Position;
using manifests::Value;

std::string describe_valid_values(const AttributeType& attribute) {
  switch (attribute.kind) {
    case AttributeKind::string:
      if (attribute.choices.empty()) return "a string";
      return "one of " + manifests::join(attribute.choices, ", ");
    case AttributeKind::integer: {
      std::string text = "an integer";
      if (attribute.least) text += " from " + std::to_string(*attribute.least);
      if (attribute.most) text += " to " + std::to_string(*attribute.most);
      return text;
    }
    case AttributeKind::boolean:
      return "true or false";
    case AttributeKind::strings:
      return "a list of strings";
    case AttributeKind::file:
      return "the path of a text file";
    case AttributeKind::users:
      return "{NAME: SSH_KEYS} or {NAME: {ssh_keys: SSH_KEYS, uid: NUMBER}}";
    case AttributeKind::share:
      return "a size such as 20G, or an NFS export such as nas:/export/home";
  }
  return {};
}

std::optional<std::string> scalar_text(const Value& value) {
  if (value.is_null() || value.is_collection()) return std::nullopt;
  return to_line(value, {"", "", manifests::verbatim, manifests::verbatim, manifests::as_typed});
}

std::optional<std::string> canonical_text(const Value& value) {
  if (value.is_null() || value.is_collection() || value.is_ambiguous_number()) return std::nullopt;
  // `convert` quotes the integers that Puppet lacks, such as +5.
  const auto* text = value.get<std::string>();
  const Value quoted = text ? manifests::read_plain_scalar(*text) : Value{};
  return to_line(quoted.get<std::int64_t>() ? quoted : value,
                 {"", "", manifests::verbatim, manifests::verbatim});
}

std::optional<std::string> boolean_text(const Value& value) {
  const auto text = scalar_text(value);
  const auto flag = text.and_then(manifests::parse_boolean);
  return !flag ? text : *flag ? "true" : "false";
}

std::optional<std::string> attribute_text(const Value& value, const AttributeType& attribute) {
  if (attribute.secret && scalar_text(value) == stored_secret) return stored_secret;
  const AttributeKind kind = attribute.kind;
  if (kind == AttributeKind::strings) {
    const auto* array = value.get<manifests::Array>();
    if (!array) return scalar_text(value);  // A scalar counts as a list of one.
    std::string text;
    for (const Value& element : *array) {
      const auto line = scalar_text(element);
      if (!line || line->contains('\n')) return std::nullopt;
      text += (text.empty() ? "" : "\n") + *line;
    }
    return text;
  }
  const auto text = kind == AttributeKind::boolean   ? boolean_text(value)
                    : kind == AttributeKind::integer ? canonical_text(value)
                                                     : scalar_text(value);
  if (!text) return std::nullopt;
  if (kind == AttributeKind::boolean && *text != "true" && *text != "false") return std::nullopt;
  if (kind == AttributeKind::integer) {
    const auto number = manifests::parse_number<std::int64_t>(*text);
    if (!number || (attribute.least && *number < *attribute.least) ||
        (attribute.most && *number > *attribute.most)) {
      return std::nullopt;
    }
    return std::to_string(*number);
  }
  const auto& choices = attribute.choices;
  if (choices.empty() || std::ranges::contains(choices, *text)) return text;
  const auto same = canonical_text(value);  // False is the choice false.
  return same && std::ranges::contains(choices, *same) ? same : std::nullopt;
}

std::string invalid_value(const Value& value, const AttributeType& attribute) {
  return "must be " + describe_valid_values(attribute) +
         (attribute.secret ? "" : ", got " + shown(value));
}

void FieldReport::error(const Position& at, const std::string& text) const {
  all_.push_back(manifests::error_at(at, path_, text));
}

void FieldReport::warn(const Position& at, const std::string& text) const {
  all_.push_back(manifests::warning(at, path_, text));
}

void FieldReport::reject(const Value& value, const std::string& expected) const {
  error(value.at, expected + ", got " + shown(value));
}

manifests::Diagnostic& FieldReport::unknown(const Position& at, const std::string& name,
                                            const std::vector<std::string>& known,
                                            const std::string& text) const {
  return all_.emplace_back(manifests::unknown_name(at, path_, name, known, text));
}

void FieldReport::check_keys(const manifests::Hash& hash,
                             const std::vector<std::string>& known) const {
  for (const manifests::Entry& entry : hash) {
    if (std::ranges::count(known, entry.key) > 0) continue;
    all_.push_back(unknown_field(entry.at, path_ + "." + entry.key, entry.key, known));
  }
}

std::optional<std::string> FieldReport::read_text(const std::string& file, const Position& at,
                                                  const FileReader& read_file,
                                                  const std::string& hint) const {
  std::string reason;
  const auto bytes = read_file(file, reason);
  if (!bytes) {
    static constexpr std::string_view endings[] = {".cfg", ".conf", ".crt",  ".csv",
                                                   ".key", ".pem",  ".pub",  ".sh",
                                                   ".txt", ".xml",  ".yaml", ".yml"};
    const bool is_path =
        file.starts_with('/') || file.starts_with("./") || file.starts_with("~/") ||
        (!file.contains(' ') &&
         std::ranges::any_of(endings, std::bind_front(manifests::has_ending, file)));
    error(at, (is_path ? file : "must be the path of a file") + ": " + reason);
    return std::nullopt;
  }
  auto text = manifests::decode_text(*bytes, file);
  if (text) return std::move(*text);
  error(text.error().at, text.error().what + ": " + text.error().expected + hint);
  return std::nullopt;
}

bool is_time_zone(const std::string& name, const FileReader& read_file) {
  if (name == "UTC") return true;
  if (name.empty() || !manifests::is_upper(name[0]) || name.contains('.')) return false;
  std::string ignored;
  return read_file(time_zone_directory + name, ignored).value_or("").starts_with(time_zone_magic);
}

}  // namespace cierzo
