// Plays an application that writes numbered records to a volume of each VM, and checks what the
// next VM of the instance finds there. It ignores what agents report.
#pragma once
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "tests/simulation/cluster/simulator.hpp"
#include "tests/support/ceph/fake_ceph.hpp"

namespace cierzo::simulation {

using Records = std::vector<std::uint64_t>;

class VolumeChecker {
 public:
  static constexpr const char* volume = "data";  // VMs without it are ignored.

  // Both must outlive this object. Failures go to the cluster's checker.
  VolumeChecker(Simulator& cluster, test::FakeCeph& ceph) : cluster_(cluster), ceph_(ceph) {}

  // Lets each VM that runs on the host read its volume and write a record.
  void check(HostId host);
  // The instance's next VM must find exactly these records. The VM that runs now may still write.
  void expect_next(const InstanceName& name, Records records);
  [[nodiscard]] const Records& records(const InstanceName& name) { return all_[name].records; }
  // Withdraws expect_next(). Returns true if no VM has found those records.
  bool take_pending(const InstanceName& name) {
    return std::exchange(all_[name].next, {}).has_value();
  }
  // The size of the volume when a VM last wrote to it, in bytes.
  [[nodiscard]] std::uint64_t size(const InstanceName& name) { return all_[name].bytes; }

 private:
  struct Application {
    Records records;  // Acknowledged.
    std::optional<Records> next;
    Incarnation vm;     // The newest VM that has run.
    std::string image;  // Its volume's image in Ceph.
    std::uint64_t bytes = 0;
  };
  void check_vm(HostId host, const InstanceName& name, const FakeProvider::VmSnapshot& vm);

  Simulator& cluster_;
  test::FakeCeph& ceph_;
  std::map<InstanceName, Application> all_;
  std::uint64_t last_record_ = 0;
};

}  // namespace cierzo::simulation
