// The storage of a real host, and the provider's operations that need nothing but its files.
#pragma once
#include <utility>

#include "resources/os/error.hpp"
#include "resources/storage/host_storage.hpp"
#include "resources/storage/local/identity.hpp"
#include "resources/storage/local/qcow2.hpp"

namespace cierzo {

class LocalStorage : public HostStorage {
 public:
  // `disks` must outlive this object.
  LocalStorage(const Disks& disks, IdentityConfig config)
      : disks_(disks), config_(std::move(config)) {}

  Outcome purge(const InstanceName& instance, const std::string& id) override {
    return guarded([&] { disks_.retention().purge(instance, id); });
  }
  std::string identify(const std::string& source, bool mark) override {
    IdentityConfig config = config_;
    config.mark = mark;
    return identify_storage(source, config);
  }

  // Fills in the overlays, the retention area and the free space. Throws Refused.
  void list_disks(HostPoll& survey) const {
    survey.overlays = disks_.overlays();
    survey.retained = disks_.retention().list();
    survey.disk_space = disks_.retention().space();
    survey.wall_time = retention_clock();
    survey.disks_known = true;
  }

 private:
  const Disks& disks_;
  const IdentityConfig config_;
};

}  // namespace cierzo
