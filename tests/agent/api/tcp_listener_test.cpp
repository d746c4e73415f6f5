// The HTTP server over TCP: headers, tokens, limits, TLS and the live view.
#include <arpa/inet.h>
#include <gtest/gtest.h>
#include <sys/socket.h>
#include <unistd.h>

#include <boost/asio/read_until.hpp>
#include <cstring>
#include <vector>

#include "agent/api/http/front_process.hpp"
#include "agent/api/http/gateway.hpp"
#include "agent/api/http/served_certificate.hpp"
#include "agent/front/front.hpp"
#include "agent/runtime/asio_web.hpp"
#include "agent/runtime/rate_limiter.hpp"
#include "resources/os/subprocess.hpp"
#include "tests/agent/api/api_server.hpp"

namespace cierzo::api::tcp_listener_test {
namespace {

using namespace std::chrono_literals;

// A front on a free port of 127.0.0.1 and the agent's side of it, both on one thread of their own.
class WebServer {
 public:
  explicit WebServer(WebAccess access = {true, {}, {}}, const std::string& certificate = {},
                     const std::string& key = {}) {
    UniqueFd socket = listen_on_tcp("127.0.0.1", 0);
    sockaddr_in address{};
    socklen_t size = sizeof address;
    ::getsockname(socket.get(), reinterpret_cast<sockaddr*>(&address), &size);
    port = ntohs(address.sin_port);
    int ends[2];
    EXPECT_EQ(::socketpair(AF_UNIX, SOCK_STREAM, 0, ends), 0);
    const auto fail = [](const std::string& reason) { ADD_FAILURE() << reason; };
    front_.emplace(io_, UniqueFd(ends[0]), std::move(socket), fail);
    const auto channel = std::make_shared<Channel>(
        io_, UniqueFd(ends[1]), FrameSender::front,
        [this](Frame frame) { gateway_->receive(std::move(frame)); }, fail);
    const auto after = [this](Duration, std::function<void()> then) { due_.push_back(then); };
    gateway_.emplace(GatewayDependencies{
        std::bind_front(&Channel::send, channel),
        [access](ExchangeId, const WebRequest& request) { return authorize(access, request, 0); },
        answer, std::make_shared<EventStream>(answer, after),
        std::make_shared<ConsoleHub>(ConsoleHub{answer, answer, after})});
    ServedCertificate files(certificate, key);
    files.reload();
    channel->send({Frame::Kind::serve, 0, {files.pem().chain, files.pem().key}});
    channel->start();
    thread_ = std::thread([this] { io_.run(); });
  }
  ~WebServer() {
    io_.stop();
    thread_.join();
  }
  // Runs the live view's pending timers. Returns the number of timers that they set.
  std::size_t run_timers() {
    std::promise<std::size_t> again;
    asio::post(io_, [&] {
      for (const auto& then : std::exchange(due_, {})) then();
      again.set_value(due_.size());
    });
    return again.get_future().get();
  }
  WebServer(const WebServer&) = delete;
  WebServer& operator=(const WebServer&) = delete;

  std::uint16_t port = 0;

 private:
  static void answer(const ApiRequest& request, const Answer& answer) {
    if (request.target.starts_with("/v1/events")) return;
    answer({200, "{\"asked\":\"" + request.target + "\"}"});
  }
  asio::io_context io_{1};
  std::vector<std::function<void()>> due_;
  std::optional<Gateway> gateway_;
  std::optional<Front> front_;
  std::thread thread_;
};

class Client {
 public:
  explicit Client(std::uint16_t port) : fd_(::socket(AF_INET, SOCK_STREAM, 0)) {
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_port = htons(port);
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    EXPECT_EQ(::connect(fd_, reinterpret_cast<sockaddr*>(&address), sizeof address), 0);
    const timeval deadline{20, 0};
    ::setsockopt(fd_, SOL_SOCKET, SO_RCVTIMEO, &deadline, sizeof deadline);
  }
  ~Client() { ::close(fd_); }
  Client(const Client&) = delete;
  Client& operator=(const Client&) = delete;

  std::string ask(const std::string& line, const std::string& until = "}") const {
    return send(line + " HTTP/1.1\r\nHost: localhost\r\n\r\n", until);
  }
  std::string send(const std::string& text, const std::string& until) const {
    ::send(fd_, text.data(), text.size(), MSG_NOSIGNAL);
    std::string got;
    char c = 0;
    while (got.find(until) == got.npos && ::recv(fd_, &c, 1, 0) == 1) got += c;
    return got;
  }

 private:
  int fd_;
};

TEST(TcpListener, RespondsWithSecurityHeaders) {
  const WebServer server;
  const Client client(server.port);
  const std::string answer = client.ask("GET /v1/status");
  EXPECT_TRUE(answer.starts_with("HTTP/1.1 200 ")) << answer;
  EXPECT_NE(answer.find("Cross-Origin-Resource-Policy: same-origin\r\n"), answer.npos);
  EXPECT_NE(answer.find(R"({"asked":"/v1/status"})"), answer.npos);
  EXPECT_TRUE(client.ask("POST /v1/apply").starts_with("HTTP/1.1 401 ")) << "on one connection";
}

// Unauthorized clients must not make the agent buffer their data.
TEST(TcpListener, ChecksTheTokenBeforeItReadsABody) {
  const WebServer server;
  const std::string large = "POST /v1/apply HTTP/1.1\r\nContent-Length: 4000000\r\nX-Line:";
  EXPECT_TRUE(Client(server.port).ask(large).starts_with("HTTP/1.1 401 "));
}

TEST(TcpListener, ReadsOnlyASmallBodyFromAStranger) {
  const WebServer server;
  const std::string login = "POST /v1/login HTTP/1.1\r\nHost: localhost\r\n";
  for (const char* large :
       {"Content-Length: 20000\r\n\r\n", "Transfer-Encoding: chunked\r\n\r\nffff\r\n"})
    EXPECT_TRUE(Client(server.port).ask(login + large).starts_with("HTTP/1.1 413 ")) << large;
}

TEST(TcpListener, StreamsTheLiveViewUntilTheClientDisconnects) {
  const WebServer server;
  for (int i = 0; i < 200; ++i) {  // More than the limit: closed connections do not count.
    const Client client(server.port);
    const std::string received = client.ask("GET /v1/live", "event: status\ndata: {\"asked\"");
    ASSERT_NE(received.find("Content-Type: text/event-stream\r\n"), received.npos) << received;
    ASSERT_NE(received.find("event: status\n"), received.npos) << received;
  }
}

// Otherwise every page that was ever opened would keep polling the cluster.
TEST(TcpListener, StopsPollingAfterADisconnect) {
  WebServer server;
  {
    const Client client(server.port);
    ASSERT_NE(client.ask("GET /v1/live", "event: status\n").find("event: status"),
              std::string::npos);
    EXPECT_GT(server.run_timers(), 0U);
  }
  const auto deadline = std::chrono::steady_clock::now() + 20s;
  while (server.run_timers() > 0 && std::chrono::steady_clock::now() < deadline) {
  }
  EXPECT_EQ(server.run_timers(), 0U);
}

TEST(TcpListener, ReplacesTheLongestIdleConnectionOfAnAddress) {
  const WebServer server;
  std::vector<std::unique_ptr<Client>> clients;
  for (std::size_t i = 0; i < tcp_limit_factor * client_connections_max; ++i) {
    clients.push_back(std::make_unique<Client>(server.port));
    EXPECT_TRUE(clients.back()->ask("GET /v1/status").starts_with("HTTP/1.1 200 "));
  }
  EXPECT_TRUE(Client(server.port).ask("GET /v1/status").starts_with("HTTP/1.1 200 "));
  EXPECT_EQ(clients.front()->ask("GET /v1/status"), "");
  EXPECT_TRUE(clients.back()->ask("GET /v1/status").starts_with("HTTP/1.1 200 "));
}

TEST(TcpListener, RefusesAStrangerInsideTheWebSocket) {
  using namespace std::string_literals;
  const WebServer server;
  const Client client(server.port);
  const std::string upgrade =
      "GET /v1/instances/a/console HTTP/1.1\r\nHost: localhost\r\nConnection: upgrade\r\n"
      "Upgrade: websocket\r\nSec-WebSocket-Key: a\r\nSec-WebSocket-Version: 13\r\n\r\n";
  EXPECT_TRUE(client.send(upgrade, "\r\n\r\n").starts_with("HTTP/1.1 101 "));
  const std::string empty_greeting = "\x81\x82\0\0\0\0{}"s, normal_close = "\x88\x02\x03\xe8";
  const std::string answer = client.send(empty_greeting, normal_close);
  EXPECT_NE(answer.find(R"({"status":401,)"), answer.npos) << answer;
  EXPECT_TRUE(answer.ends_with(normal_close));
}

// TCP clients must not starve the main loop.
TEST(RateLimiter, AllowsATenthOfTheTime) {
  RateLimiter limiter;
  Time now = 1000s;
  Duration taken{};
  std::size_t cheap = 0;
  while (now < 1100s) {
    now += limiter.wait(now) + 20ms;
    limiter.spend(now, 20ms);
    taken += 20ms;
  }
  EXPECT_LT(taken, 11s);
  EXPECT_GT(taken, 9s);
  for (; now < 1200s; ++cheap) {
    now += limiter.wait(now) + 1us;
    limiter.spend(now, 1us);
  }
  EXPECT_LT(cheap, 2200U) << "20 a second";
  EXPECT_EQ(limiter.wait(now + 1min), 0s);
}

TEST(TcpListener, UsesTlsWithACertificate) {
  const test::ScratchDirectory directory;
  const std::string key = directory.path + "/key.pem",
                    certificate = directory.path + "/certificate.pem";
  const ProgramResult made = run_program(
      {"openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1",
       "-nodes", "-subj", "/CN=localhost", "-keyout", key, "-out", certificate},
      30s);
  ASSERT_TRUE(made.ok) << made.output;
  const WebServer server({true, {}, {}}, certificate, key);

  asio::io_context io;
  asio::ssl::context client_context(asio::ssl::context::tls_client);
  client_context.load_verify_file(certificate);
  asio::ssl::stream<asio::ip::tcp::socket> stream(io, client_context);
  stream.set_verify_mode(asio::ssl::verify_peer);
  stream.next_layer().connect({asio::ip::address_v4::loopback(), server.port});
  stream.handshake(asio::ssl::stream_base::client);
  asio::write(stream,
              asio::buffer(std::string("GET /v1/live HTTP/1.1\r\nHost: localhost\r\n\r\n")));
  std::string got;
  asio::read_until(stream, asio::dynamic_buffer(got), "event: status\n");
  EXPECT_TRUE(got.starts_with("HTTP/1.1 200 ")) << got;
  EXPECT_EQ(Client(server.port).ask("GET /v1/status").find("asked"), std::string::npos) << "plain";
}

}  // namespace
}  // namespace cierzo::api::tcp_listener_test
