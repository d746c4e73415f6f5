// How this cluster's servers, ports and floating IPs are marked, and how they are found again.
#pragma once
#include "resources/providers/openstack/session.hpp"

namespace cierzo::openstack {

inline constexpr const char *port_kind = "port", *floating_ip_kind = "floating IP";
inline constexpr const char* port_name_prefix = "cierzo-";  // The launch's token follows.
// A server has this tag if the gateway cannot reach its fixed address.
inline constexpr const char* floating_tag = "cierzo:floating";

// Returns a tag of a server. The owner's is also the description of a port or floating IP, because
// Neutron would need a second request for a tag.
[[nodiscard]] inline std::string mark(const std::string& key, const std::string& value) {
  return key + "=" + value;
}

// Returns the value of a server's tag, or an empty string.
[[nodiscard]] std::string tag_of(const Json& server, const char* key);

// Implements CloudDriver::list(), but throws Failure.
[[nodiscard]] CloudReply list_owned(Session& session, const Cloud& cloud, const std::string& owner);

}  // namespace cierzo::openstack
