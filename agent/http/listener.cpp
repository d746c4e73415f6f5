#include "agent/http/listener.hpp"

#include <set>
#include <stdexcept>
#include <utility>

#include "agent/http/connection.hpp"
#include "agent/http/limits.hpp"
#include "agent/login/network.hpp"

namespace cierzo::api {
namespace {

using Acceptor = asio::basic_socket_acceptor<Stream>;
using boost::system::error_code;

constexpr auto accept_retry_delay = std::chrono::milliseconds(100);  // After "too many open files".

std::shared_ptr<asio::ssl::context> make_tls(const std::string& certificate,
                                             const std::string& key) {
  using Context = asio::ssl::context;
  auto tls = std::make_shared<Context>(Context::tls_server);
  tls->set_options(Context::default_workarounds | Context::no_tlsv1 | Context::no_tlsv1_1);
  // OpenSSL would ask the terminal for the password of an encrypted key.
  tls->set_password_callback([](auto...) { return std::string(); });
  error_code error;
  tls->use_certificate_chain(asio::buffer(certificate), error);
  if (error) throw std::runtime_error("invalid certificate: " + error.message());
  tls->use_private_key(asio::buffer(key), Context::pem, error);
  if (error || SSL_CTX_check_private_key(tls->native_handle()) != 1)
    throw std::runtime_error("the key is invalid, encrypted, or that of another certificate");
  return tls;
}

HttpRefusal too_many_connections(bool by_one_client, std::size_t factor) {
  return {429,
          by_one_client ? "too many connections from this user or address: at most " +
                              std::to_string(factor * client_connections_max)
                        : "too many connections from users other than root: at most " +
                              std::to_string(factor * non_root_connections_max),
          "try again in a moment"};
}

}  // namespace

struct Listener::State : std::enable_shared_from_this<Listener::State> {
  State(asio::io_context& io, UniqueFd socket, ListenerOptions options)
      : service(std::make_shared<Service>(Service{std::move(options)})),
        factor(service->is_front ? tcp_limit_factor : 1),
        acceptor(io, Stream(AF_UNSPEC, 0), socket.release()),
        retry(io) {}

  void accept();
  void take(Stream::socket socket);
  void evict_idle(const std::string& only);
  void forget(const std::shared_ptr<Connection>& connection);

  const std::shared_ptr<Service> service;
  const std::size_t factor;  // For the connection limits.
  Acceptor acceptor;
  asio::steady_timer retry;
  bool accepting = false;
  bool error_logged = false;  // Since the last successful accept.
  std::set<std::shared_ptr<Connection>> connections;
  std::size_t limited = 0;                       // Connections that count toward the limits.
  std::map<std::string, std::size_t> by_client;  // The same by user or address.
};

void Listener::State::accept() {
  if (accepting || !acceptor.is_open() || connections.size() >= factor * connections_max) return;
  accepting = true;
  acceptor.async_accept([self = shared_from_this()](error_code error, Stream::socket socket) {
    self->accepting = false;
    if (!self->acceptor.is_open()) return;
    if (error) {
      if (!std::exchange(self->error_logged, true)) {
        self->service->warn("cannot accept connections on the " +
                            std::string(self->service->is_front ? "HTTP port" : "control socket") +
                            ": " + error.message());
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

void Listener::State::take(Stream::socket socket) {
  const std::string peer = service->identify(socket.native_handle()),
                    client = login::network_of(peer);
  std::optional<HttpRefusal> refusal;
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
void Listener::State::evict_idle(const std::string& only) {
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

void Listener::State::forget(const std::shared_ptr<Connection>& connection) {
  if (connections.erase(connection) > 0 && !connection->limit_key().empty()) {
    --limited;
    if (--by_client[connection->limit_key()] == 0) by_client.erase(connection->limit_key());
  }
  accept();
}

Listener::Listener(asio::io_context& io, UniqueFd socket, ListenerOptions options)
    : state_(std::make_shared<State>(io, std::move(socket), std::move(options))) {}

void Listener::serve(const std::string& certificate, const std::string& key) {
  if (!certificate.empty()) state_->service->tls = make_tls(certificate, key);
  state_->accept();
}

void Listener::receive(Frame frame) {
  Service& service = *state_->service;
  if (frame.kind == Frame::Kind::event && !frame.fields[0].empty())
    service.last_event = std::make_shared<const std::string>(std::move(frame.fields[0]));
  if (const auto found = service.exchanges.find(frame.exchange); found != service.exchanges.end())
    std::shared_ptr(found->second)->receive(std::move(frame));
}

int Listener::socket_of(ExchangeId exchange) const {
  const auto& all = state_->service->exchanges;
  return all.contains(exchange) ? all.at(exchange)->plain().socket().native_handle() : -1;
}

void Listener::close() {
  error_code ignored;
  state_->acceptor.close(ignored);
  state_->retry.cancel();
  auto closing = std::exchange(state_->connections, {});
  for (const auto& [exchange, console] : state_->service->exchanges) closing.insert(console);
  for (const auto& connection : closing) connection->close();
}

void check_certificate(const std::string& certificate, const std::string& key) {
  make_tls(certificate, key);
}

}  // namespace cierzo::api
