#include "agent/api/http/tcp_listener.hpp"

#include <thread>
#include <utility>

#include "agent/api/console/relay.hpp"
#include "agent/api/http/event_stream.hpp"
#include "agent/api/http/request_queue.hpp"
#include "agent/api/http/server.hpp"
#include "agent/api/token_auth.hpp"
#include "agent/login/certificate.hpp"
#include "agent/runtime/asio.hpp"
#include "agent/runtime/log.hpp"
#include "agent/runtime/rate_limiter.hpp"

namespace cierzo {
namespace {

using namespace std::chrono_literals;

constexpr auto listen_retry_delay = 10s;
// Estimates the leader's work for a response from its size, because it cannot be measured here. The
// events of a busy cluster have several MiB.
constexpr std::size_t bytes_per_ms = 25'000;

Time steady_now() { return std::chrono::steady_clock::now().time_since_epoch(); }

}  // namespace

struct TcpListener::State {
  State(asio::io_context& loop, HttpConfig wanted, const api::TokenTable& known,
        api::Logins& own_logins, api::Handler handler)
      : config(std::move(wanted)),
        tokens(known),
        logins(own_logins),
        main_loop(loop),
        main_handler(std::move(handler)),
        io(std::make_shared<asio::io_context>(1)),
        feed(std::make_shared<api::EventStream>(queueing_handler(),
                                                [this](Duration pause, std::function<void()> then) {
                                                  after(pause, std::move(then));
                                                })) {
    asio::post(*io, [this] { serve(); });
    thread = std::thread([this] { io->run(); });
  }

  ~State() {
    asio::post(*io, [this] {
      server.reset();
      io->stop();
    });
    thread.join();
  }

  void after(Duration pause, std::function<void()> then) {
    auto timer = std::make_shared<asio::steady_timer>(*io, pause);
    timer->async_wait([timer, then = std::move(then)](boost::system::error_code error) {
      if (!error) then();
    });
  }

  api::Handler queueing_handler() {
    return [this](const api::ApiRequest& request, const api::Answer& answer) {
      waiting.push({request, answer});
      dispatch_next();
    };
  }

  // Passes the requests to the main loop one at a time, within the rate limit. It does not wait for
  // their responses.
  void dispatch_next() {
    if (dispatching || waiting.empty()) return;
    dispatching = true;
    const Duration pause = limiter.wait(steady_now());
    if (pause <= Duration::zero()) return dispatch();
    after(pause, [this] { dispatch(); });
  }

  // The main loop must not dereference `this`, which may have been destroyed by then.
  void dispatch() {
    const api::PendingRequest pending = waiting.pop();
    const std::weak_ptr own = io;
    const api::Answer back = [this, own,
                              answer = pending.answer](const api::ApiResponse& response) {
      const auto here = own.lock();
      if (!here) return;
      asio::post(*here, [this, answer, response] {
        on_response(response.body.size());
        answer(response);
      });
    };
    asio::post(main_loop, [this, own, handle = main_handler, request = pending.request, back] {
      const Time began = steady_now();
      handle(request, back);
      const auto here = own.lock();
      if (here)
        asio::post(*here, [this, began, ended = steady_now()] { on_dispatched(began, ended); });
    });
  }

  void on_dispatched(Time began, Time ended) {
    limiter.spend(ended, ended - began);
    dispatching = false;
    dispatch_next();
  }

  void on_response(std::size_t bytes) {
    const Duration cost = std::chrono::milliseconds(bytes / bytes_per_ms);
    if (cost > RateLimiter::cost_min) limiter.spend(steady_now(), cost);
  }

  // Open consoles pace themselves, so they neither wait for the rate limit nor use it up.
  std::shared_ptr<api::ConsoleHub> console_hub() {
    const auto direct = [this](api::ApiRequest request, api::Answer answer) {
      const api::Answer back = [own = std::weak_ptr(io), answer](api::ApiResponse response) {
        if (const auto here = own.lock())
          asio::post(*here, std::bind_front(answer, std::move(response)));
      };
      asio::post(main_loop, std::bind_front(main_handler, std::move(request), back));
    };
    return std::make_shared<api::ConsoleHub>(
        api::ConsoleHub{queueing_handler(), direct, std::bind_front(&State::after, this)});
  }

  void serve() {
    const std::string where = config.address + ":" + std::to_string(config.port);
    try {
      api::WebAccess access{config.anonymous, &tokens, config.names, &logins.sessions,
                            !config.certificate.empty()};
      const api::TcpEndpoint place{config.address, config.port, config.certificate, config.key};
      server = std::make_unique<api::Server>(*io, place, std::move(access), queueing_handler(),
                                             feed, console_hub());
      asio::post(main_loop,
                 [&shown = logins.fingerprint,
                  loaded = login::certificate_fingerprint(config.certificate)] { shown = loaded; });
      log::info("serving the web page and metrics at " +
                std::string(config.certificate.empty() ? "http" : "https") + "://" + where);
    } catch (const std::exception& error) {
      if (last_error != error.what()) {
        log::warning("the web page and metrics are unavailable: " + std::string(error.what()) +
                     "; retrying every 10 s. Check the http section of agentd.yaml");
      }
      last_error = error.what();
      after(listen_retry_delay, [this] { serve(); });
    }
  }

  const HttpConfig config;
  const api::TokenTable& tokens;
  api::Logins& logins;
  asio::io_context& main_loop;
  const api::Handler main_handler;  // Runs on the main loop.
  const std::shared_ptr<asio::io_context> io;
  api::RequestQueue waiting;
  bool dispatching = false;
  RateLimiter limiter;  // Limits the use of the main loop's time.
  const std::shared_ptr<api::EventStream> feed;
  std::unique_ptr<api::Server> server;
  std::string last_error;  // The last error that was logged.
  std::thread thread;
};

TcpListener::TcpListener(asio::io_context& loop, const HttpConfig& config,
                         const api::TokenTable& tokens, api::Logins& logins, api::Handler handler)
    : state_(std::make_unique<State>(loop, config, tokens, logins, std::move(handler))) {}

TcpListener::~TcpListener() = default;

}  // namespace cierzo
