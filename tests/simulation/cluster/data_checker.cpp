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
    // A superseded VM may run for a moment after its host thaws, but must not complete a write.
    if (vm.incarnation < application.vm) {
      if (vm.incarnation > application.given_up && hypervisor.write_data(name, ++last_write_)) {
        fail_("data: " + name.value + " acknowledges a write on host " + std::to_string(host + 1) +
              " after another VM has taken over");
      }
      continue;
    }
    if (vm.incarnation != application.vm || host != application.host) {
      read_back(name, application, hypervisor.data(name), host);
      application.vm = vm.incarnation;
      application.host = host;
    }
    if (!hypervisor.write_data(name, ++last_write_)) continue;
    if (application.unflushed) application.writes.push_back(*application.unflushed);
    application.writes.push_back(last_write_);
    const bool written = hypervisor.write_data(name, ++last_write_, false);
    application.unflushed = written ? std::optional(last_write_) : std::nullopt;
  }
}

void DataChecker::read_back(const InstanceName& name, Application& application,
                            std::vector<std::uint64_t> on_disk, HostIndex host) {
  const std::size_t lost = missing(name, on_disk);
  const bool is_new = application.scaled_in && application.destroyed;
  if (application.excused || application.scaled_in || lost > 0) {
    application.given_up = application.vm;
  }
  if (lost > 0 && !is_new && !std::exchange(application.excused, false)) {
    fail_("data: " + name.value + " runs on host " + std::to_string(host + 1) + " without " +
          std::to_string(lost) + " of its " + std::to_string(application.writes.size()) +
          " writes");
  }
  if (lost > 0) application.writes = std::move(on_disk);
  application.unflushed.reset();
  application.destroyed = false;
}

std::size_t DataChecker::missing(const InstanceName& name,
                                 const std::vector<std::uint64_t>& on_disk) const {
  const auto found = applications_.find(name);
  if (found == applications_.end()) return 0;
  std::vector<std::uint64_t> lost;
  std::ranges::set_difference(found->second.writes, on_disk, std::back_inserter(lost));
  return lost.size();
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

bool DataChecker::is_excused(const InstanceName& name) const {
  const auto found = applications_.find(name);
  return found != applications_.end() && found->second.excused;
}

std::size_t DataChecker::writes(const InstanceName& name) const {
  const auto found = applications_.find(name);
  return found == applications_.end() ? 0 : found->second.writes.size();
}

}  // namespace cierzo::simulation
