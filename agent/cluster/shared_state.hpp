// SharedState is the data that every host needs, although only voters have the catalog: the
// addresses of all hosts and instances (for the packet filter), the guest networks, the API tokens,
// the notification targets and the cluster's settings. The leader sends it with each ReportRequest,
// and repeats the request until the host's report confirms the digest. Pure.
#pragma once
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "agent/config/policy.hpp"
#include "election/catalog/catalog.hpp"
#include "election/membership/members.hpp"
#include "resources/model/network/network.hpp"

namespace cierzo {

// The prefix of the tokens' catalog keys.
inline constexpr const char* api_token_prefix = "token/";

// A named token of the API. Its secret is stored nowhere.
struct ApiToken {
  std::string name{}, role{};
  std::string sha256{};                  // The hash of the secret.
  std::vector<std::string> resources{};  // The resources that it may use. Empty means all.
  std::int64_t expires_at = 0;           // Seconds since 1970. 0 means never.
  std::int64_t created_at = 0;
  std::string created_by{};

  [[nodiscard]] bool has_expired(std::int64_t now) const {
    return expires_at != 0 && now >= expires_at;
  }
  // True in the last quarter of its lifetime, but for at most three weeks. A token for a day or
  // less is meant to lapse.
  [[nodiscard]] bool expires_soon(std::int64_t now) const;
  bool operator==(const ApiToken&) const = default;
};

[[nodiscard]] std::string encode_api_token(const ApiToken& token);
// Returns the catalog's tokens, sorted by name. An unreadable token is left out, so that it grants
// no access.
[[nodiscard]] std::vector<ApiToken> api_tokens(const election::Catalog& catalog);

inline constexpr const char* notify_target_prefix = "notify/";
// Returns the encoded notification targets in the order of their names; see
// agent/notify/records.hpp.
[[nodiscard]] std::vector<std::string> notify_target_records(const election::Catalog& catalog);

// The catalog key of a random text. When that text changes, every host ends all of its login
// sessions.
inline constexpr const char* login_epoch_key = "login-epoch";

struct SharedState {
  // The IP and MAC addresses of each host's interfaces, as the host has reported them.
  std::map<HostId, std::vector<std::string>> addresses{};
  std::vector<ApiToken> tokens{};
  std::vector<std::string> notify_targets{};  // Encoded records, which contain secrets.
  std::string networks{};  // The encoded guest networks (networks.hpp); may be empty.
  std::string login_epoch{};
  PolicyTexts settings{};
  DeclaredAddresses instances{};  // addresses_to_protect()
  bool operator==(const SharedState&) const = default;
};

// Encodes the state. Equal states have equal encodings. Both the encoding and the digest of an
// empty state are empty strings.
[[nodiscard]] std::string encode_shared_state(const SharedState& state);
[[nodiscard]] SharedState decode_shared_state(const std::string& text);
[[nodiscard]] std::string shared_state_digest(const std::string& text);

// Returns the addresses and the agents' ports that the packet filter protects from guests.
[[nodiscard]] ProtectedHosts protected_hosts(const election::Members& members,
                                             const SharedState& state);

}  // namespace cierzo
