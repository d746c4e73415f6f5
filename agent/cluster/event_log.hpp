// What happened, for people: a bounded ring of lines, this agent's own and those that others have
// told it (event_replication.hpp), and those who wait for the next one. Main loop only.
#pragma once
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "agent/proto/messages.hpp"
#include "agent/runtime/event_sink.hpp"

namespace cierzo {

inline constexpr std::size_t events_kept_max = 10'000;
// Of one message: longer ones are cut. A reason is some hundred bytes long.
inline constexpr std::size_t event_bytes_max = 2048;

// An event and its position in the log of this process.
struct LoggedEvent : Event {
  std::uint64_t sequence = 0;
};

class EventLog final : public EventSink {
 public:
  // `source` names this process; `host` is the name of this host.
  EventLog(std::string source, std::string host);

  // kind: leader host instance resource action start. `message` reads on its own.
  void add(const std::string& kind, const std::string& subject,
           const std::string& message) override;
  // What only matters on this host, or what another one tells: it stays here, and is shown only
  // while there is no leader to ask.
  void note(const std::string& kind, const std::string& subject, const std::string& message);
  // Of another process, or of an earlier one of this host. False: it is known, or is none.
  bool take(Event event);

  // What is asked for; where both are empty, everything.
  struct Filter {
    std::uint64_t after = 0;
    Duration since{};                        // Since 1970.
    std::function<bool(const Event&)> only;  // Empty: all.
    bool notes = false;
  };
  // By the time at which they happened.
  [[nodiscard]] std::vector<LoggedEvent> list(const Filter& wanted) const;
  // What this process has told, notes too, in that order.
  [[nodiscard]] std::vector<Event> own(std::uint64_t after) const;
  [[nodiscard]] const std::string& source() const { return source_; }
  [[nodiscard]] std::uint64_t last() const { return next_ - 1; }

  // For event_replication.hpp: what there is but for notes, in the order in which it came; those of
  // this process alone; and of which processes everything is known up to where.
  [[nodiscard]] std::vector<Event> heard(std::uint64_t after, bool own_only) const;
  [[nodiscard]] std::vector<EventsKnown> known() const;

  // Called once, for the next event that is added; forgotten then, or by forget().
  std::uint64_t on_next(std::function<void()> call);
  void forget(std::uint64_t waiting) { waiting_.erase(waiting); }

 private:
  struct Row {
    std::uint64_t sequence = 0;
    Event event;
    bool note = false;
  };
  void tell(const std::string& kind, const std::string& subject, const std::string& message,
            bool note);
  void push(Event event, bool note);

  std::string source_, host_;
  std::deque<Row> rows_;
  std::uint64_t next_ = 1, own_ = 0, notes_ = 0;
  std::map<std::string, std::set<std::uint64_t>> numbers_;  // Of `rows_` by process, without notes.
  std::map<std::uint64_t, std::function<void()>> waiting_;
  std::uint64_t next_waiting_ = 1;
};

// Is it about that host, instance or resource? `resources`: the names of all that are declared, so
// that what is about `my-web` is not taken for being about `my`.
[[nodiscard]] bool is_about(const Event& event, const std::string& name,
                            const std::vector<std::string>& resources);

}  // namespace cierzo
