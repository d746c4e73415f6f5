#include "agent/usage/metrics.hpp"

#include "monitor/metrics/prometheus.hpp"

namespace cierzo {
namespace {

struct UsageFamily {
  const char *name, *type, *help;
};
// In the order of Figure.
constexpr UsageFamily usage_families[Figure::count] = {
    {"cpu_seconds_total", "counter", "CPU time used."},
    {"memory_used_bytes", "gauge", "Host memory in use."},
    {"disk_read_bytes_total", "counter", "Data read from disks."},
    {"disk_written_bytes_total", "counter", "Data written to disks."},
    {"network_receive_bytes_total", "counter", "Data received from the network."},
    {"network_transmit_bytes_total", "counter", "Data sent to the network."},
    {"guest_memory_used_bytes", "gauge", "Memory that the guest reports as used."},
};

using LabeledSubjects = std::vector<std::pair<Exposition::Labels, const UsageSampler::Subject*>>;

void add_usage(Exposition& out, const std::string& prefix, const LabeledSubjects& all, Time now) {
  out.family(prefix + "cpus", "gauge", "Number of CPUs.");
  for (const auto& [labels, subject] : all) out.sample(subject->size.cpus, labels);
  out.family(prefix + "memory_size_bytes", "gauge", "Size of the memory.");
  for (const auto& [labels, subject] : all) out.sample(subject->size.memory_bytes, labels);
  for (std::size_t figure = 0; figure < Figure::count; ++figure) {
    if (figure == Figure::guest_memory && prefix == "host_") continue;
    const UsageFamily& family = usage_families[figure];
    out.family(prefix + family.name, family.type, family.help);
    for (const auto& [labels, subject] : all) {
      if (const auto value = subject->meter.last_reading(figure, now)) out.sample(*value, labels);
    }
  }
}

}  // namespace

std::string usage_metrics(const UsageSampler& sampler, Time now) {
  if (sampler.host().size.cpus == 0) return {};  // Nothing has been measured yet.
  LabeledSubjects vms;
  for (const auto& [name, vm] : sampler.vms())
    vms.emplace_back(Exposition::Labels{{"resource", vm.resource.value}, {"vm", name.value}}, &vm);
  Exposition out;
  add_usage(out, "host_", {std::pair(Exposition::Labels(), &sampler.host())}, now);
  add_usage(out, "vm_", vms, now);
  return out.text();
}

}  // namespace cierzo
