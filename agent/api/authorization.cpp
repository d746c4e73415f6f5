#include "agent/api/authorization.hpp"

#include <grp.h>
#include <pwd.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <climits>
#include <cstdio>
#include <memory>
#include <stdexcept>

namespace cierzo::api {
namespace {

bool in_any(const Caller& caller, const std::vector<Group>& groups) {
  const auto& more = caller.groups;
  return std::any_of(groups.begin(), groups.end(), [&](const Group& group) {
    return group.id == caller.gid || std::find(more.begin(), more.end(), group.id) != more.end();
  });
}

std::vector<Group> find_all(const std::vector<std::string>& names, const char* key, bool optional) {
  std::vector<Group> groups;
  for (const std::string& name : names) {
    if (const group* entry = ::getgrnam(name.c_str())) {
      groups.push_back({name, entry->gr_gid});
    } else if (!optional) {
      throw std::runtime_error("control." + std::string(key) + ": the group '" + name +
                               "' does not exist; create it with: groupadd --system " + name);
    }
  }
  return groups;
}

}  // namespace

// Reads only /etc/passwd, because a name service could block the main loop for seconds.
std::string user_name(uid_t uid) {
  struct Close {
    void operator()(FILE* file) const { std::fclose(file); }
  };
  const std::unique_ptr<FILE, Close> file(std::fopen("/etc/passwd", "re"));
  while (const passwd* entry = file ? ::fgetpwent(file.get()) : nullptr) {
    if (entry->pw_uid == uid) return entry->pw_name;
  }
  return "user " + std::to_string(uid);
}

Access find_groups(const std::vector<std::string>& operators, bool operators_optional,
                   const std::vector<std::string>& readers,
                   const std::vector<std::string>& admins) {
  return {find_all(operators, "operators", operators_optional), find_all(readers, "readers", false),
          find_all(admins, "admins", false)};
}

SocketOwner socket_owner(const Access& access) {
  if (!access.readers.empty() || !access.admins.empty() || access.operators.size() > 1)
    return {std::nullopt, 0666};
  if (access.operators.empty()) return {std::nullopt, 0600};
  return {access.operators.front().id, 0660};
}

Caller caller_of(int socket) {
  ucred peer{};
  socklen_t size = sizeof peer;
  if (::getsockopt(socket, SOL_SOCKET, SO_PEERCRED, &peer, &size) != 0) return {};
  Caller caller{peer.uid, peer.gid, std::vector<gid_t>(NGROUPS_MAX)};
  size = static_cast<socklen_t>(caller.groups.size() * sizeof(gid_t));
  const bool known =
      ::getsockopt(socket, SOL_SOCKET, SO_PEERGROUPS, caller.groups.data(), &size) == 0;
  caller.groups.resize(known ? size / sizeof(gid_t) : 0);
  return caller;
}

Role role_of(const Caller& caller, const Access& access) {
  const bool own = caller.uid == 0 || caller.uid == ::geteuid();
  if (own || in_any(caller, access.admins)) return Role::admin;
  if (in_any(caller, access.operators)) return Role::operating;
  return in_any(caller, access.readers) ? Role::reader : Role::none;
}

ApiResponse forbidden(const Caller& caller, const Access& access, const std::string& what,
                      Role needed) {
  const std::string user = user_name(caller.uid);
  const Role role = role_of(caller, access);
  const bool readers = needed == Role::reader && !access.readers.empty();
  const auto& groups = needed == Role::admin ? access.admins
                       : readers             ? access.readers
                                             : access.operators;
  return failure(
      403,
      user + " may not " + what + ": this requires the role " + role_name(needed) + ", and " +
          user +
          (role == Role::none ? " has no role"
                              : (role == Role::reader ? " is a " : " is an ") + role_name(role)),
      groups.empty() ? "run it as root"
                     : "run it as root, or join the group and log in again: usermod -aG " +
                           groups.front().name + " " + user);
}

}  // namespace cierzo::api
