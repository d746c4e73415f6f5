#include "resources/schema/cloud_init.hpp"

#include <algorithm>
#include <optional>
#include <string_view>

#include "manifests/source.hpp"
#include "resources/desired/secrets.hpp"
#include "resources/schema/cloud_config.hpp"

namespace cierzo {
namespace {

using manifests::Position;
using manifests::Value;

// User data is sent with every VM start, so its size is limited. `#include` can load more.
constexpr std::size_t user_data_max = 64 * 1024;
constexpr std::size_t keys_max = 64, key_max = 16 * 1024;

// Reads the file with a secret that the value names. Returns none after reporting an error.
std::optional<std::string> read_secret_file(const Value& value, const std::string& expected,
                                            const FileReader& read_file, const FieldReport& report,
                                            const std::string& hint = {}) {
  const auto* path = value.get<std::string>();
  if (path && path->starts_with('/')) return report.read_text(*path, value.at, read_file, hint);
  report.error(value.at, expected);  // The value may be the secret itself, so it is not quoted.
  return std::nullopt;
}

// Returns why the line is not a public key, or an empty string. Options can precede the key. Every
// OpenSSH key starts with a length field, which is AAAA in Base64.
std::string_view key_error(std::string_view line) {
  if (line.contains("PRIVATE KEY")) {
    return "is a private key; use the public key (.pub) instead";
  }
  const bool printable = std::ranges::none_of(
      line, [](char c) { return static_cast<unsigned char>(c) < 0x20 && c != '\t'; });
  if (!printable || line.size() > key_max || !line.contains(" AAAA")) {
    return "must be an OpenSSH public key (ssh-ed25519 AAAA...), or the absolute path of a file of "
           "keys";
  }
  return {};
}

void add_key(const std::string& key, const Position& at, const FieldReport& report,
             std::vector<std::string>& keys) {
  if (const auto why = key_error(key); !why.empty()) return report.error(at, std::string(why));
  if (keys.size() == keys_max) return report.error(at, "at most 64 keys are allowed");
  keys.push_back(key);
}

// Stops at the first bad line, so that a private key file causes only one error.
void add_key_file(const std::string& text, const std::string& path, const FieldReport& report,
                  std::vector<std::string>& keys) {
  const manifests::Source source(text, path);
  const std::size_t wrong = report.reported();
  const std::size_t before = keys.size();
  for (std::size_t begin = 0, end = 0; begin < text.size(); begin = end + 1) {
    end = std::min(text.find('\n', begin), text.size());
    std::string line = text.substr(begin, end - begin);
    line.erase(line.find_last_not_of(" \t\r") + 1);
    if (!line.empty() && line.front() != '#') add_key(line, source.at(begin), report, keys);
    if (report.reported() != wrong) return;
  }
  if (keys.size() == before) report.error(source.whole_file(), "the file contains no key");
}

}  // namespace

std::string read_user_data(const Value& value, const FileReader& read_file,
                           const FieldReport& report) {
  if (scalar_text(value) == stored_secret) return stored_secret;
  const auto text = read_secret_file(value, "must be the absolute path of a file", read_file,
                                     report, ", not compressed");
  if (!text) return {};
  const std::string& path = *value.get<std::string>();
  if (text->size() > user_data_max) {
    report.error(value.at, path + ": larger than 64 KiB; use `#include` to load the rest");
    return {};
  }
  if (has_user_data_format(*text)) return *text;
  report.error({path, 1, 1},
               "the first line must name the format, such as #cloud-config or #!/bin/sh, or "
               "cloud-init ignores the file");
  return {};
}

std::string read_private_key(const Value& value, const FileReader& read_file,
                             const FieldReport& report) {
  // Every OpenSSH private key without a passphrase starts with this text.
  constexpr std::string_view unencrypted_prefix =
      "-----BEGIN OPENSSH PRIVATE KEY-----\nb3BlbnNzaC1rZXktdjEAAAAABG5vbmU";
  if (scalar_text(value) == stored_secret) return stored_secret;
  const auto text = read_secret_file(
      value, "must be the absolute path of a file with a private key", read_file, report);
  if (!text) return {};
  if (text->starts_with(unencrypted_prefix) && text->size() <= key_max) return *text;
  report.error(value.at, *value.get<std::string>() +
                             ": must be an OpenSSH private key without a passphrase; create "
                             "one with `ssh-keygen -t ed25519`");
  return {};
}

std::vector<std::string> read_ssh_keys(const Value& value, const FileReader& read_file,
                                       const FieldReport& report) {
  std::vector<std::string> keys;
  for (const Value& element : as_list(value)) {
    const auto* text = element.get<std::string>();
    if (!text) {
      report.error(element.at, "must be a public key, a file of keys, or a list of these");
    } else if (!text->starts_with('/')) {
      add_key(*text, element.at, report, keys);
    } else if (const auto lines = report.read_text(*text, element.at, read_file)) {
      add_key_file(*lines, *text, report, keys);
    }
  }
  return keys;
}

}  // namespace cierzo
