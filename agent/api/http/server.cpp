#include "agent/api/http/server.hpp"

#include <fcntl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <map>
#include <optional>
#include <set>
#include <stdexcept>
#include <utility>

#include "agent/api/http/connection.hpp"
#include "agent/login/network.hpp"
#include "agent/runtime/clock.hpp"
#include "agent/runtime/log.hpp"

namespace cierzo::api {
namespace {

using Local = asio::local::stream_protocol;
using Acceptor = asio::basic_socket_acceptor<Stream>;
using boost::system::error_code;

constexpr auto accept_retry_delay = std::chrono::milliseconds(100);  // After "too many open files".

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
void listen_on(Acceptor& acceptor, const std::string& path, const SocketOwner& owner) {
  const std::string temporary = path + ".new";
  if (temporary.size() >= sizeof(sockaddr_un{}.sun_path)) {
    cannot_listen(path, "the path is too long for a socket; shorten `socket` in agentd.yaml");
  }
  ::unlink(temporary.c_str());
  error_code error;
  acceptor.open(Stream(Local()), error);
  if (!error) acceptor.bind(Stream::endpoint(Local::endpoint(temporary)), error);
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
}

void listen_on(Acceptor& acceptor, const TcpEndpoint& place) {
  const std::string shown = place.address + ":" + std::to_string(place.port);
  error_code error;
  const auto address = asio::ip::make_address(place.address, error);
  if (error) cannot_listen(shown, "not a valid IP address");
  const asio::ip::tcp::endpoint endpoint(address, place.port);
  acceptor.open(Stream(endpoint.protocol()), error);
  if (!error) acceptor.set_option(asio::socket_base::reuse_address(true), error);
  if (!error) acceptor.bind(Stream::endpoint(endpoint), error);
  if (!error) acceptor.listen(asio::socket_base::max_listen_connections, error);
  if (error) cannot_listen(shown, error.message());
}

std::shared_ptr<asio::ssl::context> make_tls(const TcpEndpoint& place) {
  if (place.certificate.empty()) return nullptr;
  using Context = asio::ssl::context;
  auto tls = std::make_shared<Context>(Context::tls_server);
  error_code error;
  tls->set_options(Context::default_workarounds | Context::no_tlsv1 | Context::no_tlsv1_1);
  tls->use_certificate_chain_file(place.certificate, error);
  if (error) cannot_listen(place.address, place.certificate + ": " + error.message());
  tls->use_private_key_file(place.key, Context::pem, error);
  if (error) cannot_listen(place.address, place.key + ": " + error.message());
  return tls;
}

// Returns the peer's IP address.
std::string address_of(int socket) {
  asio::ip::tcp::endpoint peer;
  auto size = static_cast<socklen_t>(peer.capacity());
  if (::getpeername(socket, peer.data(), &size) != 0) return "?";
  peer.resize(size);
  return peer.address().to_string();
}

// Returns the key for the connection limits. It is empty for root and the agent's own user.
std::string user_of(int socket) {
  const uid_t uid = caller_of(socket).uid;
  return uid == 0 || uid == ::geteuid() ? std::string() : "user " + std::to_string(uid);
}

ApiResponse too_many_connections(bool by_one_client, std::size_t factor) {
  return failure(429,
                 by_one_client ? "too many connections from this user or address: at most " +
                                     std::to_string(factor * client_connections_max)
                               : "too many connections from users other than root: at most " +
                                     std::to_string(factor * non_root_connections_max),
                 "try again in a moment");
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

struct Server::State : std::enable_shared_from_this<Server::State> {
  State(asio::io_context& io, Service what, std::function<std::string(int socket)> client)
      : service(std::make_shared<const Service>(std::move(what))),
        identify(std::move(client)),
        acceptor(io),
        retry(io) {}

  void accept();
  void take(Stream::socket socket);
  void evict_idle(const std::string& only);
  void forget(const std::shared_ptr<Connection>& connection);
  void close();

  const std::shared_ptr<const Service> service;
  const std::function<std::string(int socket)> identify;
  std::string path;        // Empty for TCP.
  struct stat own {};      // Identifies the socket file, so that close() removes no other.
  std::size_t factor = 1;  // For the connection limits.
  Acceptor acceptor;
  asio::steady_timer retry;
  bool accepting = false;
  bool error_logged = false;  // Since the last successful accept.
  std::set<std::shared_ptr<Connection>> connections;
  std::size_t limited = 0;                       // Connections that count toward the limits.
  std::map<std::string, std::size_t> by_client;  // The same by user or address.
};

void Server::State::accept() {
  if (accepting || !acceptor.is_open() || connections.size() >= factor * connections_max) return;
  accepting = true;
  acceptor.async_accept([self = shared_from_this()](error_code error, Stream::socket socket) {
    self->accepting = false;
    if (error == asio::error::operation_aborted) return;
    if (error) {
      if (!std::exchange(self->error_logged, true)) {
        log::warning("cannot accept connections on the " +
                     std::string(self->path.empty() ? "HTTP port" : "control socket") + ": " +
                     error.message());
      }
      self->retry.expires_after(accept_retry_delay);
      self->retry.async_wait([self](error_code cancelled) {
        if (!cancelled) self->accept();
      });
      return;
    }
    self->error_logged = false;
    self->take(std::move(socket));
    self->accept();
  });
}

void Server::State::take(Stream::socket socket) {
  const std::string peer = identify(socket.native_handle()), client = login::network_of(peer);
  std::optional<ApiResponse> refusal;
  if (!client.empty()) {
    const auto own_count = by_client.find(client);
    if (own_count != by_client.end() && own_count->second >= factor * client_connections_max)
      evict_idle(client);
    if (limited >= factor * non_root_connections_max) evict_idle({});
    const bool by_one_client = ++by_client[client] > factor * client_connections_max;
    if (++limited > factor * non_root_connections_max || by_one_client)
      refusal = too_many_connections(by_one_client, factor);
  }
  const auto connection = std::make_shared<Connection>(
      std::move(socket), service, peer,
      [weak = weak_from_this()](const std::shared_ptr<Connection>& closed) {
        if (const auto self = weak.lock()) self->forget(closed);
      });
  connections.insert(connection);
  connection->start(std::move(refusal));
}

// Closes the connection that has been idle for longest, of one client or of the one that has most.
// Idle connections thus never keep a new one out.
void Server::State::evict_idle(const std::string& only) {
  std::shared_ptr<Connection> victim;
  std::pair<std::size_t, std::chrono::steady_clock::duration> worst{};
  for (const auto& connection : connections) {
    const std::string& client = connection->limit_key();
    const auto since = client.empty() || (!only.empty() && client != only)
                           ? std::nullopt
                           : connection->idle_since();
    if (!since) continue;
    const std::pair rank{by_client.at(client), -since->time_since_epoch()};
    if (victim && rank <= worst) continue;
    victim = connection;
    worst = rank;
  }
  if (victim) victim->close();
}

void Server::State::forget(const std::shared_ptr<Connection>& connection) {
  if (connections.erase(connection) > 0 && !connection->limit_key().empty()) {
    --limited;
    if (--by_client[connection->limit_key()] == 0) by_client.erase(connection->limit_key());
  }
  accept();
}

void Server::State::close() {
  if (!acceptor.is_open()) return;
  error_code ignored;
  acceptor.close(ignored);
  retry.cancel();
  struct stat found {};
  if (!path.empty() && ::lstat(path.c_str(), &found) == 0 && found.st_ino == own.st_ino &&
      found.st_dev == own.st_dev) {
    ::unlink(path.c_str());
  }
  const auto closing = std::exchange(connections, {});
  for (const auto& connection : closing) connection->close();
}

Server::Server(asio::io_context& io, std::string path, Access access, Handler handler) {
  refuse_taken_path(io, path);
  const SocketOwner owner = socket_owner(access);
  const auto refusal = [access = std::move(access)](const Caller& caller,
                                                    const WebRequest& request) {
    return check_access(access, caller, request);
  };
  state_ = std::make_shared<State>(io, Service{std::move(handler), refusal, nullptr}, user_of);
  state_->path = std::move(path);
  listen_on(state_->acceptor, state_->path, owner);
  ::lstat(state_->path.c_str(), &state_->own);
  state_->accept();
}

Server::Server(asio::io_context& io, const TcpEndpoint& place, WebAccess access, Handler handler,
               std::shared_ptr<EventStream> feed, std::shared_ptr<ConsoleHub> consoles) {
  const auto refused = [access = std::move(access)](const Caller&, const WebRequest& request) {
    return authorize(access, request, wall_seconds());
  };
  state_ = std::make_shared<State>(
      io,
      Service{std::move(handler), refused, std::move(feed), make_tls(place), std::move(consoles)},
      address_of);
  state_->factor = tcp_limit_factor;
  listen_on(state_->acceptor, place);
  state_->accept();
}

Server::~Server() { close(); }

void Server::close() { state_->close(); }

std::uint16_t Server::port() const {
  asio::ip::tcp::endpoint own;
  auto size = static_cast<socklen_t>(own.capacity());
  const int socket = state_->acceptor.native_handle();
  return ::getsockname(socket, own.data(), &size) == 0 ? own.port() : std::uint16_t{0};
}

}  // namespace cierzo::api
