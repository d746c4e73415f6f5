#include "agent/api/console/relay.hpp"

#include <utility>

#include "agent/proto/api.pb.h"
#include "agent/proto/json.hpp"

namespace cierzo::api {
namespace {

// All consoles of a listener together get about 250 requests or 2 MB a second.
constexpr Duration console_request_cost = std::chrono::milliseconds(4);
constexpr std::size_t console_bytes_per_ms = 2'000;
constexpr std::size_t console_input_part = 16 * 1024;  // Bytes in one request.

std::string console_state(const ApiResponse& response) {
  return R"({"status":)" + std::to_string(response.status) + R"(,"body":)" + response.body + "}";
}

}  // namespace

ConsoleRelay::ConsoleRelay(std::shared_ptr<ConsoleHub> hub, std::weak_ptr<ConsoleClient> client,
                           std::string target)
    : hub_(std::move(hub)), client_(std::move(client)), target_(std::move(target)) {}

ConsoleRelay::~ConsoleRelay() {
  if (is_counted_) hub_->users.extract(identity_.user);
}

void ConsoleRelay::receive(const std::string& message) {
  if (is_stopped_) return;
  if (!is_counted_) return open(message);
  if (input_.size() + message.size() > console_input_max)
    return fail(failure(413, "the console cannot take so much input", "paste less at once"));
  input_ += message;
  if (!session_.empty() && forwarded_bytes_ == 0) forward_input();
}

void ConsoleRelay::open(const std::string& greeting) {
  ConsoleGreeting wanted;
  // The parser's error could quote the credential.
  if (greeting.size() > console_input_part || parse_json(greeting, wanted, UnknownFields::refuse))
    return fail(usage("the first message of a console must be a ConsoleGreeting in JSON"));
  credential_ = wanted.authorization();
  is_vnc_ = wanted.vnc();
  if (!renew_authorization()) return;
  const bool is_seat = identity_.role == Role::seat;
  if (hub_->users.count(identity_.user) >= (is_seat ? seat_consoles_max : user_consoles_max))
    return fail(failure(429, identity_.user + " has too many open consoles", "close one"));
  if (hub_->users.size() + (is_seat ? consoles_reserved : 0) >= consoles_max)
    return fail(failure(429, "this host serves too many consoles", "use another host's web page"));
  is_counted_ = true;
  hub_->users.insert(identity_.user);
  ConsoleRequest request;
  request.set_force(wanted.force());
  request.set_client(wanted.client());
  ask(hub_->open, std::move(request), &ConsoleRelay::on_opened);
}

void ConsoleRelay::on_opened(const ApiResponse& response) {
  ConsoleView view;
  if (response.status != 200 || parse_json(response.body, view)) return fail(response);
  session_ = view.session();
  host_ = view.host();
  const auto client = client_.lock();
  if (is_stopped_ || !client) return stop();
  client->opened();
  view.clear_session();
  send(ConsoleClient::Message::state, console_state({200, to_request_json(view)}));
  forward_input();
}

void ConsoleRelay::poll_output() {
  if (!renew_authorization()) return;
  ConsoleRequest request;
  request.set_long_poll(true);
  ask(hub_->exchange, std::move(request), &ConsoleRelay::on_output);
}

// Empty output is sent too, so that the browser can tell a quiet guest from a dead agent.
void ConsoleRelay::on_output(const ApiResponse& response) {
  ConsoleView view;
  if (response.status != 200 || parse_json(response.body, view)) return fail(response);
  if (renew_authorization()) send(ConsoleClient::Message::output, view.output());
}

void ConsoleRelay::forward_input() {
  forwarded_bytes_ = 0;
  if (input_.empty() || !renew_authorization()) return;
  ConsoleRequest request;
  request.set_input_only(true);
  request.set_input(input_.substr(0, console_input_part));
  forwarded_bytes_ = request.input().size();
  input_.erase(0, forwarded_bytes_);
  ask(hub_->exchange, std::move(request), &ConsoleRelay::on_input_taken);
}

// Input is never repeated, because it may have arrived.
void ConsoleRelay::on_input_taken(const ApiResponse& response) {
  if (response.status != 200) return fail(response);
  pause(forwarded_bytes_, &ConsoleRelay::forward_input);
}

// Returns true if the console may go on. It ends the console if the credential is no longer valid.
bool ConsoleRelay::renew_authorization() {
  const auto client = client_.lock();
  if (!client) stop();
  if (is_stopped_) return false;
  Authorization result = client->authorize(credential_);
  if (const auto* refusal = std::get_if<ApiResponse>(&result)) {
    fail(*refusal);
    return false;
  }
  identity_ = std::get<Identity>(std::move(result));
  return true;
}

void ConsoleRelay::ask(const Handler& handler, ConsoleRequest request, OnResponse then) {
  request.set_session(session_);
  request.set_host(host_);
  request.set_vnc(is_vnc_);
  // The main loop may keep a copy of the callback, so the response takes the relay out of it.
  const auto owner = std::make_shared<std::shared_ptr<ConsoleRelay>>(shared_from_this());
  handler({"POST", target_, to_request_json(request), {}, identity_},
          [owner, then](const ApiResponse& response) {
            if (const auto self = std::exchange(*owner, nullptr); self && then)
              std::invoke(then, *self, response);
          });
}

// The next poll waits until the client has taken this message, so no output piles up here.
void ConsoleRelay::send(ConsoleClient::Message kind, std::string data) {
  const auto client = client_.lock();
  if (!client) return stop();
  is_sending_ = true;
  const std::size_t bytes = data.size();
  client->send(kind, std::move(data), [self = shared_from_this(), bytes] {
    self->is_sending_ = false;
    self->failure_ ? self->report_failure() : self->pause(bytes, &ConsoleRelay::poll_output);
  });
}

// Each of N busy consoles pauses for N times the cost of its own request. Their sum is thus
// constant, and a keystroke never queues behind another console's screen.
void ConsoleRelay::pause(std::size_t bytes, Step then) {
  const Duration cost =
      console_request_cost + std::chrono::milliseconds(bytes / console_bytes_per_ms);
  hub_->after(cost * ++hub_->pauses, [self = shared_from_this(), then] {
    --self->hub_->pauses;
    std::invoke(then, *self);
  });
}

void ConsoleRelay::stop() {
  is_stopped_ = true;
  if (session_.empty()) return;
  ConsoleRequest request;
  request.set_close(true);
  ask(hub_->exchange, std::move(request), nullptr);
  session_.clear();
}

void ConsoleRelay::fail(const ApiResponse& response) {
  if (is_stopped_) return;
  failure_ = response;
  stop();
  if (!is_sending_) report_failure();
}

void ConsoleRelay::report_failure() {
  if (const auto client = client_.lock())
    client->send(ConsoleClient::Message::state, console_state(*failure_),
                 [client] { client->close(); });
}

}  // namespace cierzo::api
