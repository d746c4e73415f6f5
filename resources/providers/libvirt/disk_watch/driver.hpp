// The DiskWatch of a Linux host with QEMU. It runs the process of probe.hpp from its first use.
#pragma once
#include <optional>

#include "resources/os/child.hpp"
#include "resources/providers/disk_watch.hpp"
#include "resources/providers/libvirt/factory.hpp"
#include "resources/storage/local/storage_classes.hpp"

namespace cierzo::libvirt {

class LinuxDiskWatch final : public DiskWatch {
 public:
  LinuxDiskWatch(const LibvirtConfig& config, const StorageClasses& classes)
      : config_(config), classes_(classes) {}

  ClassReadings take_readings() override;
  void suspend_classes(const std::set<std::string>& classes) override { classes_.suspend(classes); }
  Outcome fence(const PolledVm& vm) override;

 private:
  struct Probe {
    std::optional<Child> process;
    std::chrono::steady_clock::time_point next_start{};
  };
  [[nodiscard]] std::vector<DiskReading> read_probe(const std::string& directory);

  const LibvirtConfig& config_;
  const StorageClasses& classes_;
  std::map<std::string, Probe> probes_;  // By directory.
};

}  // namespace cierzo::libvirt
