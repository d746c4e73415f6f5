#include "agent/api/http/server.hpp"

#include <fcntl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <stdexcept>
#include <utility>

#include "agent/api/http/gateway.hpp"
#include "agent/http/listener.hpp"
#include "agent/runtime/asio.hpp"
#include "agent/runtime/log.hpp"

namespace cierzo::api {
namespace {

using Local = asio::local::stream_protocol;
using boost::system::error_code;

[[noreturn]] void cannot_listen(const std::string& path, const std::string& why) {
  throw std::runtime_error("cannot listen on " + path + ": " + why);
}

// Throws unless the path is free or a stale socket of a killed process. Replacing a live socket
// would leave two agents on one host.
void refuse_taken_path(asio::io_context& io, const std::string& path) {
  struct stat found {};
  if (::lstat(path.c_str(), &found) != 0) return;
  if (!S_ISSOCK(found.st_mode))
    cannot_listen(path, "the file exists and is not a socket; remove it");
  Local::socket probe(io);
  error_code error;
  probe.connect(Local::endpoint(path), error);
  if (!error)
    cannot_listen(path,
                  "another agent is using it; stop that agent, or change `socket` in agentd.yaml");
}

// Binds to a temporary name, sets the permissions, and then renames the socket. Thus unauthorized
// users can never connect, and a stale socket is replaced atomically.
UniqueFd listen_on(asio::io_context& io, const std::string& path, const SocketOwner& owner) {
  const std::string temporary = path + ".new";
  if (temporary.size() >= sizeof(sockaddr_un{}.sun_path)) {
    cannot_listen(path, "the path is too long for a socket; shorten `socket` in agentd.yaml");
  }
  ::unlink(temporary.c_str());
  error_code error;
  Local::acceptor acceptor(io);
  acceptor.open(Local(), error);
  if (!error) acceptor.bind(Local::endpoint(temporary), error);
  if (error == boost::system::errc::no_such_file_or_directory) {
    const std::string directory = path.substr(0, path.rfind('/'));
    cannot_listen(path,
                  "its directory does not exist; create it with: mkdir -p -m 0755 " + directory);
  }
  if (error) cannot_listen(path, error.message());
  if (owner.group && ::chown(temporary.c_str(), static_cast<uid_t>(-1), *owner.group) != 0) {
    cannot_listen(path, std::string("its group cannot be set: ") + std::strerror(errno));
  }
  if (::chmod(temporary.c_str(), owner.mode) != 0) cannot_listen(path, std::strerror(errno));
  acceptor.listen(asio::socket_base::max_listen_connections, error);
  if (error) cannot_listen(path, error.message());
  if (::rename(temporary.c_str(), path.c_str()) != 0) cannot_listen(path, std::strerror(errno));
  return UniqueFd(acceptor.release());
}

// Returns the key for the connection limits. It is empty for root and the agent's own user.
std::string user_of(int socket) {
  const uid_t uid = caller_of(socket).uid;
  return uid == 0 || uid == ::geteuid() ? std::string() : "user " + std::to_string(uid);
}

// An unknown path requires the reader role, so that users without a role cannot probe for paths.
Authorization check_access(const Access& access, const Caller& caller, const WebRequest& request) {
  const auto target = parse_target(request.method, request.target);
  const auto* known = std::get_if<Target>(&target);
  const Role needed = known != nullptr ? std::max(known->route->role, Role::reader) : Role::reader;
  if (const Role role = role_of(caller, access); role >= needed)
    return Identity{role, user_name(caller.uid), "socket"};
  return forbidden(caller, access, request.method + " " + request.target, needed);
}

}  // namespace

struct Server::State {
  State(asio::io_context& io, std::string socket_path, const Access& access, Handler handler)
      : path(std::move(socket_path)),
        gateway({[this](Frame frame) { listener.receive(std::move(frame)); },
                 [this, access](ExchangeId exchange, const WebRequest& request) {
                   return check_access(access, caller_of(listener.socket_of(exchange)), request);
                 },
                 std::move(handler)}),
        listener(io, listen_on(io, path, socket_owner(access)),
                 {[this](Frame frame) { gateway.receive(std::move(frame)); }, user_of,
                  [](const std::string& line) { log::warning(line); }}) {}

  const std::string path;
  struct stat own {};  // Identifies the socket file, so that close() removes no other.
  Gateway gateway;
  Listener listener;
};

Server::Server(asio::io_context& io, std::string path, Access access, Handler handler) {
  refuse_taken_path(io, path);
  state_ = std::make_unique<State>(io, std::move(path), access, std::move(handler));
  ::lstat(state_->path.c_str(), &state_->own);
  state_->listener.serve();
}

Server::~Server() { close(); }

void Server::close() {
  const struct stat own = std::exchange(state_->own, {});
  struct stat found {};
  if (::lstat(state_->path.c_str(), &found) == 0 && found.st_ino == own.st_ino &&
      found.st_dev == own.st_dev) {
    ::unlink(state_->path.c_str());
  }
  state_->listener.close();
}

}  // namespace cierzo::api
