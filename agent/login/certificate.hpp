// The self-signed TLS certificate of a host's web console. The functions block on files.
#pragma once
#include <string>
#include <vector>

namespace cierzo::login {

inline constexpr int certificate_days = 3650;

// Writes a PEM certificate with mode 0644 for `names`, which are DNS names and IP addresses. The
// first is its subject. A missing `key_file` is created, with a P-256 key and mode 0600. The
// certificate is no authority, so a client that trusts it trusts no other name. Throws Refused.
void create_certificate(const std::string& file, const std::string& key_file,
                        const std::vector<std::string>& names);

// Returns the SHA-256 of the first certificate in a PEM file, as "AB:CD:...". Returns an empty
// string if the file has none.
[[nodiscard]] std::string certificate_fingerprint(const std::string& file);

}  // namespace cierzo::login
