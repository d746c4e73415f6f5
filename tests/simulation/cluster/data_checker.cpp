#include "tests/simulation/cluster/data_checker.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

namespace cierzo::simulation {

void DataChecker::protect(const std::set<InstanceName>& names) {
  for (const InstanceName& name : names) applications_.try_emplace(name);
}

void DataChecker::excuse(const InstanceName& name) {
  const auto found = applications_.find(name);
  if (found != applications_.end()) found->second.excused = true;
}

void DataChecker::scale_in(const InstanceName& name) {
  const auto found = applications_.find(name);
  if (found != applications_.end()) found->second.scaled_in = true;
}

void DataChecker::check(HostIndex host, FakeProvider& hypervisor) {
  if (applications_.empty()) return;
  for (const auto& [name, vm] : hypervisor.vms()) {
    const auto found = applications_.find(name);
    if (!vm.runs || found == applications_.end()) continue;
    Application& application = found->second;
    // A superseded VM may run for a moment after its host thaws. S2 judges that.
    if (vm.incarnation < application.vm) continue;
    if (vm.incarnation != application.vm || host != application.host) {
      std::vector<std::uint64_t> on_disk = hypervisor.data(name), missing;
      std::set_difference(application.writes.begin(), application.writes.end(), on_disk.begin(),
                          on_disk.end(), std::back_inserter(missing));
      const bool is_new = application.scaled_in && application.destroyed;
      if (!missing.empty() && !is_new && !std::exchange(application.excused, false)) {
        fail_("data: " + name.value + " runs on host " + std::to_string(host + 1) + " without " +
              std::to_string(missing.size()) + " of its " +
              std::to_string(application.writes.size()) + " writes");
      }
      application = {std::move(on_disk),  vm.incarnation, host,
                     application.excused, false,          application.scaled_in};
    }
    if (hypervisor.write_data(name, last_write_ + 1)) application.writes.push_back(++last_write_);
  }
}

std::vector<InstanceName> DataChecker::destroy_disks(HostIndex host) {
  std::vector<InstanceName> names;
  for (auto& [name, application] : applications_) {
    if (application.writes.empty() || application.host != host) continue;
    application.destroyed = true;
    names.push_back(name);
  }
  return names;
}

bool DataChecker::is_destroyed(const InstanceName& name) const {
  const auto found = applications_.find(name);
  return found != applications_.end() && found->second.destroyed;
}

std::size_t DataChecker::writes(const InstanceName& name) const {
  const auto found = applications_.find(name);
  return found == applications_.end() ? 0 : found->second.writes.size();
}

}  // namespace cierzo::simulation
