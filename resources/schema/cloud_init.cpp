#include "resources/schema/cloud_init.hpp"

#include <algorithm>
#include <optional>
#include <ranges>
#include <string_view>

#include "resources/common/ssh_key.hpp"
#include "resources/common/text.hpp"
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
  if (path && !path->empty() && !path->contains('\n'))
    return report.read_text(*path, value.at, read_file, hint);
  report.error(value.at, expected);  // The value may be the secret itself, so it is not quoted.
  return std::nullopt;
}

// Returns why the line is not a public key, or an empty string. Options can precede the key. Every
// OpenSSH key starts with a length field, which is AAAA in Base64.
std::string_view key_error(std::string_view line) {
  if (line.contains("PRIVATE KEY") || line.starts_with("PuTTY-User-Key-File")) {
    return "is a private key; use the public key (.pub) instead";
  }
  if (line.contains("BEGIN SSH2 PUBLIC KEY"))
    return "is in PuTTY's format; convert it with: ssh-keygen -i -f FILE";
  const bool printable = std::ranges::none_of(
      line, [](char c) { return static_cast<unsigned char>(c) < 0x20 && c != '\t'; });
  if (!printable || line.size() > key_max || !line.contains(" AAAA")) {
    return "must be an OpenSSH public key (ssh-ed25519 AAAA...), or the path of a file of keys";
  }
  return {};
}

bool names_key_file(std::string_view text) {
  return text.starts_with('/') ||
         !(text.empty() || text.contains("AAAA") || text.contains('\n') || text.contains(" KEY"));
}

void add_key(const std::string& key, const Position& at, const FieldReport& report,
             std::vector<std::string>& keys) {
  if (const auto why = key_error(key); !why.empty()) return report.error(at, std::string(why));
  if (const auto damage = find_public_key_damage(key); at.is_in_text() && !damage.empty())
    return report.error(at, damage);
  if (keys.size() == keys_max) return report.error(at, "at most 64 keys are allowed");
  keys.push_back(key);
}

// Stops at the first bad line, so that a private key file causes only one error. `at`
// is the position of the first line. That of a value in a manifest holds for all of its lines.
void add_key_lines(std::string_view text, Position at, bool is_file, const FieldReport& report,
                   std::vector<std::string>& keys) {
  const std::size_t wrong = report.reported(), before = keys.size();
  const Position first = at;
  for (const auto range : std::views::split(text, '\n')) {
    const std::string_view whole(range),
        line = whole.substr(0, whole.find_last_not_of(" \t\r") + 1);
    if (!line.empty() && !trimmed(line).starts_with('#'))
      add_key(std::string(line), at, report, keys);
    if (report.reported() != wrong) return;
    if (is_file) ++at.line;
  }
  if (keys.size() == before) report.error(first, "contains no key");
}

}  // namespace

std::string read_user_data(const Value& value, const FileReader& read_file,
                           const FieldReport& report) {
  if (scalar_text(value) == stored_secret) return stored_secret;
  const auto text = read_secret_file(value, "must be the path of a file", read_file, report,
                                     "; it cannot be compressed");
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
  const auto text =
      read_secret_file(value, "must be the path of a file with a private key", read_file, report);
  if (!text) return {};
  if (text->starts_with(unencrypted_prefix) && text->size() <= key_max) {
    if (value.at.is_in_text() && !is_whole_private_key(*text))
      report.error(value.at, *value.get<std::string>() + ": the key is cut off; copy it again");
    return *text;
  }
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
    } else if (!names_key_file(*text)) {
      add_key_lines(*text, element.at, false, report, keys);
    } else if (const auto lines = report.read_text(*text, element.at, read_file)) {
      add_key_lines(*lines, {*text, 1, 1}, true, report, keys);
    }
  }
  return keys;
}

}  // namespace cierzo
