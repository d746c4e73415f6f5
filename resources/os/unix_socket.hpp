// Blocking Unix stream sockets. Only the last component of a path is limited by the size of
// `sun_path`. The functions throw Refused.
#pragma once
#include <string>

#include "resources/os/unique_fd.hpp"

namespace cierzo {

// Replaces a file of that name. Only the socket's owner can connect.
[[nodiscard]] UniqueFd listen_unix(const std::string& path);
// With SOCK_NONBLOCK in `flags`, the call and the socket do not block.
[[nodiscard]] UniqueFd connect_unix(const std::string& path, int flags = 0);

}  // namespace cierzo
