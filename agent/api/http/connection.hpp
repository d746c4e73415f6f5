// One client connection of the Server. It serves one request at a time, or streams the live view
// until either side closes. It can also become the WebSocket of a console.
#pragma once
#include <boost/beast/core/basic_stream.hpp>
#include <boost/beast/core/flat_buffer.hpp>
#include <boost/beast/http.hpp>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "agent/api/authorization.hpp"
#include "agent/api/http/event_stream.hpp"
#include "agent/api/http/request_parser.hpp"
#include "agent/api/token_auth.hpp"
#include "agent/proto/request.hpp"
#include "agent/runtime/asio_web.hpp"

namespace cierzo::api {

using Stream = asio::generic::stream_protocol;  // A Unix or TCP socket.

struct ConsoleHub;

// The state that all connections of a server share. A connection may outlive it.
struct Service {
  Handler handler;
  std::function<Authorization(const Caller&, const WebRequest&)> authorize;
  std::shared_ptr<EventStream> feed;          // Null if there is no live view.
  std::shared_ptr<asio::ssl::context> tls{};  // Null without TLS.
  std::shared_ptr<ConsoleHub> consoles{};     // Null if there are no WebSockets.
};

class Connection : public std::enable_shared_from_this<Connection> {
 public:
  // `client` is its user or address, or empty if it is exempt from limits. `closed` is called
  // once.
  Connection(Stream::socket socket, std::weak_ptr<const Service> service, std::string client,
             std::function<void(const std::shared_ptr<Connection>&)> closed);

  // Starts serving. With a `refusal`, it sends only that response and closes.
  void start(std::optional<ApiResponse> refusal);
  void close();
  [[nodiscard]] const std::string& limit_key() const { return limit_key_; }
  // Returns since when it has waited for its client or for news, so that closing it interrupts no
  // work. Returns none while a request is arriving or being served.
  [[nodiscard]] std::optional<std::chrono::steady_clock::time_point> idle_since();

 private:
  using Socket = boost::beast::basic_stream<Stream>;
  using error_code = boost::system::error_code;

  // Calls `function` with the TLS stream or the plain one.
  template <class Function>
  void on_stream(Function function) {
    tls_ ? function(*tls_) : function(stream_);
  }
  void read();
  void parse(void (Connection::*then)(error_code));
  void on_header(error_code error);
  void on_request(error_code error);
  void refuse(ApiResponse response);
  void discard_body();
  void dispatch();
  [[nodiscard]] WebRequest web_request() const;
  [[nodiscard]] bool client_disconnected();
  void answer(std::uint64_t request, ApiResponse response);
  // `asset` names the file of the web console that the response contains, if any.
  void write(ApiResponse response, bool keep_alive, std::string_view asset = {});
  void upgrade(const Service& service);
  void live(EventStream& feed);
  void push(const EventStream::Text& text);
  void write_next();
  void watch_for_end();

  Socket stream_;
  std::optional<asio::ssl::stream<Socket&>> tls_;
  const std::weak_ptr<const Service> service_;
  const std::shared_ptr<asio::ssl::context> tls_context_;  // It must outlive the stream.
  const std::string client_, limit_key_;
  std::function<void(const std::shared_ptr<Connection>&)> closed_;
  const Caller caller_;
  Identity identity_;  // That of the current request.
  std::chrono::steady_clock::time_point active_at_ = std::chrono::steady_clock::now();
  bool is_long_poll_ = false;
  boost::beast::flat_buffer buffer_;
  std::optional<RequestParser> parser_;
  boost::beast::http::response<boost::beast::http::string_body> response_;
  std::uint64_t requests_ = 0;  // Numbers the requests, to ignore duplicate responses.
  bool waiting_ = false;        // The handler has not yet responded to request `requests_`.
  bool unread_ = false;         // The request was refused before its body was read.
  std::optional<std::uint64_t> subscription_;
  std::deque<EventStream::Text> unsent_;  // The first is being written.
  std::size_t unsent_bytes_ = 0;
};

}  // namespace cierzo::api
