// A notification, and its forms as a mail and as the body of a webhook. Pure.
//
// The texts of problems can come from a hostile guest. They appear only in a body, on one line
// each, with a limited length and without control characters.
#pragma once
#include <cstdint>
#include <string>
#include <vector>

#include "monitor/notifications/incidents.hpp"
#include "monitor/notifications/problem.hpp"
#include "monitor/notifications/target.hpp"

namespace cierzo::notify {

struct Message {
  struct Failover {
    std::string instance, from;
    std::string state;  // InstanceProgress::state
  };
  struct Ended {
    Subject subject;
    Duration lasted{};
    bool was_sent = true;  // False if it ended before the target could be reached.
  };

  std::vector<Problem> problems{};  // Each has only the subjects that are new to the target.
  std::vector<Failover> failovers{};
  std::vector<Ended> ended{};
  std::vector<std::string> open{};  // The titles of the earlier problems that still last.
  bool is_test = false;
  std::size_t unnamed_failovers = 0;  // As in Ledger.
  std::vector<IncidentSeries> incidents{};

  [[nodiscard]] std::size_t failover_count() const { return failovers.size() + unnamed_failovers; }
};

// Says which host sends a message, and when.
struct Envelope {
  std::string host{};
  std::int64_t time = 0;  // Seconds since 1970.
  std::string id{};       // Letters and digits that never repeat.
};

// Returns "test", "failover", "problem", "incident" or "recovery": the first that applies.
[[nodiscard]] std::string kind_of(const Message& message);
// Returns one line of printable ASCII: "node2 is lost; failover of 3 VMs".
[[nodiscard]] std::string title_of(const Message& message);
// Returns the text for people. Each list in it has at most 20 items.
[[nodiscard]] std::string text_of(const Message& message, const Envelope& envelope);

// Returns what is sent to the target: a mail by RFC 5322, or the JSON that
// docs/guides/monitoring.md describes.
[[nodiscard]] std::string render(const Target& target, const Message& message,
                                 const Envelope& envelope);

}  // namespace cierzo::notify
