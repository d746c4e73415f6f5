#include "agent/api/http/event_stream.hpp"

#include <algorithm>
#include <utility>

#include "agent/proto/api.pb.h"
#include "agent/proto/json.hpp"

namespace cierzo::api {
namespace {

using namespace std::chrono_literals;

constexpr Duration look_every = 1s;
constexpr Duration look_at_news = 100ms;
constexpr Duration listen_again = 200ms;  // Batches the events of this interval.
constexpr Duration beat_every = 2s;
constexpr Duration after_failure = 1s;
constexpr std::size_t bytes_per_second = 256 * 1024;  // Slows the polling of a large status.

EventStream::Text frame(const std::string& event, const std::string& json) {
  return std::make_shared<const std::string>("event: " + event + "\ndata: " + json + "\n\n");
}

void keep_latest(google::protobuf::RepeatedPtrField<EventRow>& events) {
  events.DeleteSubrange(0, std::max(0, events.size() - static_cast<int>(recent_max)));
}

const EventStream::Text still_here = std::make_shared<const std::string>(": keep-alive\n\n");
const EventStream::Text unchanged = frame("unchanged", "{}");

}  // namespace

EventStream::EventStream(Handler ask, After after)
    : ask_(std::move(ask)), after_(std::move(after)), recent_(std::make_shared<EventsView>()) {}

std::uint64_t EventStream::subscribe(const Sink& sink) {
  const std::uint64_t subscription = next_++;
  sinks_[subscription] = sink;
  if (agent_) sink(agent_);
  if (!agent_) ask("/v1/version", &EventStream::learnt);
  // The cached status is current only while it is being polled.
  if (looking_ && status_) sink(status_);
  if (!recent_->events().empty()) {
    recent_->set_source(source_);
    sink(frame("events", to_json(*recent_)));
  }
  if (!std::exchange(looking_, true)) look();
  if (!std::exchange(listening_, true)) listen();
  if (!std::exchange(beating_, true)) beat();
  return subscription;
}

void EventStream::ask(const std::string& target, void (EventStream::*then)(const ApiResponse&)) {
  ApiRequest request;
  request.method = "GET";
  request.target = target;
  ask_(request, [this, then, weak = std::weak_ptr<bool>(alive_)](const ApiResponse& response) {
    if (weak.lock()) (this->*then)(response);
  });
}

void EventStream::later(Duration pause, void (EventStream::*then)()) {
  after_(pause, [this, then, weak = std::weak_ptr<bool>(alive_)] {
    if (weak.lock()) (this->*then)();
  });
}

void EventStream::tell(const Text& text) const {
  const auto sinks = sinks_;  // A sink may unsubscribe during the call.
  for (const auto& [subscription, sink] : sinks) sink(text);
}

// Shows that this agent is up even while a request waits for an unreachable leader.
void EventStream::beat() {
  beating_ = !sinks_.empty();
  tell(still_here);
  if (beating_) later(beat_every, &EventStream::beat);
}

void EventStream::learnt(const ApiResponse& response) {
  if (response.status != 200) return;
  agent_ = frame("agent", response.body);
  tell(agent_);
}

// ---- Status

void EventStream::look() {
  if (sinks_.empty()) {
    looking_ = false;
    status_.reset();
    return;
  }
  news_ = false;
  ask("/v1/status", &EventStream::looked);
}

void EventStream::looked(const ApiResponse& response) {
  const Text text = frame(response.status == 200 ? "status" : "error", response.body);
  if (status_ && *status_ == *text) {
    tell(unchanged);
  } else {
    status_ = text;
    tell(text);
  }
  const Duration rest = 1s * (response.body.size() / bytes_per_second);
  later((news_ ? look_at_news : look_every) + rest, &EventStream::look);
}

// ---- Events

void EventStream::listen() {
  if (sinks_.empty()) {
    listening_ = false;
    return;
  }
  ask("/v1/events?after=" + std::to_string(seen_) + "&wait=5", &EventStream::heard);
}

void EventStream::heard(const ApiResponse& response) {
  auto read = response.status == 200 ? from_json<EventsView>(response.body) : JsonError{};
  auto* view = std::get_if<EventsView>(&read);
  if (view == nullptr) return later(after_failure, &EventStream::listen);
  // Another leader has its own sequence numbers, so the stream starts again at 0.
  if (view->source() != source_) {
    source_ = view->source();
    if (std::exchange(seen_, 0) > 0) return listen();
  }
  auto& events = *view->mutable_events();
  if (!events.empty()) {
    // Events are sorted by time, so the last one need not have the highest sequence number.
    for (const EventRow& event : events) seen_ = std::max(seen_, to_integer(event.sequence()));
    keep_latest(events);
    append(*recent_->mutable_events(), events);
    keep_latest(*recent_->mutable_events());
    news_ = true;
    tell(frame("events", to_json(*view)));
  }
  // Without a leader the request returns at once, so an empty response needs a longer delay.
  later(events.empty() ? after_failure : listen_again, &EventStream::listen);
}

}  // namespace cierzo::api
