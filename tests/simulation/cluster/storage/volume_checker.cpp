#include "tests/simulation/cluster/storage/volume_checker.hpp"

#include <utility>

namespace cierzo::simulation {

void VolumeChecker::expect_next(const InstanceName& name, Records records) {
  all_[name].next = std::move(records);
}

void VolumeChecker::check(HostId host) {
  for (const auto& [name, vm] : cluster_.hypervisor(host).vms()) {
    if (vm.runs) check_vm(host, name, vm);
  }
}

void VolumeChecker::check_vm(HostId host, const InstanceName& name,
                             const FakeProvider::VmSnapshot& vm) {
  const auto fail = [&](const std::string& what) {
    cluster_.checker().fail(cluster_.now(),
                            "data: " + name.value + " on " + node_name(host) + " " + what);
  };
  Application& application = all_[name];
  const bool is_superseded = vm.incarnation < application.vm;
  Records* found = nullptr;
  if (const auto* client = static_cast<const test::FakeCeph::Client*>(vm.pool_client.get())) {
    if (!client->images.contains(volume)) return;
    const std::string& image = client->images.at(volume);
    const bool is_fenced = ceph_.blocklist.contains(client->address);
    if (is_superseded && !is_fenced && image == application.image)
      fail("can still write after another VM has taken over");
    if (is_superseded) return;
    // A VM that is being replaced may be fenced before its successor runs.
    if (is_fenced) return;
    if (!ceph_.images.contains(image)) return fail("runs on a volume that was deleted");
    application.image = image;
    application.bytes = ceph_.images.at(image);
    found = &ceph_.data[image];
  } else {
    auto& overlays = cluster_.provider(host).disks().overlays;
    if (is_superseded || !overlays.contains(name) || !overlays.at(name).volumes.contains(volume))
      return;
    application.bytes = overlays.at(name).volumes.at(volume).bytes;
    found = &overlays.at(name).volumes.at(volume).data;
  }
  if (std::exchange(application.vm, vm.incarnation) != vm.incarnation && application.next == *found)
    application.records = *std::exchange(application.next, std::nullopt);
  if (*found != application.records) {
    fail("finds " + std::to_string(found->size()) + " records, which are not its " +
         std::to_string(application.records.size()));
  }
  found->push_back(++last_record_);
  application.records = *found;
}

}  // namespace cierzo::simulation
