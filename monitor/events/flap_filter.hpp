// Keeps a flapping host from filling the event log. While a host flaps, an event about a state or
// an action is held back if it only repeats a recent one. The last event that was held back for
// each object follows when that object is calm, so the log ends with its true state. Main loop
// only.
#pragma once
#include <functional>
#include <map>
#include <string>
#include <utility>

#include "monitor/events/event_sink.hpp"
#include "resources/common/ids.hpp"

namespace cierzo {

class FlapFilter final : public EventSink {
 public:
  // `clock` is monotonic.
  FlapFilter(EventSink& next, std::function<Time()> clock)
      : next_(next), clock_(std::move(clock)) {}

  void add(const std::string& kind, const std::string& subject,
           const std::string& message) override;
  // Notes that the host has become unreachable.
  void note_host_unreachable(const std::string& host);
  // Emits the events that are due. It must be called about every second.
  void tick();
  // Drops the events that are held back, because the next leader reports newer ones.
  void drop_suppressed_events() { topics_.clear(); }

 private:
  struct Gaps {
    int count = 0;
    Time last{};
  };
  struct Topic {
    std::map<std::string, Time> recent;  // When each message last came, without its figures.
    std::string emitted, held, held_kind;
  };

  EventSink& next_;
  std::function<Time()> clock_;
  std::map<std::string, Gaps> gaps_;                             // By host.
  std::map<std::pair<std::string, std::string>, Topic> topics_;  // By kind and subject.
};

}  // namespace cierzo
