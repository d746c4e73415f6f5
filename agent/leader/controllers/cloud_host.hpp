// What cloud overflow needs from the leader's host.
#pragma once
#include <cstdint>
#include <functional>
#include <string>

#include "resources/cloud/driver.hpp"

namespace cierzo {

struct CloudHost {
  CloudDrivers drivers{};
  std::function<std::string()> random_id{};      // AgentProcess::random_id()
  std::function<std::int64_t()> wall_seconds{};  // If it is empty, the system clock is used.
};

}  // namespace cierzo
