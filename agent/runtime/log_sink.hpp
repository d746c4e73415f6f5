// The interface through which a part of the agent logs, so that its tests can read the lines.
#pragma once
#include <string>

#include "agent/runtime/log.hpp"

namespace cierzo {

// By default the lines go to the agent's log.
class LogSink {
 public:
  virtual ~LogSink() = default;

  virtual void info(const std::string& line) { log::info(line); }
  virtual void warn(const std::string& line) { log::warning(line); }
};

}  // namespace cierzo
