#include "resources/reconciler/instances/size_changes.hpp"

#include <fmt/core.h>

#include <set>

#include "resources/common/lookup.hpp"
#include "resources/common/units.hpp"
#include "resources/model/spec.hpp"
#include "resources/reconciler/instances/growth.hpp"

namespace cierzo {
namespace {

struct SizeError {
  std::string field{}, text{};
};

// A maximum declares that the size changes without a restart, so a restart would be a surprise.
SizeError find_needless_restart(const Instance& was, const Instance& now, const VmSpec& running) {
  VmSpec apart_from_sizes = now.spec;
  apart_from_sizes.memory_kib = running.memory_kib;
  apart_from_sizes.vcpus = running.vcpus;
  if (needs_restart(running, apart_from_sizes)) return {};
  const VmSpec grown = spec_after_live_resize(running, now.spec);
  const std::string restart =
      "; to restart the VM for it, add --allow-restart, or set `update: manual` and run later: "
      "agentctl restart " +
      now.name.value;
  if (running.memory_max_kib != 0 && now.memory_kib != was.memory_kib &&
      grown.memory_kib != now.memory_kib) {
    const std::string from = print_memory(running.memory_kib), to = print_memory(now.memory_kib);
    if (now.memory_kib < running.memory_kib) {
      return {"vm_mem", fmt::format("vm_mem cannot decrease from {} to {} while the VM runs{}",
                                    from, to, restart)};
    }
    const std::uint64_t step = memory_step_kib(running);
    const std::uint64_t steps = (now.memory_kib - running.memory_kib) / step + 1;
    return {"vm_mem",
            fmt::format("vm_mem of a running VM rises in steps of {}, so it can go from {} to {}, "
                        "but not to {}{}",
                        print_memory(step), from, print_memory(running.memory_kib + steps * step),
                        to, restart)};
  }
  if (running.vcpus_max != 0 && now.vcpus != was.vcpus && now.vcpus < running.vcpus) {
    return {"vm_ncpu", fmt::format("vm_ncpu cannot decrease from {} to {} while the VM runs{}",
                                   running.vcpus, now.vcpus, restart)};
  }
  return {};
}

// A size that its host cannot give the VM would also keep it from restarting there.
SizeError take_added_capacity(const Instance& was, const Instance& now, const Observed& vm,
                              CapacityLedger& ledger) {
  if (now.memory_kib <= was.memory_kib && now.vcpus <= was.vcpus) return {};
  const VmSpec grown = spec_after_live_resize(vm.spec, now.spec);
  const std::uint64_t memory_kib = grown.memory_kib - vm.spec.memory_kib;
  const int vcpus = grown.vcpus - vm.spec.vcpus;
  FreeCapacity& capacity = *ledger.of(vm.host);
  const std::string shortage = growth_shortage(capacity, memory_kib, vcpus);
  if (shortage.empty()) {
    capacity.take(memory_kib, vcpus);
    return {};
  }
  return {
      capacity.memory_free_kib < memory_kib ? "vm_mem" : "vm_ncpu",
      shortage + ". Declare less, or first run: agentctl migrate " + now.name.value + " --to HOST"};
}

}  // namespace

std::string place_of_setting(const Places& places, const Instance& instance, std::string path) {
  for (; !path.empty(); path.resize(path.rfind('.') == path.npos ? 0 : path.rfind('.'))) {
    std::string place = value_or(places.settings, path);
    for (const RoleName& role : instance.roles)
      place = value_or(places.settings, role.value + "." + path, place);
    if (!place.empty()) return place + ": ";
  }
  const std::string place = value_or(places.settings, instance.roles.front().value, places.title);
  return place.empty() ? place : place + ": ";
}

std::vector<std::string> find_resize_errors(const std::vector<DesiredResource>& changed,
                                            const ClusterState& cluster,
                                            const std::map<std::string, Places>& places,
                                            bool allow_restart) {
  std::vector<std::string> errors;
  const StateIndex index(cluster);
  CapacityLedger ledger(cluster, index);
  for (const DesiredResource& after : changed) {
    const DesiredResource* before = cluster.find_desired(after.resource->name);
    if (!before) continue;
    std::set<RoleName> reported;
    for (const Instance& now : after.instances) {
      if (now.memory_max_kib == 0 && now.vcpus_max == 0) continue;
      const Instance* was = find_by(before->instances, &Instance::name, now.name);
      if (!was || cluster.desired_state_of(after, now.name) != Ensure::running) continue;
      const Copies copies = index.copies(now);
      const Observed* vm = copies.current_vm();
      if (copies.launch || (!vm && copies.unknown.empty())) continue;
      SizeError error;
      if (!allow_restart && !after.resource->defers_restart(now.name))
        error = find_needless_restart(*was, now, vm ? vm->spec : was->spec);
      if (error.text.empty() && vm) error = take_added_capacity(*was, now, *vm, ledger);
      if (error.text.empty() || !reported.insert(now.roles.front()).second) continue;
      errors.push_back(
          place_of_setting(value_or(places, after.resource->name.value), now, error.field) +
          now.name.value + ": " + error.text);
    }
  }
  return errors;
}

}  // namespace cierzo
