// An entry of `agentctl events`, as agents store it and send it to each other.
#pragma once
#include <cstdint>
#include <string>

#include "resources/common/ids.hpp"

namespace cierzo {

// `process` and `number` together identify an event in the whole cluster.
struct Event {
  std::string process;                 // The ID of the agent's run that emitted it.
  std::uint64_t number = 0;            // Counts from 1 within that run.
  std::string host;                    // The name of that agent's host.
  Duration at{};                       // Since 1970, by the wall clock of that host.
  std::string kind, subject, message;  // See EventSink::add().
};

// States that a log has the events of `process` without gaps up to the number `up_to`.
struct EventsKnown {
  std::string process;
  std::uint64_t up_to = 0;
};

}  // namespace cierzo
