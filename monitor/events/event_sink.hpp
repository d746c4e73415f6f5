// The interface through which the parts of an agent emit events for `agentctl events`.
#pragma once
#include <string>

namespace cierzo {

// Main loop only.
class EventSink {
 public:
  virtual ~EventSink() = default;

  // Emits an event. `kind` is one word, such as "host", "instance" or "disk". `subject` names the
  // affected object and may be empty. `message` must be understandable without the other two.
  virtual void add(const std::string& kind, const std::string& subject,
                   const std::string& message) = 0;
};

}  // namespace cierzo
