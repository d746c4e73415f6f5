#include "tests/simulation/cluster/data_checker.hpp"
#include "resources/common/lookup.hpp"
#include "tests/support/drivers/replication.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

namespace cierzo::simulation {
namespace {

bool has_copy(FakeProvider& host, const InstanceName& name, std::uint64_t write) {
  const auto has_write = [&](const auto& data) { return std::ranges::binary_search(data, write); };
  const auto is_retained = [&](const auto& disk) { return has_write(disk.overlay.data); };
  const auto is_replicated = [&](const Replica& replica) {
    return replica.instance == name && has_write(host.replication().flushed_data(replica));
  };
  const FakeDisks::Overlay* own = find_value(host.disks().overlays, name);
  return (own && has_write(own->data)) || std::ranges::any_of(host.disks().retained, is_retained) ||
         std::ranges::any_of(host.replication().replicas(), is_replicated);
}

}  // namespace

void DataChecker::protect(const std::set<InstanceName>& names) {
  for (const InstanceName& name : names) applications_.try_emplace(name);
}

void DataChecker::excuse(const InstanceName& name) {
  const auto found = applications_.find(name);
  if (found != applications_.end()) found->second.excused = true;
}

void DataChecker::withdraw_excuse(const InstanceName& name) {
  const auto found = applications_.find(name);
  if (found != applications_.end()) found->second.excused = false;
}

void DataChecker::scale_in(const InstanceName& name) {
  const auto found = applications_.find(name);
  if (found != applications_.end()) found->second.scaled_in = true;
}

void DataChecker::check(Time now, HostIndex host, FakeProvider& hypervisor) {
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
    if (!application.purged) application.last = {last_write_, now};
    const bool written = hypervisor.write_data(name, ++last_write_, false);
    application.unflushed = written ? std::optional(last_write_) : std::nullopt;
  }
}

void DataChecker::purge(const InstanceName& name) {
  const auto found = applications_.find(name);
  if (found == applications_.end()) return;
  Application& application = found->second;
  application.former.clear();
  application.purged = application.excused || application.scaled_in;
  if (application.purged) application.last.reset();
}

void DataChecker::check_last_copies(Time now, Duration retention,
                                    const std::vector<FakeProvider*>& hosts) {
  const bool may_be_destroyed = std::exchange(has_destroyed_disks_, false);
  const Duration on_a_fast_clock = retention - retention / 100;
  for (auto& entry : applications_) {
    const InstanceName& name = entry.first;
    const auto check_if_gone = [&](const LastWrite& write, bool is_given_up) {
      const auto has_it = [&](FakeProvider* host) { return has_copy(*host, name, write.number); };
      if (std::ranges::any_of(hosts, has_it)) return false;
      if (!may_be_destroyed && (!is_given_up || now < write.at + on_a_fast_clock)) {
        fail_("D6: the last copy of a disk of " + name.value + " is gone " +
              (is_given_up ? "before its retention has ended" : "although nobody gave it up"));
      }
      return true;
    };
    Application& application = entry.second;
    std::erase_if(application.former,
                  [&](const auto& write) { return check_if_gone(write, true); });
    if (application.last &&
        check_if_gone(*application.last, application.excused || application.scaled_in))
      application.last.reset();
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
  if (lost > 0) {
    application.writes = std::move(on_disk);
    application.purged = false;
    if (const auto last = std::exchange(application.last, {})) application.former.push_back(*last);
  }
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
  has_destroyed_disks_ = true;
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
