// The self-signed TLS certificate of a host's web console. The functions block on files.
#pragma once
#include <cstdint>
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

struct CertificateFacts {
  std::string fingerprint{};  // As above.
  std::int64_t expires = 0;   // In seconds since 1970.
};
// Describes the first certificate in a PEM text. The result has its defaults if there is none.
[[nodiscard]] CertificateFacts inspect_certificate(const std::string& pem);

}  // namespace cierzo::login
