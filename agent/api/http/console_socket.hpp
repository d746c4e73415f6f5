// The WebSocket (RFC 6455) of a console in the browser. It runs on the listener's thread. Only
// connection.cpp uses it.
#pragma once
#include "agent/api/http/connection.hpp"

namespace cierzo::api {

// What the WebSocket needs from the Connection. The functions keep the Connection's stream alive.
struct ConsoleUpgrade {
  boost::beast::basic_stream<Stream>& plain;
  asio::ssl::stream<boost::beast::basic_stream<Stream>&>* tls;  // Null without TLS.
  std::function<Authorization(const std::string& credential)> authorize;
  std::function<void()> opened;  // The console no longer counts as an HTTP connection.
  std::function<void()> close;
};

// Answers the upgrade request, and relays the console until either side ends it.
void serve_console_socket(
    ConsoleUpgrade upgrade, std::shared_ptr<ConsoleHub> hub,
    const boost::beast::http::request<boost::beast::http::string_body>& request);

}  // namespace cierzo::api
