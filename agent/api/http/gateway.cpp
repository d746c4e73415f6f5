#include "agent/api/http/gateway.hpp"

#include <arpa/inet.h>

#include <algorithm>
#include <utility>

#include "resources/common/script_output.hpp"

namespace cierzo::api {
namespace {

using Kind = Frame::Kind;

bool is_one_word(const std::string& text) {
  return std::ranges::none_of(text, [](unsigned char c) { return c <= ' ' || c == 0x7f; });
}

bool is_ip_address(const std::string& text) {
  in6_addr parsed{};
  return is_one_word(text) && (::inet_pton(AF_INET, text.c_str(), &parsed) == 1 ||
                               ::inet_pton(AF_INET6, text.c_str(), &parsed) == 1);
}

ApiResponse overloaded() {
  return failure(429, "too many requests are in progress; nothing was changed",
                 "try again in a moment");
}

}  // namespace

// Every caller holds a shared pointer, because any frame that it sends may end the exchange.
class Gateway::Exchange : public ConsoleClient, public std::enable_shared_from_this<Exchange> {
 public:
  Exchange(Gateway& gateway, ExchangeId id, const std::vector<std::string>& fields)
      : gateway_(gateway),
        deps_(gateway.deps_),
        id_(id),
        client_(fields.at(0)),
        request_{fields.at(1), fields.at(2), fields.at(3), fields.at(4),
                 fields.at(5), fields.at(6), fields.at(7)} {}

  void begin(bool is_upgrade) {
    if (gateway_.exchanges_.size() > exchanges_max) return respond(overloaded());
    if (!is_one_word(request_.method) || !is_one_word(request_.target))
      return respond(usage("invalid HTTP request: bad target"));
    if (is_upgrade) return begin_console();
    const std::optional<Identity> identity = identify_or_refuse();
    if (!identity) return;
    input_limit_ = identity->role < Role::reader ? untrusted_body_max : body_max;
    ask_for_input();
  }

  void receive(Frame frame) {
    if (frame.kind == Kind::close) return end();
    if (frame.kind == Kind::sent && sent_) return std::exchange(sent_, nullptr)();
    if (frame.kind != std::exchange(expected_, std::nullopt)) return close();
    if (frame.kind == Kind::confirm) return dispatch(take_body());
    std::string& input = frame.fields.at(0);
    if (input.size() > input_limit_) return close();
    if (!relay_) return on_body(std::move(input));
    relay_->receive(input);
    ask_for_input();
  }

  // Releases everything without telling the listener.
  void end() {
    if (std::exchange(has_ended_, true)) return;
    (void)take_body();
    if (subscription_) deps_.feed->unsubscribe(*subscription_);
    if (relay_) relay_->stop();
    sent_ = nullptr;
    gateway_.exchanges_.erase(id_);
  }

  Authorization authorize(const std::string& credential) override {
    request_.authorization = credential;
    Authorization result = deps_.authorize(id_, request_);
    auto* identity = std::get_if<Identity>(&result);
    if (identity == nullptr || !identity->source.empty()) return result;
    // Some handlers trust the source "socket", so the front must not be able to claim it.
    if (!is_ip_address(client_)) return usage("the client has no IP address");
    identity->source = client_;
    return result;
  }

  void send(Message kind, std::string data, std::function<void()> sent) override {
    if (has_ended_) return;
    sent_ = std::move(sent);
    deps_.send({kind == Message::state ? Kind::text : Kind::binary, id_, {std::move(data)}});
  }

  void opened() override { deps_.send({Kind::opened, id_}); }
  void close() override { finish({Kind::close, id_}); }

 private:
  void finish(Frame last) {
    if (has_ended_) return;
    end();
    deps_.send(std::move(last));
  }

  void respond(ApiResponse response) {
    Frame frame{Kind::response, id_, {response.type}, static_cast<std::uint32_t>(response.status)};
    frame.fields.push_back(std::move(response.body));
    finish(std::move(frame));
  }

  std::optional<Identity> identify_or_refuse() {
    Authorization result = authorize(request_.authorization);
    if (auto* identity = std::get_if<Identity>(&result)) return std::move(*identity);
    respond(std::get<ApiResponse>(std::move(result)));
    return std::nullopt;
  }

  void ask_for_input() {
    expected_ = Kind::input;
    deps_.send({Kind::proceed, id_, {}, static_cast<std::uint32_t>(input_limit_)});
  }

  // After a stall the agent may find old changes whose clients have timed out. Such a client may
  // have sent another change since, so the old one must not begin. (rule 10: leader lease check)
  void on_body(std::string body) {
    if (request_.method == "GET") return dispatch(std::move(body));
    if (gateway_.unconfirmed_bytes_ + body.size() > unconfirmed_bytes_max)
      return respond(overloaded());
    gateway_.unconfirmed_bytes_ += body.size();
    body_ = std::move(body);
    expected_ = Kind::confirm;
    deps_.send({Kind::confirm, id_});
  }

  std::string take_body() {
    gateway_.unconfirmed_bytes_ -= body_.size();
    return std::exchange(body_, {});
  }

  void dispatch(std::string body) {
    // The token may have expired or been revoked since the header.
    const std::optional<Identity> identity = identify_or_refuse();
    if (!identity) return;
    const auto target = parse_target(request_.method, request_.target);
    if (const auto* known = std::get_if<Target>(&target)) {
      if (deps_.feed && known->route->path == live_path) return subscribe();
      // The files of the web console need neither the main loop nor a share of its rate limit.
      if (deps_.feed && is_asset(*known->route)) return finish({Kind::asset, id_, {known->name}});
      if (request_.method == "GET" && known->wait > Duration::zero())
        deps_.send({Kind::long_poll, id_});
    }
    deps_.handler({request_.method, request_.target, std::move(body), {}, *identity},
                  [weak = weak_from_this(), role = identity->role](ApiResponse response) {
                    if (role < Role::operating)
                      response.body = hide_output_in_strings(response.body);
                    if (const auto self = weak.lock()) self->respond(std::move(response));
                  });
  }

  void subscribe() {
    subscription_ = deps_.feed->subscribe([weak = weak_from_this()](const EventStream::Text& text) {
      if (const auto self = weak.lock(); self && !self->has_ended_) self->send_event(text);
    });
    if (has_ended_) deps_.feed->unsubscribe(*subscription_);
  }

  void send_event(const EventStream::Text& text) {
    const Authorization client = authorize(request_.authorization);
    if (std::holds_alternative<ApiResponse>(client)) return close();
    if (std::get<Identity>(client).role < Role::operating && text->contains(output_begin)) {
      gateway_.last_event_.reset();
      return deps_.send({Kind::event, id_, {hide_output_in_strings(*text)}});
    }
    const bool is_repeated = std::exchange(gateway_.last_event_, text).lock() == text;
    deps_.send({Kind::event, id_, {is_repeated ? std::string() : *text}});
  }

  // A console's WebSocket stands for POST requests to its path, and is authorized like them. Its
  // credential arrives in the first message, so only the host and the origin are checked here.
  void begin_console() {
    request_.method = "POST";
    const auto target = parse_target(request_.method, request_.target);
    const auto* known = std::get_if<Target>(&target);
    if (!deps_.consoles || !known || known->route->path != "/v1/instances/{instance}/console")
      return respond(not_found("this path has no WebSocket", "use /v1/instances/NAME/console"));
    const Authorization first = authorize({});
    if (const auto* refusal = std::get_if<ApiResponse>(&first); refusal && refusal->status != 401)
      return respond(*refusal);
    relay_ = std::make_shared<ConsoleRelay>(deps_.consoles, weak_from_this(), request_.target);
    input_limit_ = console_message_max;
    expected_ = Kind::input;
    deps_.send({Kind::accept, id_});
  }

  Gateway& gateway_;
  const GatewayDependencies& deps_;
  const ExchangeId id_;
  const std::string client_;
  WebRequest request_;
  std::optional<Kind> expected_;  // `input` or `confirm`.
  std::size_t input_limit_ = 0;
  std::string body_;  // Until the `confirm`.
  std::optional<std::uint64_t> subscription_;
  std::shared_ptr<ConsoleRelay> relay_;
  std::function<void()> sent_;
  bool has_ended_ = false;
};

Gateway::~Gateway() {
  for (const auto& [id, exchange] : std::exchange(exchanges_, {})) exchange->end();
}

void Gateway::receive(Frame frame) {
  if (const auto found = exchanges_.find(frame.exchange); found != exchanges_.end())
    return std::shared_ptr(found->second)->receive(std::move(frame));
  if (frame.kind != Kind::request && frame.kind != Kind::upgrade) return;
  const auto exchange = std::make_shared<Exchange>(*this, frame.exchange, frame.fields);
  exchanges_[frame.exchange] = exchange;
  exchange->begin(frame.kind == Kind::upgrade);
}

}  // namespace cierzo::api
