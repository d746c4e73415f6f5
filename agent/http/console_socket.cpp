#include "agent/http/console_socket.hpp"

#include <boost/beast/websocket/stream.hpp>
#include <utility>

#include "agent/http/limits.hpp"

namespace cierzo::api {
namespace {

namespace websocket = boost::beast::websocket;
using boost::system::error_code;

// The Connection as a stream for Beast.
struct UpgradedStream {
  using executor_type = Connection::Socket::executor_type;
  using Done = Connection::Done;

  template <class Completion>
  static Done erase_type(Completion handler) {
    return [shared = std::make_shared<Completion>(std::move(handler))](
               error_code error, std::size_t bytes) { (*shared)(error, bytes); };
  }
  template <class Buffer, class Buffers>
  static std::vector<Buffer> list(const Buffers& buffers) {
    return {asio::buffer_sequence_begin(buffers), asio::buffer_sequence_end(buffers)};
  }

  executor_type get_executor() { return connection->plain().get_executor(); }
  template <class Buffers, class Completion>
  void async_read_some(const Buffers& buffers, Completion&& handler) {
    connection->read_some(list<asio::mutable_buffer>(buffers),
                          erase_type(std::forward<Completion>(handler)));
  }
  template <class Buffers, class Completion>
  void async_write_some(const Buffers& buffers, Completion&& handler) {
    connection->write_all(list<asio::const_buffer>(buffers),
                          erase_type(std::forward<Completion>(handler)));
  }

  // Beast finds these two by their names.
  friend void beast_close_socket(UpgradedStream& stream) { stream.connection->close(); }
  template <class Completion>
  friend void async_teardown(boost::beast::role_type, UpgradedStream& stream,
                             Completion&& handler) {
    asio::post(stream.get_executor(),
               boost::beast::bind_front_handler(std::forward<Completion>(handler), error_code()));
  }

  std::shared_ptr<Connection> connection;
};

class ConsoleSocket : public std::enable_shared_from_this<ConsoleSocket> {
 public:
  explicit ConsoleSocket(std::shared_ptr<Connection> upgraded)
      : socket_(UpgradedStream{std::move(upgraded)}), stall_(socket_.get_executor()) {}

  void start(const RequestParser::value_type& request) {
    connection().plain().expires_never();
    // Pings find a browser that has vanished.
    socket_.set_option(websocket::stream_base::timeout{request_timeout, request_timeout, true});
    socket_.read_message_max(console_message_max);
    socket_.auto_fragment(false);
    expect_progress();
    socket_.async_accept(request, [self = shared_from_this()](error_code error) {
      error ? self->disconnect() : self->read();
    });
  }

  void receive(Frame frame) {
    if (frame.kind == Frame::Kind::proceed) return read();
    if (frame.kind == Frame::Kind::close) return close();
    unsent_ = std::move(frame.fields.at(0));
    socket_.text(frame.kind == Frame::Kind::text);
    expect_progress();
    socket_.async_write(asio::buffer(unsent_),
                        [self = shared_from_this()](error_code error, std::size_t) {
                          error ? self->disconnect() : self->connection().send(Frame::Kind::sent);
                        });
  }

 private:
  Connection& connection() { return *socket_.next_layer().connection; }

  void close() {
    if (!socket_.is_open()) return disconnect();
    socket_.async_close(websocket::close_code::normal,
                        [self = shared_from_this()](error_code) { self->disconnect(); });
  }

  void read() {
    socket_.async_read(received_, [self = shared_from_this()](error_code error, std::size_t bytes) {
      if (error) return self->disconnect();
      std::string message(static_cast<const char*>(self->received_.data().data()), bytes);
      self->received_.clear();
      self->connection().send(Frame::Kind::input, {std::move(message)});
    });
  }

  // An open console sends every few seconds. This ends one whose client answers pings, but does not
  // greet or read.
  void expect_progress() {
    stall_.expires_after(request_timeout);
    stall_.async_wait([weak = weak_from_this()](error_code cancelled) {
      if (const auto self = weak.lock(); self && !cancelled) self->disconnect();
    });
  }

  void disconnect() { connection().close(); }

  websocket::stream<UpgradedStream, false> socket_;  // Without compression.
  asio::steady_timer stall_;
  boost::beast::flat_buffer received_;
  std::string unsent_;
};

}  // namespace

FrameSink serve_console_socket(std::shared_ptr<Connection> connection,
                               const RequestParser::value_type& request) {
  const auto socket = std::make_shared<ConsoleSocket>(std::move(connection));
  socket->start(request);
  return std::bind_front(&ConsoleSocket::receive, socket);
}

}  // namespace cierzo::api
