#include "resources/schema/cloud_init.hpp"

#include <algorithm>
#include <optional>
#include <string_view>

#include "manifests/source.hpp"
#include "resources/desired/secrets.hpp"

namespace cierzo {
namespace {

using manifests::Diagnostic;
using manifests::Position;
using manifests::Value;

// User data is sent with every VM start, so its size is limited. `#include` can load more.
constexpr std::size_t user_data_max = 64 * 1024;
constexpr std::size_t keys_max = 64, key_max = 16 * 1024;

// The prefixes by which cloud-init recognizes a format ("User data formats" in its documentation).
constexpr std::string_view user_data_forms[] = {
    "#cloud-config", "#!",           "#include",      "#cloud-boothook",
    "#part-handler", "## template:", "Content-Type:", "MIME-Version:"};

std::optional<std::string> read_text(const std::string& path, const Position& at,
                                     const std::string& where, const FileReader& read_file,
                                     std::vector<Diagnostic>& diagnostics) {
  std::string reason;
  auto text = read_file(path, reason);
  if (!text) {
    diagnostics.push_back(manifests::error_at(at, where, path + ": " + reason));
    return std::nullopt;
  }
  if (const auto defect = manifests::Source(*text, path).defect()) {
    diagnostics.push_back(
        manifests::error_at(defect->at, where, defect->what + ": " + defect->expected));
    return std::nullopt;
  }
  return text;
}

// Returns why the line is not a public key, or an empty string. Options can precede the key. Every
// OpenSSH key starts with a length field, which is AAAA in Base64.
std::string_view key_error(std::string_view line) {
  if (line.find("PRIVATE KEY") != line.npos) {
    return "is a private key; use the public key (.pub) instead";
  }
  const bool printable = std::ranges::none_of(
      line, [](char c) { return static_cast<unsigned char>(c) < 0x20 && c != '\t'; });
  if (!printable || line.size() > key_max || line.find(" AAAA") == line.npos) {
    return "must be an OpenSSH public key (ssh-ed25519 AAAA...), or the absolute path of a file of "
           "keys";
  }
  return {};
}

class KeyReader {
 public:
  KeyReader(const std::string& where, const FileReader& read_file,
            std::vector<Diagnostic>& diagnostics)
      : where_(where), read_file_(read_file), diagnostics_(diagnostics) {}

  void read(const Value& value) {
    const auto* text = value.get<std::string>();
    if (!text) return error(value.at, "must be a public key, a file of keys, or a list of these");
    if (!text->starts_with('/')) return add(*text, value.at);
    const auto lines = read_text(*text, value.at, where_, read_file_, diagnostics_);
    if (lines) read_lines(*lines, *text);
  }

  std::vector<std::string> keys;

 private:
  void error(const Position& at, const std::string& expected) {
    diagnostics_.push_back(manifests::error_at(at, where_, expected));
  }

  // Stops at the first bad line, so that a private key file causes only one error.
  void read_lines(const std::string& text, const std::string& path) {
    const manifests::Source source(text, path);
    const std::size_t wrong = diagnostics_.size();
    const std::size_t before = keys.size();
    for (std::size_t begin = 0; begin < text.size() && diagnostics_.size() == wrong;) {
      const std::size_t end = std::min(text.find('\n', begin), text.size());
      std::string line = text.substr(begin, end - begin);
      line.erase(line.find_last_not_of(" \t\r") + 1);
      if (!line.empty() && line.front() != '#') add(line, source.at(begin));
      begin = end + 1;
    }
    if (diagnostics_.size() == wrong && keys.size() == before) {
      error(source.whole_file(), "the file contains no key");
    }
  }

  void add(const std::string& key, const Position& at) {
    if (const auto why = key_error(key); !why.empty()) return error(at, std::string(why));
    if (keys.size() == keys_max) {
      return error(at, "at most 64 keys are allowed");
    }
    keys.push_back(key);
  }

  const std::string& where_;
  const FileReader& read_file_;
  std::vector<Diagnostic>& diagnostics_;
};

}  // namespace

std::string read_user_data(const Value& value, const std::string& where,
                           const FileReader& read_file, std::vector<Diagnostic>& diagnostics) {
  const auto reject = [&](const Position& at, const std::string& text) {
    diagnostics.push_back(manifests::error_at(at, where, text));
    return std::string();
  };
  const auto* path = value.get<std::string>();
  if (path && *path == stored_secret) return *path;
  // The value may be the user data itself, with passwords, so the message does not quote it.
  if (!path || !path->starts_with('/'))
    return reject(value.at, "must be the absolute path of a file");
  auto text = read_text(*path, value.at, where, read_file, diagnostics);
  if (!text) return {};
  if (text->size() > user_data_max) {
    return reject(value.at, *path + ": larger than 64 KiB; use `#include` to load the rest");
  }
  if (std::ranges::none_of(user_data_forms, [&](auto form) { return text->starts_with(form); })) {
    return reject({*path, 1, 1},
                  "the first line must name the format, such as #cloud-config or #!/bin/sh, or "
                  "cloud-init ignores the file");
  }
  return *std::move(text);
}

std::string read_private_key(const Value& value, const std::string& where,
                             const FileReader& read_file, std::vector<Diagnostic>& diagnostics) {
  // Every OpenSSH private key without a passphrase starts with this text.
  constexpr std::string_view unencrypted_prefix =
      "-----BEGIN OPENSSH PRIVATE KEY-----\nb3BlbnNzaC1rZXktdjEAAAAABG5vbmU";
  const auto* path = value.get<std::string>();
  if (path && *path == stored_secret) return *path;
  if (!path || !path->starts_with('/')) {  // The value may be the key itself, so do not quote it.
    diagnostics.push_back(manifests::error_at(
        value.at, where, "must be the absolute path of a file with a private key"));
    return {};
  }
  auto text = read_text(*path, value.at, where, read_file, diagnostics);
  if (!text) return {};
  if (!text->starts_with(unencrypted_prefix) || text->size() > key_max) {
    diagnostics.push_back(
        manifests::error_at(value.at, where,
                            *path + ": must be an OpenSSH private key without a passphrase; create "
                                    "one with `ssh-keygen -t ed25519`"));
    return {};
  }
  return *std::move(text);
}

std::vector<std::string> read_ssh_keys(const Value& value, const std::string& where,
                                       const FileReader& read_file,
                                       std::vector<Diagnostic>& diagnostics) {
  KeyReader reader(where, read_file, diagnostics);
  for (const Value& element : as_list(value)) reader.read(element);
  return std::move(reader.keys);
}

}  // namespace cierzo
