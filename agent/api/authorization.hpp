// Authorization on the control socket. Root and the agent's own user are admins. Other users get
// their role from the groups of their process (SO_PEERCRED, SO_PEERGROUPS), so no name service can
// block the agent. Forwarded requests were authorized by the host that received them.
#pragma once

#include <sys/types.h>

#include <optional>
#include <string>
#include <vector>

#include "agent/api/route.hpp"

namespace cierzo::api {

// The credentials of the client's process.
struct Caller {
  uid_t uid = static_cast<uid_t>(-1);
  gid_t gid = static_cast<gid_t>(-1);
  std::vector<gid_t> groups{};  // Supplementary groups.
};

// Returns "alice", or "user 1234" if /etc/passwd lacks the user.
[[nodiscard]] std::string user_name(uid_t uid);

struct Group {
  std::string name;
  gid_t id = 0;
};

struct Access {
  std::vector<Group> operators, readers;
  std::vector<Group> admins{};
};

// Resolves the groups of the `control:` section at startup. Throws std::runtime_error if one does
// not exist, unless it is the default operator group (`operators_optional`).
[[nodiscard]] Access find_groups(const std::vector<std::string>& operators, bool operators_optional,
                                 const std::vector<std::string>& readers,
                                 const std::vector<std::string>& admins = {});

// The group and mode of the socket file. File permissions can express only one group. With more,
// every user may connect, and users without a role get status 403.
struct SocketOwner {
  std::optional<gid_t> group;  // Empty means the agent's own group.
  mode_t mode = 0600;
};
[[nodiscard]] SocketOwner socket_owner(const Access& access);

// Returns the peer's credentials, or a Caller without any role if the kernel has none.
[[nodiscard]] Caller caller_of(int socket);

[[nodiscard]] Role role_of(const Caller& caller, const Access& access);

// Returns a 403 response that names the required role and how to get it.
[[nodiscard]] ApiResponse forbidden(const Caller& caller, const Access& access,
                                    const std::string& what, Role needed);

}  // namespace cierzo::api
