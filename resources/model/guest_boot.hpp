// How far a guest has come in its present boot, as its host sees it
// (monitor/health/boot_watch.hpp). Pure.
#pragma once
#include <string>

namespace cierzo {

struct GuestBoot {
  // The values are sent between agents.
  enum class Stage {
    up,          // The guest has answered, or its host has no reason to doubt that it has booted.
    silent,      // The guest should answer its host, and has not yet.
    cloud_init,  // The guest runs, and the result of cloud-init is still to come.
    unobserved,  // The host has no way to learn whether the guest has come up.
  };
  Stage stage = Stage::up;
  std::string cloud_init_error{};  // Empty unless cloud-init has failed.
  std::string console{};           // The last lines of the serial console while it is awaited.

  [[nodiscard]] bool is_awaited() const {
    return stage == Stage::silent || stage == Stage::cloud_init;
  }
  bool operator==(const GuestBoot&) const = default;
};

}  // namespace cierzo
