// Fuzzes both sides of the HTTP port. The first byte selects the target: with 0, the rest is what a
// compromised front sends to the agent. Otherwise the rest is what a client sends to the front, in
// pieces whose size that byte sets.
#include <sys/socket.h>

#include <cstdio>
#include <cstdlib>

#include "agent/api/http/gateway.hpp"
#include "agent/http/listener.hpp"
#include "agent/runtime/asio.hpp"
#include "agent/ui/assets.hpp"

namespace {

using namespace cierzo;
using namespace cierzo::api;

constexpr Route row(std::string_view method, std::string_view path, Query query = Query::none) {
  return {method, path, "", Role::reader, ServedBy::leader, Mutates::no, {}, Scope::any, query};
}
constexpr Route routes[] = {row("GET", page_path), row("GET", asset_path), row("GET", live_path),
                            row("GET", "/v1/events", Query::events),
                            row("POST", "/v1/instances/{instance}/console")};

void fail(const std::string& what) {
  std::fprintf(stderr, "%s\n", what.c_str());
  std::abort();
}

// Only the credential "ok" may do more than log in.
GatewayDependencies fake_agent(FrameSink send) {
  const auto authorize = [](ExchangeId, const WebRequest& request) -> Authorization {
    if (request.authorization == "ok") return Identity{Role::admin, "admin"};
    if (request.target == "/v1/login") return Identity{Role::none};
    return ApiResponse{401, "{}"};
  };
  const auto serve = [](const ApiRequest& request, const Answer& answer) {
    if (request.identity.user != "admin" &&
        (request.target != "/v1/login" || request.body.size() > untrusted_body_max)) {
      fail("a stranger has reached " + request.target);
    }
    if (request.identity.source.find_first_not_of("0123456789abcdefABCDEF.:") != std::string::npos)
      fail("a request has the source " + request.identity.source);
    answer({200, R"({"session":"s"})"});
  };
  const auto poll = [](const ApiRequest&, const Answer& answer) { answer({200, "{}"}); };
  const auto never = [](Duration, const std::function<void()>&) {};
  return {std::move(send), authorize, serve, std::make_shared<EventStream>(poll, never),
          std::make_shared<ConsoleHub>(ConsoleHub{serve, serve, never})};
}

// An honest side sends only what the other accepts, so that no client can get the front killed.
Frame transmit(const Frame& frame, FrameSender sender) {
  const std::string bytes = encode_frame(frame);
  std::string_view rest = bytes;
  Frame decoded = decode_frame(rest, sender).value();
  if (!rest.empty() || decoded.fields != frame.fields) fail("a frame has changed");
  return decoded;
}

void attack_agent(std::string_view input) {
  Gateway gateway(fake_agent([](const Frame& frame) { transmit(frame, FrameSender::agent); }));
  const auto next = [&input]() -> std::optional<Frame> {
    try {
      return decode_frame(input, FrameSender::front);
    } catch (const std::runtime_error&) {
      return std::nullopt;
    }
  };
  while (auto frame = next()) gateway.receive(std::move(*frame));
}

void attack_front(std::string_view input, std::size_t piece_bytes) {
  using Local = asio::local::stream_protocol;
  asio::io_context io(1);
  Local::acceptor port(io, Local::endpoint());  // The kernel chooses an abstract address.
  Local::socket client(io);
  client.connect(port.local_endpoint());
  const auto deliver_to = [&io](auto& receiver, FrameSender sender) {
    return [&io, &receiver, sender](const Frame& frame) {
      asio::post(io, [&receiver, sent = transmit(frame, sender)] { receiver->receive(sent); });
    };
  };
  std::optional<Listener> listener;
  std::optional<Gateway> gateway(fake_agent(deliver_to(listener, FrameSender::agent)));
  listener.emplace(io, UniqueFd(port.release()),
                   ListenerOptions{deliver_to(gateway, FrameSender::front),
                                   [](int) { return "192.0.2.1"; }, fail, true});
  listener->serve();
  char ignored[4096];
  for (std::size_t at = 0; at < input.size(); at += piece_bytes) {
    const std::string_view piece = input.substr(at, piece_bytes);
    if (::send(client.native_handle(), piece.data(), piece.size(), MSG_DONTWAIT | MSG_NOSIGNAL) < 0)
      break;
    io.poll();
    while (::recv(client.native_handle(), ignored, sizeof ignored, MSG_DONTWAIT) > 0) io.poll();
  }
  client.close();
  io.poll();
  listener->close();
  io.poll();
}

}  // namespace

// The real ones would link the whole agent, and need the bundle of the web console.
std::variant<Target, ApiResponse> cierzo::api::parse_target(const std::string& method,
                                                            const std::string& target) {
  return match_route(routes, method, target);
}
std::span<const ui::Asset> cierzo::ui::assets() {
  static constexpr Asset all[] = {{"index.html", "<html>"}};
  return all;
}

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size == 0) return 0;
  const std::string_view input(reinterpret_cast<const char*>(data) + 1, size - 1);
  data[0] == 0 ? attack_agent(input) : attack_front(input, std::size_t{data[0]} * data[0]);
  return 0;
}
