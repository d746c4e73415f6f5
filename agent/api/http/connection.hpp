// One client of the server: reads a request, hands it on, waits for its answer, writes it, reads
// the next; or, of the live view, writes what the feed says until one of them goes. For server.cpp
// alone.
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
#include "agent/api/token_auth.hpp"
#include "agent/proto/request.hpp"
#include "agent/runtime/asio_web.hpp"

namespace cierzo::api {

using Stream = asio::generic::stream_protocol;  // Of a Unix socket or of TCP.

// What the connections of a server have in common, and outlive.
struct Service {
  Handler handler;
  // Why this one may not ask for that; none: it may.
  std::function<std::optional<ApiResponse>(const Caller&, const WebRequest&)> refusal;
  std::shared_ptr<EventStream> feed;          // Null: there is no live view here.
  std::shared_ptr<asio::ssl::context> tls{};  // Null: plain.
};

class Connection : public std::enable_shared_from_this<Connection> {
 public:
  // `who`: one of many that count together; empty: it counts with nobody. `closed` is called once.
  Connection(Stream::socket socket, std::weak_ptr<const Service> service, std::string who,
             std::function<void(const std::shared_ptr<Connection>&)> closed);

  // Says that to the first request, whatever it is, where there is something to say.
  void start(std::optional<ApiResponse> refusal);
  void close();
  [[nodiscard]] const std::string& who() const { return who_; }

 private:
  using Socket = boost::beast::basic_stream<Stream>;
  using error_code = boost::system::error_code;

  // With the stream that HTTP is spoken on.
  template <class Function>
  void on_stream(Function function) {
    tls_ ? function(*tls_) : function(stream_);
  }
  void read();
  void on_header(error_code error);
  void on_request(error_code error);
  void refuse(ApiResponse response);
  void pass_over();
  void hand_over();
  [[nodiscard]] WebRequest asked() const;
  [[nodiscard]] bool client_has_gone();
  void answer(std::uint64_t request, ApiResponse response);
  void write(ApiResponse response, bool keep_alive);
  void live(EventStream& feed);
  void push(const EventStream::Text& text);
  void write_next();
  void watch_for_end();

  Socket stream_;
  std::optional<asio::ssl::stream<Socket&>> tls_;
  const std::weak_ptr<const Service> service_;
  const std::shared_ptr<asio::ssl::context> tls_context_;  // It must outlive the stream.
  const std::string who_;
  std::function<void(const std::shared_ptr<Connection>&)> closed_;
  const Caller caller_;
  boost::beast::flat_buffer buffer_;
  std::optional<boost::beast::http::request_parser<boost::beast::http::string_body>> parser_;
  boost::beast::http::response<boost::beast::http::string_body> response_;
  std::uint64_t requests_ = 0;  // Numbers them, so that an answer given twice is given once.
  bool waiting_ = false;        // For the handler's answer to request `requests_`.
  bool unread_ = false;         // It was answered, and is still being sent.
  std::optional<std::uint64_t> subscription_;  // Of the feed.
  std::deque<EventStream::Text> unsent_;       // The first is being written.
  std::size_t unsent_bytes_ = 0;
};

}  // namespace cierzo::api
