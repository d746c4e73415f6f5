#include "resources/reconciler/address_users.hpp"

#include <algorithm>
#include <ranges>
#include <utility>

#include "resources/common/lookup.hpp"
#include "resources/model/spec.hpp"

namespace cierzo {
namespace {

bool may_be_on_network(const StateIndex& index, const Observed& vm) {
  const HostView* host = index.host(vm.host);
  if (vm.presence == Presence::absent || host == nullptr ||
      value_or(vm.spec.settings, "link") == "down" || host->disk_health.fenced.contains(vm.name))
    return false;
  return host->state != HostState::lost || may_still_run_on(*host, vm);
}

}  // namespace

std::set<std::string> declared_addresses(const Instance& instance) {
  std::set<std::string> all;
  for (const Interface& interface : interfaces_of(instance)) {
    all.insert(interface.addresses.begin(), interface.addresses.end());
    all.insert(interface.mac);
  }
  all.erase("");
  return all;
}

std::set<std::string> AddressUsers::used_by(const Observed& vm) {
  collect();
  std::set<std::string> used = vm.addresses;
  // A host below format level 2 reports only the address with which the VM was started.
  if (used.empty() && !vm.started_with_address.empty()) used.insert(vm.started_with_address);
  // A host may not know that a guest has got another address since its start. The guest's digest
  // then shows that it has the declared one. Any other change of an address needs a restart.
  const Declared* declared = find_value(declared_, vm.name.value);
  if (declared != nullptr && declared->wanted != nullptr && !vm.network_digest.empty() &&
      vm.network_digest == declared->wanted->network_digest &&
      declared->instance->interfaces.empty() &&
      !is_from_deleted_resource(*declared->instance, vm.incarnation)) {
    used.erase(vm.started_with_address);
    if (!declared->instance->address.empty()) used.insert(declared->instance->address);
  }
  return used;
}

const AddressUser* AddressUsers::find_other(const InstanceName& name,
                                            const std::set<std::string>& addresses,
                                            bool counts_paused) {
  collect();
  for (const std::string& address : addresses) {
    const auto [first, last] = users_.equal_range(address);
    const AddressUser* found = nullptr;
    for (const auto& [key, user] : std::ranges::subrange(first, last)) {
      if (user.instance == name || (user.paused && !counts_paused)) continue;
      // The result must not depend on the order of the hash table.
      if (found == nullptr ||
          std::pair(user.instance, user.host) < std::pair(found->instance, found->host))
        found = &user;
    }
    if (found != nullptr) return found;
  }
  return nullptr;
}

std::map<std::string, InstanceName> AddressUsers::used_on(HostId host) {
  collect();
  std::map<std::string, InstanceName> used;
  for (const auto& [address, user] : users_) {
    if (user.host != host) continue;
    InstanceName& first = used.try_emplace(address, user.instance).first->second;
    first = std::min(first, user.instance);
  }
  return used;
}

const Instance* AddressUsers::find_declaring(const std::string& address) {
  collect();
  return value_or(declaring_, address);
}

void AddressUsers::collect_declarations() {
  for (const DesiredResource* desired : cluster_.declared()) {
    const bool is_deleted = desired->resource->ensure == Ensure::absent;
    for (std::size_t which = 0; which < desired->instances.size(); ++which) {
      const Instance& vm = desired->instances[which];
      const bool has_digests = !is_deleted && which < desired->wanted.size();
      declared_.emplace(
          vm.name.value,
          Declared{.instance = &vm, .wanted = has_digests ? &desired->wanted[which] : nullptr});
      if (vm.link_down || cluster_.desired_state_of(*desired, vm.name) != Ensure::running) continue;
      for (const std::string& address : declared_addresses(vm)) declaring_.emplace(address, &vm);
    }
  }
}

void AddressUsers::add_users(const std::set<std::string>& addresses, const AddressUser& user) {
  for (const std::string& address : addresses)
    users_.emplace(address, user)->second.address = address;
}

void AddressUsers::collect() {
  if (std::exchange(is_collected_, true)) return;
  collect_declarations();
  for (const Observed& vm : cluster_.observed) {
    if (!may_be_on_network(index_, vm)) continue;
    // A command in flight may resume it, and a live migration pauses it only for a moment.
    const bool is_paused = vm.run == RunState::paused && vm.presence == Presence::present &&
                           vm.arrival == Arrival::no && index_.in_flight(vm.name) == nullptr;
    add_users(used_by(vm),
              {.address = {}, .instance = vm.name, .host = vm.host, .paused = is_paused});
  }
  // A new leader has no report from a host whose agent is stopped.
  for (const HostView& host : cluster_.hosts) {
    if (host.state != HostState::stopped || host.inventory_known) continue;
    for (const auto& [address, name] : host.addresses_at_stop)
      add_users({address}, {.address = {}, .instance = name, .host = host.id});
  }
  for (const InFlight& sent : cluster_.in_flight) {
    const Action& action = sent.action;
    if (index_.in_flight(action.instance) != &sent) continue;  // Its host is fenced.
    const AddressUser user{.address = {}, .instance = action.instance, .host = action.on};
    if (const auto* start = std::get_if<StartVm>(&action.work); start && !start->instance.link_down)
      add_users(declared_addresses(start->instance), user);
    if (const auto* setup = std::get_if<Configure>(&action.work); setup && !setup->address.empty())
      add_users({setup->address}, user);
  }
  for (const auto& [name, vm] : cluster_.cloud.vms) {
    if (const CloudLaunch* launch = find_value(cluster_.cloud.launches, name))
      add_users({launch->address}, {.address = {}, .instance = name, .host = {}});
  }
}

}  // namespace cierzo
