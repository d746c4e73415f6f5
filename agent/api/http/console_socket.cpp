#include "agent/api/http/console_socket.hpp"

#include <boost/beast/websocket/stream.hpp>
#include <utility>

#include "agent/api/console/relay.hpp"
#include "agent/api/http/server.hpp"

namespace cierzo::api {
namespace {

namespace websocket = boost::beast::websocket;
using boost::system::error_code;

constexpr std::size_t console_message_max = 64 * 1024;  // A larger message ends the connection.

// The Connection's stream, with or without TLS. It erases the types of buffers and handlers,
// because each of their combinations with TLS takes seconds to compile.
struct UpgradedStream {
  using executor_type = boost::beast::basic_stream<Stream>::executor_type;
  using Done = std::function<void(error_code, std::size_t)>;

  template <class Completion>
  static Done erase_type(Completion handler) {
    return [shared = std::make_shared<Completion>(std::move(handler))](
               error_code error, std::size_t bytes) { (*shared)(error, bytes); };
  }
  template <class Buffer, class Buffers>
  static std::vector<Buffer> list(const Buffers& buffers) {
    return {asio::buffer_sequence_begin(buffers), asio::buffer_sequence_end(buffers)};
  }

  executor_type get_executor() { return upgrade.plain.get_executor(); }
  template <class Buffers, class Completion>
  void async_read_some(const Buffers& buffers, Completion&& handler) {
    const auto parts = list<asio::mutable_buffer>(buffers);
    Done done = erase_type(std::forward<Completion>(handler));
    upgrade.tls ? upgrade.tls->async_read_some(parts, std::move(done))
                : upgrade.plain.async_read_some(parts, std::move(done));
  }
  template <class Buffers, class Completion>
  void async_write_some(const Buffers& buffers, Completion&& handler) {
    const auto parts = list<asio::const_buffer>(buffers);
    Done done = erase_type(std::forward<Completion>(handler));
    upgrade.tls ? upgrade.tls->async_write_some(parts, std::move(done))
                : upgrade.plain.async_write_some(parts, std::move(done));
  }

  // Beast finds these two by their names.
  friend void beast_close_socket(UpgradedStream& stream) { stream.upgrade.close(); }
  template <class Completion>
  friend void async_teardown(boost::beast::role_type, UpgradedStream& stream,
                             Completion&& handler) {
    asio::post(stream.get_executor(),
               boost::beast::bind_front_handler(std::forward<Completion>(handler), error_code()));
  }

  ConsoleUpgrade upgrade;
};

class ConsoleSocket : public ConsoleClient, public std::enable_shared_from_this<ConsoleSocket> {
 public:
  explicit ConsoleSocket(ConsoleUpgrade upgrade)
      : socket_(UpgradedStream{std::move(upgrade)}), stall_(socket_.get_executor()) {}

  void start(std::shared_ptr<ConsoleHub> hub,
             const boost::beast::http::request<boost::beast::http::string_body>& request) {
    relay_ = std::make_shared<ConsoleRelay>(std::move(hub), weak_from_this(),
                                            std::string(request.target()));
    error_code ignored;
    connection().plain.socket().set_option(asio::ip::tcp::no_delay(true), ignored);
    connection().plain.expires_never();
    // Pings find a browser that has vanished.
    socket_.set_option(websocket::stream_base::timeout{request_timeout, request_timeout, true});
    socket_.read_message_max(console_message_max);
    socket_.auto_fragment(false);
    expect_progress();
    socket_.async_accept(request, [self = shared_from_this()](error_code error) {
      error ? self->disconnect() : self->read();
    });
  }

  Authorization authorize(const std::string& credential) override {
    return connection().authorize(credential);
  }

  void send(Message kind, std::string data, std::function<void()> sent) override {
    unsent_ = std::move(data);
    socket_.text(kind == Message::state);
    expect_progress();
    socket_.async_write(asio::buffer(unsent_), [self = shared_from_this(), sent = std::move(sent)](
                                                   error_code error, std::size_t) {
      if (error) self->disconnect();
      sent();
    });
  }

  void opened() override { connection().opened(); }

  void close() override {
    if (!socket_.is_open()) return disconnect();
    socket_.async_close(websocket::close_code::normal,
                        [self = shared_from_this()](error_code) { self->disconnect(); });
  }

 private:
  ConsoleUpgrade& connection() { return socket_.next_layer().upgrade; }

  void read() {
    socket_.async_read(received_, [self = shared_from_this()](error_code error, std::size_t bytes) {
      if (error) return self->disconnect();
      self->relay_->receive({static_cast<const char*>(self->received_.data().data()), bytes});
      self->received_.clear();
      self->read();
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

  void disconnect() {
    relay_->stop();
    connection().close();
  }

  websocket::stream<UpgradedStream, false> socket_;  // Without compression.
  asio::steady_timer stall_;
  boost::beast::flat_buffer received_;
  std::string unsent_;
  std::shared_ptr<ConsoleRelay> relay_;
};

}  // namespace

void serve_console_socket(
    ConsoleUpgrade upgrade, std::shared_ptr<ConsoleHub> hub,
    const boost::beast::http::request<boost::beast::http::string_body>& request) {
  std::make_shared<ConsoleSocket>(std::move(upgrade))->start(std::move(hub), request);
}

}  // namespace cierzo::api
