// Converts a value of a manifest to the text of a type's attribute, and reports invalid ones. Pure.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "manifests/value.hpp"
#include "resources/model/resource.hpp"

namespace cierzo {

// Describes the valid values for a message: "a string", "an integer from 1 to 65535".
[[nodiscard]] std::string describe_valid_values(const AttributeType& attribute);

// Returns a scalar as it was typed, and none for arrays, hashes and undef.
[[nodiscard]] std::optional<std::string> scalar_text(const manifests::Value& value);
// The same for a setting that can be a number: 0x10 is "16", and an ambiguous number is none.
[[nodiscard]] std::optional<std::string> canonical_text(const manifests::Value& value);
// The same for a boolean setting: yes is "true".
[[nodiscard]] std::optional<std::string> boolean_text(const manifests::Value& value);

// Converts a value to the attribute's text, with one line per list element. Returns none if the
// kind or range is wrong. As in Puppet, a quoted "80" counts as a number.
[[nodiscard]] std::optional<std::string> attribute_text(const manifests::Value& value,
                                                        const AttributeType& attribute);

// The message for a value that attribute_text() rejects. It does not quote a secret.
[[nodiscard]] std::string invalid_value(const manifests::Value& value,
                                        const AttributeType& attribute);

inline constexpr const char* time_zone_directory = "/usr/share/zoneinfo/";
inline constexpr std::string_view time_zone_magic = "TZif";  // Each zone's file starts with it.
// True for "UTC" and for the name of a zone in /usr/share/zoneinfo.
[[nodiscard]] bool is_time_zone(const std::string& name, const FileReader& read_file);
inline constexpr const char* expected_time_zone =
    "must be UTC or a zone of /usr/share/zoneinfo, such as Europe/Madrid";

// Reports the diagnostics of one field of a manifest, such as "web.myweb.server". The overloads
// with a key report those of a field below it.
class FieldReport {
 public:
  FieldReport(std::string path, std::vector<manifests::Diagnostic>& diagnostics)
      : path_(std::move(path)), all_(diagnostics) {}

  [[nodiscard]] FieldReport child(const std::string& key) const {
    return {path_ + "." + key, all_};
  }
  // The number of diagnostics so far, of all fields.
  [[nodiscard]] std::size_t reported() const { return all_.size(); }

  void error(const manifests::Position& at, const std::string& text) const;
  void error(const manifests::Position& at, const std::string& key, const std::string& text) const {
    child(key).error(at, text);
  }
  void warn(const manifests::Position& at, const std::string& text) const;
  // The overloads append the value: "must be a string, got 5".
  void reject(const manifests::Value& value, const std::string& expected) const;
  void reject(const manifests::Value& value, const std::string& key,
              const std::string& expected) const {
    child(key).reject(value, expected);
  }
  // Reports a name that is not among `known`. The caller may amend the result.
  manifests::Diagnostic& unknown(const manifests::Position& at, const std::string& name,
                                 const std::vector<std::string>& known,
                                 const std::string& text) const;
  // Reports each key that is not among `known`.
  void check_keys(const manifests::Hash& hash, const std::vector<std::string>& known) const;
  // Reads a text file that is named at `at`, or reports why it cannot. `hint` follows the error for
  // a file that is no text. A value that does not look like a path is not quoted: it may be a
  // secret.
  [[nodiscard]] std::optional<std::string> read_text(const std::string& file,
                                                     const manifests::Position& at,
                                                     const FileReader& read_file,
                                                     const std::string& hint = {}) const;

 private:
  std::string path_;
  std::vector<manifests::Diagnostic>& all_;
};

}  // namespace cierzo
