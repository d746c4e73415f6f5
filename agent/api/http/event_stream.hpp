// The live view: polls GET /v1/status and GET /v1/events while there are subscribers, and sends the
// results as server-sent events. All subscribers share one poll of each.
//
// - `agent`: a VersionView of this agent
// - `status`: a StatusView, when it has changed
// - `unchanged`: {}, after a poll without changes
// - `events`: an EventsView with new events, or recent ones for a new subscriber
// - `error`: an ErrorView instead of a status
// - a keep-alive comment every 2 s
//
// It uses no socket or clock, and runs on one thread.
#pragma once
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "agent/proto/request.hpp"
#include "agent/runtime/lifetime.hpp"

namespace cierzo::api {

class EventsView;

inline constexpr std::size_t recent_max = 300;  // Events replayed to a new subscriber.

class EventStream {
 public:
  using Text = std::shared_ptr<const std::string>;
  using Sink = std::function<void(const Text&)>;
  // Schedules a callback after a delay.
  using After = std::function<void(Duration, std::function<void()>)>;

  EventStream(Handler ask, After after);

  // Sends the known state at once, and updates later. A sink may unsubscribe while it is called.
  std::uint64_t subscribe(const Sink& sink);
  void unsubscribe(std::uint64_t subscription) { sinks_.erase(subscription); }

 private:
  void ask(const std::string& target, void (EventStream::*then)(const ApiResponse&));
  void later(Duration pause, void (EventStream::*then)());
  void poll_status();
  void on_status(const ApiResponse& response);
  void poll_events();
  void on_events(const ApiResponse& response);
  void send_keep_alive();
  void on_version(const ApiResponse& response);
  void broadcast(const Text& text) const;

  const Handler ask_;
  const After after_;
  std::map<std::uint64_t, Sink> sinks_;
  std::uint64_t next_ = 1;
  bool polling_status_ = false, polling_events_ = false,
       keeping_alive_ = false;  // Whether each loop is running.
  bool new_events_ = false;     // An event has arrived since the last status poll.
  Text agent_, status_;
  std::string source_;                  // EventsView.source
  std::uint64_t seen_ = 0;              // The highest sequence number from that source.
  std::shared_ptr<EventsView> recent_;  // The latest events, for new subscribers.
  Lifetime lifetime_;
};

}  // namespace cierzo::api
