#include "resources/os/unix_socket.hpp"

#include <fcntl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>

#include <filesystem>

#include "resources/os/files.hpp"

namespace cierzo {
namespace {

// `call` is bind(2) or connect(2). It reaches the directory through its descriptor.
template <class Call>
UniqueFd open_unix(const std::filesystem::path& path, Call call, int flags = 0) {
  const UniqueFd directory(::open(path.parent_path().c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
  UniqueFd socket(::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | flags, 0));
  if (!directory || !socket) refuse_errno(path);
  const std::string name =
      "/proc/self/fd/" + std::to_string(directory.get()) + "/" + path.filename().string();
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  if (name.size() >= sizeof address.sun_path) refuse(path.string() + ": the name is too long");
  name.copy(address.sun_path, name.size());
  if (call(socket.get(), reinterpret_cast<sockaddr*>(&address), sizeof address) != 0)
    refuse_errno(path);
  return socket;
}

}  // namespace

UniqueFd listen_unix(const std::string& path) {
  remove_file(path);
  UniqueFd socket = open_unix(path, ::bind);
  if (::chmod(path.c_str(), 0600) != 0 || ::listen(socket.get(), 1) != 0) refuse_errno(path);
  return socket;
}

UniqueFd connect_unix(const std::string& path, int flags) {
  return open_unix(path, ::connect, flags);
}

}  // namespace cierzo
