// The CURVE key pair that identifies a host. Other hosts list the public key, and the secret key
// stays in its file. Both are 40 characters of Z85.
// (pitfall S6: shared keys; pitfall S9: server key)
#pragma once
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>

namespace cierzo {

inline constexpr std::size_t key_characters = 40;

struct KeyPair {
  std::string public_key, secret_key;
};

// An unusable key or key file. The message is for the user and includes the fix.
struct KeyError : std::runtime_error {
  using std::runtime_error::runtime_error;
};

[[nodiscard]] KeyPair generate_keys();

// Throws KeyError for an invalid key.
[[nodiscard]] std::string public_key_of(const std::string& secret_key);

// Returns the error of a public or secret key that has a wrong length, has an invalid character, or
// is one of libzmq's published examples.
[[nodiscard]] std::optional<std::string> key_error(std::string_view key);

// Reads a file with exactly one secret key, ignoring empty lines and # comments. Throws KeyError
// for other content, and if anyone but the owner can access the file.
[[nodiscard]] std::string read_secret_key(const std::string& path);

// The file beside a key file that lists the public keys which rotations have replaced.
[[nodiscard]] inline std::string retired_keys_file(const std::string& key_file) {
  return key_file + ".retired";
}

// Creates a key file with mode 0600 and the public key in a comment. Never overwrites a file,
// because the host would lose its identity.
void write_secret_key(const std::string& path, const KeyPair& keys);

}  // namespace cierzo
