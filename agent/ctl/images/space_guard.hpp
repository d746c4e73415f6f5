// Keeps an import from taking the space that this host has promised to other disks, and from making
// the agent evict its retained disks.
#pragma once
#include <cstdint>
#include <string>

#include "agent/ctl/api_client.hpp"

namespace cierzo::ctl {

class SpaceGuard {
 public:
  // Asks the leader what is promised. Throws Refusal.
  SpaceGuard(Context& context, const api::LocalHostView& host,
             const std::string& storage_class = {});

  // The directory of the class, which was available at the construction.
  [[nodiscard]] const std::string& directory() const { return directory_; }

  // The bytes that an import may still use.
  [[nodiscard]] std::uint64_t usable() const;
  // Throws Refused once there are none.
  void check() const;

 private:
  [[nodiscard]] std::uint64_t available() const;

  std::string directory_;
  std::uint64_t floor_ = 0;  // The bytes that must stay free.
};

}  // namespace cierzo::ctl
