// The live view: what GET /v1/status and GET /v1/events say, again and again while somebody
// watches, as server-sent events. Any number of pages costs the cluster one question at a time.
//
//     event: agent      VersionView: whose agent this is
//     event: status     StatusView, when it has changed
//     event: unchanged  {}: it was looked at again
//     event: events     EventsView, what is new; at first the last ones
//     event: trouble    ErrorView, instead of a status
//     : comment         every 2 s, so that both ends know that the other lives
//
// Knows no socket and no clock. Everything on one thread.
#pragma once
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "agent/proto/request.hpp"

namespace cierzo::api {

class EventsView;

inline constexpr std::size_t recent_max = 300;  // Events that who comes anew is told.

class EventStream {
 public:
  using Text = std::shared_ptr<const std::string>;
  using Sink = std::function<void(const Text&)>;
  // Calls after so long.
  using After = std::function<void(Duration, std::function<void()>)>;

  EventStream(Handler ask, After after);

  // At once what is known, then what happens. It may unsubscribe within the call.
  std::uint64_t subscribe(const Sink& sink);
  void unsubscribe(std::uint64_t subscription) { sinks_.erase(subscription); }

 private:
  void ask(const std::string& target, void (EventStream::*then)(const ApiResponse&));
  void later(Duration pause, void (EventStream::*then)());
  void look();
  void looked(const ApiResponse& response);
  void listen();
  void heard(const ApiResponse& response);
  void beat();
  void learnt(const ApiResponse& response);
  void tell(const Text& text) const;

  const Handler ask_;
  const After after_;
  std::map<std::uint64_t, Sink> sinks_;
  std::uint64_t next_ = 1;
  bool looking_ = false, listening_ = false, beating_ = false;  // Each while somebody watches.
  bool news_ = false;  // Something has happened since it was looked last.
  Text agent_, status_;
  std::string source_;                  // Of the events,
  std::uint64_t seen_ = 0;              // and the last of it.
  std::shared_ptr<EventsView> recent_;  // The latest events, for new subscribers.
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

}  // namespace cierzo::api
