// The SpaceWatch of a host whose disks and replicas are qcow2 files.
#pragma once
#include "resources/providers/libvirt/factory.hpp"
#include "resources/providers/space_watch.hpp"
#include "resources/storage/local/qcow2.hpp"

namespace cierzo::libvirt {

class FileSpaceWatch final : public SpaceWatch {
 public:
  FileSpaceWatch(const LibvirtConfig& config, const Disks& disks)
      : config_(config), disks_(disks) {}

  std::optional<SpaceReadings> measure_space() override;

 private:
  const LibvirtConfig& config_;
  const Disks& disks_;
};

}  // namespace cierzo::libvirt
