// The guest networks that are in force on this host. The agent replaces them while it runs, and the
// drivers read them. Copies share one list. Any thread may use it.
#pragma once
#include <memory>
#include <mutex>
#include <utility>
#include <vector>

#include "resources/model/network/network.hpp"

namespace cierzo {

class HostNetworks {
 public:
  HostNetworks() = default;
  explicit HostNetworks(std::vector<NetworkConfig> networks) { replace(std::move(networks)); }

  // Returns a copy. Keep it for as long as a result of network_of() is in use.
  [[nodiscard]] std::vector<NetworkConfig> list() const {
    const std::lock_guard lock(shared_->mutex);
    return shared_->networks;
  }
  void replace(std::vector<NetworkConfig> networks) const {
    const std::lock_guard lock(shared_->mutex);
    shared_->networks = std::move(networks);
  }

 private:
  struct Shared {
    std::mutex mutex;
    std::vector<NetworkConfig> networks;
  };
  std::shared_ptr<Shared> shared_ = std::make_shared<Shared>();
};

}  // namespace cierzo
