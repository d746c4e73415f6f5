// The upgrade programs and reboot programs of the simulated hosts. README.md has their settings.
#pragma once
#include <map>
#include <string>

#include "tests/simulation/cluster/simulator.hpp"

namespace cierzo::simulation {

struct FakeUpgradeProgram {
  bool is_installed = true, needs_reboot = true, restarts_agent = false, returns = true;
  int exit_status = 0;
  Duration takes = std::chrono::seconds(10);
};

class FakeUpgrades {
 public:
  // Stands for PerformUpgradeOrder. The cluster's checker fails if a program or a reboot begins on
  // a host that has a VM.
  void perform(Simulator& cluster, HostId host, const std::string& boot,
               const jobs::UpgradeOrder& order, jobs::UpgradeReport& report);

  std::map<HostId, FakeUpgradeProgram> programs;

 private:
  struct Run {
    std::string job{}, boot{};
    FakeUpgradeProgram program{};
    Time ends{};
    bool has_ended = false, is_rebooting = false;
  };
  std::map<HostId, Run> runs_;  // The last one of each host.
};

}  // namespace cierzo::simulation
