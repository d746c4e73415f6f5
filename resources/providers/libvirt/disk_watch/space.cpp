#include "resources/providers/libvirt/disk_watch/space.hpp"

#include "resources/os/files.hpp"
#include "resources/os/space_reserve.hpp"
#include "resources/storage/local/space_use.hpp"
#include "resources/storage/replica/replica_store.hpp"
#include "resources/storage/retention.hpp"

namespace cierzo::libvirt {
namespace {

SpaceReading measure_class(const Disks& disks, const std::string& storage_class,
                           const std::string& directory) {
  refill_space_reserve(directory);
  SpaceReading reading{directory};
  for (const std::filesystem::path& file : list_directory(directory)) {
    const InstanceName name{file.stem()};
    (void)guarded([&] {  // The poll reports an unreadable owner file.
      // The leader cancels a live migration whose disk no longer fits.
      if (file.extension() != ".owner" || disks.classes().locate(name) != storage_class ||
          disks.has_incoming_migration(name))
        return;
      const SpaceUse use = measure_space_use(read_owner(file), disks.files(name));
      reading.promised += use.promised;
      reading.excess[{name}] = use.excess;
    });
  }
  measure_replicas(reading);
  reading.spare = spare_bytes(disks.retention().list(), storage_class);
  const DiskSpace space = space_in(directory);
  reading.total = space.total;
  reading.free = space.free;
  return reading;
}

}  // namespace

std::optional<SpaceReadings> FileSpaceWatch::measure_space() {
  refill_space_reserve(config_.state_directory);
  SpaceReadings readings;
  const Outcome outcome = guarded([&] {
    for (const auto& [name, directory] : disks_.classes().available())
      readings[name] = measure_class(disks_, name, directory);
  });
  return outcome.ok() ? std::optional(readings) : std::nullopt;
}

}  // namespace cierzo::libvirt
