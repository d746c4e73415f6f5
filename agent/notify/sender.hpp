// How notifications leave a host: libcurl in agentd, and a fake in the simulation.
#pragma once
#include <functional>
#include <string>

#include "resources/common/ids.hpp"
#include "resources/common/outcome.hpp"

namespace cierzo::notify {

struct Target;

struct Delivery {
  std::string payload;  // From render().
  Duration limit{};     // For the whole exchange with the server.
  // Which recipients a mail may leave out, so that one of them does not silence the others.
  enum class Skips { none, unknown, any };  // `unknown` ones get a permanent error (5xx).
  Skips skips = Skips::none;
};

// Blocks until the server has accepted the payload. A success may have a remark in its text. Called
// on threads of the executor.
using Send = std::function<Outcome(const Target& target, const Delivery& delivery)>;

}  // namespace cierzo::notify
