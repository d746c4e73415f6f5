#include "agent/api/http/connection.hpp"

#include <poll.h>
#include <sys/socket.h>

#include <boost/beast/websocket/rfc6455.hpp>
#include <sstream>
#include <utility>

#include "agent/api/http/console_socket.hpp"
#include "agent/api/http/server.hpp"
#include "agent/login/network.hpp"
#include "agent/ui/assets.hpp"

namespace cierzo::api {
namespace {

namespace beast = boost::beast;
namespace http = boost::beast::http;

constexpr std::size_t header_chunk_bytes = 2048, body_chunk_bytes = 64 * 1024;

ApiResponse too_large(Role role) {
  if (role < Role::reader) return failure(413, "the request is too large", "");
  return failure(413,
                 "the request is larger than " + std::to_string(body_max / (1024 * 1024)) + " MiB",
                 "apply fewer files at once");
}

// Sets the headers that forbid content sniffing, cross-origin embedding and caching.
template <class Message>
void set_security_headers(Message& message, const std::string& type) {
  message.set(http::field::content_type, type);
  message.set(http::field::cache_control, "no-store");
  message.set("X-Content-Type-Options", "nosniff");
  message.set("Cross-Origin-Resource-Policy", "same-origin");
}

}  // namespace

Connection::Connection(Stream::socket socket, std::weak_ptr<const Service> service,
                       std::string client,
                       std::function<void(const std::shared_ptr<Connection>&)> closed)
    : stream_(std::move(socket)),
      service_(std::move(service)),
      tls_context_(service_.lock()->tls),
      client_(std::move(client)),
      limit_key_(login::network_of(client_)),
      closed_(std::move(closed)),
      caller_(caller_of(stream_.socket().native_handle())) {
  if (tls_context_) tls_.emplace(stream_, *tls_context_);
}

void Connection::start(std::optional<ApiResponse> refusal) {
  const auto begin = [self = shared_from_this(), refusal = std::move(refusal)] {
    refusal ? self->write(*refusal, false) : self->read();
  };
  if (!tls_) return begin();
  stream_.expires_after(request_timeout);
  tls_->async_handshake(
      asio::ssl::stream_base::server,
      [self = shared_from_this(), begin](error_code error) { error ? self->close() : begin(); });
}

void Connection::read() {
  parser_.emplace();
  stream_.expires_after(request_timeout);
  parse(&Connection::on_header);
}

// Reads the header or the body. Beast's own read operations would let an exception of the parser
// escape into the event loop.
void Connection::parse(void (Connection::*then)(error_code)) {
  if (const error_code error = parser_->consume(buffer_); error != http::error::need_more)
    return (this->*then)(error);
  const auto space =
      buffer_.prepare(parser_->is_header_done() ? body_chunk_bytes : header_chunk_bytes);
  on_stream([&](auto& stream) {
    stream.async_read_some(space,
                           [self = shared_from_this(), then](error_code error, std::size_t bytes) {
                             self->buffer_.commit(bytes);
                             error ? self->close() : self->parse(then);
                           });
  });
}

// Authorizes the request before reading its body, so that unauthorized clients use no memory.
void Connection::on_header(error_code error) {
  if (error) return on_request(error);
  const std::shared_ptr<const Service> service = service_.lock();
  if (!service) return close();
  if (service->consoles && beast::websocket::is_upgrade(parser_->get())) return upgrade(*service);
  Authorization authorized = service->authorize(caller_, web_request());
  if (auto* refusal = std::get_if<ApiResponse>(&authorized)) return refuse(std::move(*refusal));
  identity_ = std::get<Identity>(std::move(authorized));
  if (identity_.source.empty()) identity_.source = client_;
  active_at_ = std::chrono::steady_clock::now();
  if (parser_->is_done()) return dispatch();
  if (identity_.role < Role::reader) {
    // After the header, Beast applies a new limit only to a chunked body.
    parser_->body_limit(untrusted_body_max);
    if (parser_->content_length().value_or(0) > untrusted_body_max)
      return on_request(http::error::body_limit);
  }
  const auto read_rest = [self = shared_from_this()](error_code failed, std::size_t) {
    failed ? self->close() : self->parse(&Connection::on_request);
  };
  if (!beast::iequals(parser_->get()[http::field::expect], "100-continue")) return read_rest({}, 0);
  // Such a client, like `curl -T`, waits for this line before it sends the body.
  static constexpr std::string_view proceed = "HTTP/1.1 100 Continue\r\n\r\n";
  on_stream([&](auto& stream) {
    asio::async_write(stream, asio::buffer(proceed.data(), proceed.size()), read_rest);
  });
}

void Connection::on_request(error_code error) {
  if (!error) return dispatch();
  if (error == http::error::body_limit) return refuse(too_large(identity_.role));
  write(usage("invalid HTTP request: " + error.message()), false);
}

void Connection::refuse(ApiResponse response) {
  unread_ = !parser_->is_done();
  write(std::move(response), !unread_ && parser_->keep_alive());
}

// Discards the rest of a refused request. Many clients read the response only after they have sent
// everything, and would miss it if the connection were closed.
void Connection::discard_body() {
  buffer_.clear();
  on_stream([&](auto& stream) {
    stream.async_read_some(buffer_.prepare(body_chunk_bytes),
                           [self = shared_from_this()](error_code error, std::size_t) {
                             error ? self->close() : self->discard_body();
                           });
  });
}

WebRequest Connection::web_request() const {
  const auto& request = parser_->get();
  const auto header = [&request](auto name) { return std::string(request[name]); };
  return {std::string(request.method_string()),
          std::string(request.target()),
          header(http::field::host),
          header(http::field::origin),
          header(http::field::authorization),
          header("Sec-Fetch-Site"),
          header("Sec-Fetch-Mode")};
}

void Connection::dispatch() {
  const std::shared_ptr<const Service> service = service_.lock();
  if (!service) return close();
  auto& request = parser_->get();
  const WebRequest header = web_request();
  // After a stall the agent may find old changes whose clients have timed out. Such a client may
  // have sent another change since, so the old one must not begin. (rule 10)
  if (request.method() != http::verb::get && client_disconnected()) return close();
  stream_.expires_never();  // The handler has its own timeouts.
  const auto target = parse_target(header.method, header.target);
  const auto* known = std::get_if<Target>(&target);
  if (known != nullptr && known->route->path == live_path && service->feed)
    return live(*service->feed);
  // The files of the web console need neither the main loop nor a share of its rate limit.
  if (known != nullptr && is_asset(*known->route) && service->feed) {
    const ui::Asset* asset = ui::find_asset(known->name);
    if (asset == nullptr) return refuse(not_found("no such file", "reload the page"));
    return write({200, std::string(asset->content), ui::type_of(*asset)}, parser_->keep_alive(),
                 asset->name);
  }
  waiting_ = true;
  is_long_poll_ = header.method == "GET" && known != nullptr && known->wait > Duration::zero();
  // The pointer is weak, so that a late or missing response does not keep the connection alive.
  service->handler({header.method, header.target, std::move(request.body()), {}, identity_},
                   [weak = weak_from_this(), number = ++requests_](ApiResponse response) {
                     if (const auto self = weak.lock()) self->answer(number, std::move(response));
                   });
}

std::optional<std::chrono::steady_clock::time_point> Connection::idle_since() {
  error_code ignored;
  // A client that sends requests and reads no response has input waiting, but no work.
  pollfd output{stream_.socket().native_handle(), POLLOUT, 0};
  const bool is_busy = waiting_
                           ? !is_long_poll_
                           : stream_.socket().available(ignored) > 0 && ::poll(&output, 1, 0) > 0;
  return is_busy ? std::nullopt : std::optional(active_at_);
}

bool Connection::client_disconnected() {
  char next = 0;
  return ::recv(stream_.socket().native_handle(), &next, 1, MSG_PEEK | MSG_DONTWAIT) == 0;
}

void Connection::answer(std::uint64_t request, ApiResponse response) {
  if (!waiting_ || request != requests_) return;
  waiting_ = false;
  write(std::move(response), parser_->keep_alive());
}

void Connection::write(ApiResponse response, bool keep_alive, std::string_view asset) {
  active_at_ = std::chrono::steady_clock::now();
  response_ = {};
  response_.version(11);
  response_.result(static_cast<unsigned>(response.status));
  set_security_headers(response_, response.type);
  if (!asset.empty()) response_.set("Content-Security-Policy", ui::policy_of(asset));
  response_.keep_alive(keep_alive);
  response_.body() = std::move(response.body);
  response_.prepare_payload();
  stream_.expires_after(request_timeout);
  on_stream([&](auto& stream) {
    http::async_write(stream, response_,
                      [self = shared_from_this(), keep_alive](error_code error, std::size_t) {
                        if (!error && keep_alive) return self->read();
                        !error && self->unread_ ? self->discard_body() : self->close();
                      });
  });
}

// A console's WebSocket stands for POST requests to its path, and is authorized like them. Its
// credential arrives in the first message, so only the host and the origin are checked here.
void Connection::upgrade(const Service& service) {
  WebRequest request = web_request();
  request.method = "POST";
  const auto target = parse_target(request.method, request.target);
  const auto* known = std::get_if<Target>(&target);
  if (known == nullptr || known->route->path != "/v1/instances/{instance}/console")
    return refuse(not_found("this path has no WebSocket", "use /v1/instances/NAME/console"));
  const auto self = shared_from_this();
  auto check = [self, request](const std::string& credential) mutable -> Authorization {
    const auto current = self->service_.lock();
    if (!current) return failure(status_unavailable, "the agent is stopping", "try again");
    request.authorization = credential;
    Authorization result = current->authorize(self->caller_, request);
    if (auto* identity = std::get_if<Identity>(&result)) identity->source = self->client_;
    return result;
  };
  const Authorization first = check({});
  if (const auto* refusal = std::get_if<ApiResponse>(&first); refusal && refusal->status != 401)
    return refuse(*refusal);
  const auto leave_server = [self] {
    if (const auto closed = std::exchange(self->closed_, nullptr)) closed(self);
  };
  active_at_ = std::chrono::steady_clock::now();
  serve_console_socket(
      {stream_, tls_ ? &*tls_ : nullptr, check, leave_server, [self] { self->close(); }},
      service.consoles, parser_->get());
}

// ---- The live view: an endless response

void Connection::live(EventStream& feed) {
  http::response<http::empty_body> head;
  head.version(11);
  set_security_headers(head, "text/event-stream");
  head.keep_alive(false);
  std::ostringstream text;
  text << head.base();
  watch_for_end();  // It starts before any timeout is set, so that timeouts apply only to writes.
  push(std::make_shared<const std::string>(text.str()));
  subscription_ = feed.subscribe([weak = weak_from_this()](const EventStream::Text& text_frame) {
    if (const auto self = weak.lock()) self->push(text_frame);
  });
  if (!closed_) feed.unsubscribe(*subscription_);  // The initial data exceeded unsent_max.
}

// Queues text for the client. A client that reads too slowly is disconnected, and gets the current
// state when it reconnects.
void Connection::push(const EventStream::Text& text) {
  // The token may have expired or been revoked since the view began.
  const auto service = subscription_ ? service_.lock() : nullptr;
  if (service && std::holds_alternative<ApiResponse>(service->authorize(caller_, web_request())))
    return close();
  unsent_bytes_ += text->size();
  unsent_.push_back(text);
  if (unsent_.size() > 1 && unsent_bytes_ > unsent_max) return close();
  if (unsent_.size() == 1) write_next();
}

void Connection::write_next() {
  stream_.expires_after(request_timeout);  // The pending read is not affected.
  on_stream([&](auto& stream) {
    asio::async_write(stream, asio::buffer(*unsent_.front()),
                      [self = shared_from_this()](error_code error, std::size_t) {
                        if (error || self->unsent_.empty()) return self->close();
                        self->unsent_bytes_ -= self->unsent_.front()->size();
                        self->unsent_.pop_front();
                        if (!self->unsent_.empty()) self->write_next();
                      });
  });
}

void Connection::watch_for_end() {
  buffer_.clear();
  on_stream([&](auto& stream) {
    stream.async_read_some(buffer_.prepare(1),
                           [self = shared_from_this()](error_code, std::size_t) { self->close(); });
  });
}

void Connection::close() {
  const auto self = shared_from_this();  // closed_() may release the last other owner.
  waiting_ = false;
  const auto service = service_.lock();
  if (const auto subscription = std::exchange(subscription_, std::nullopt);
      subscription && service) {
    service->feed->unsubscribe(*subscription);
  }
  stream_.close();
  if (const auto closed = std::exchange(closed_, nullptr)) closed(self);
}

}  // namespace cierzo::api
