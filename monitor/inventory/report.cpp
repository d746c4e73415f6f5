#include "monitor/inventory/report.hpp"

#include <bit>
#include <charconv>
#include <iterator>
#include <string_view>

#include "resources/common/digest.hpp"

namespace cierzo {
namespace {

// The input of a report's digest. Every value is written with its length, so that different
// reports never give the same text.
class DigestInput {
 public:
  template <class... Values>
  void add(const Values&... values) {
    (put(values), ...);
  }
  // Adds the number of elements, then the elements.
  void add_all(const auto& range) {
    put(range.size());
    for (const auto& element : range) put(element);
  }
  [[nodiscard]] std::string digest() const { return sha256(text_); }

 private:
  void put(std::string_view value) {
    char digits[24];
    text_.append(digits, std::to_chars(std::begin(digits), std::end(digits), value.size()).ptr);
    text_ += ':';
    text_ += value;
  }
  template <class Number>
  requires std::is_integral_v<Number> || std::is_enum_v<Number>
  void put(Number value) {
    if constexpr (std::is_enum_v<Number> || std::is_same_v<Number, bool>) {
      put(static_cast<int>(value));
    } else {
      char digits[24];
      const char* end = std::to_chars(std::begin(digits), std::end(digits), value).ptr;
      put(std::string_view(digits, static_cast<std::size_t>(end - digits)));
    }
  }
  template <class Key, class Value>
  void put(const std::pair<Key, Value>& entry) {
    add(entry.first, entry.second);
  }
  void put(const RoleName& role) { put(role.value); }
  void put(const Stamp& stamp) { add(stamp.term.counter, stamp.term.owner.value, stamp.sequence); }
  void put(const Unfinished& command) { put(command.id); }
  void put(const Failure& failure) { add(failure.count, failure.error); }
  void put(const ImageFile& file) { add(file.part, file.bytes, file.sha256); }
  void put(const ImageContent& content) {
    add_all(content.files);
    add(content.cmdline, content.mode, content.problem);
  }
  void put(const ImageCopy& copy) {
    add(copy.image, copy.from.value, copy.bytes, copy.done, copy.in_progress, copy.failure);
  }
  void put(const Leave& leave) {
    add(leave.state, leave.to.value, leave.copy, leave.bytes, leave.done, leave.failure);
  }
  void put(const RoleObserved& role) {
    add(role.configured_digest, role.health, role.failures, role.restarts, role.error, role.start,
        role.stop, role.stopped_digest, role.draining, role.drain);
    add_all(role.outputs);
    put(role.load.value_or(-1));
    // With only a load, the digest is the one that earlier versions compute.
    for (const auto& [name, value] : role.metrics) {
      if (name != "load" || !role.load) add(name, std::bit_cast<std::uint64_t>(value));
    }
  }
  void put(const Joined& joined) {
    const Member& member = joined.member;
    add(joined.on, member.name.value, member.role, member.address, member.index, joined.digest,
        joined.failure);
  }
  void put(const ReplicaLink& link) {
    add(link.state, link.generation, link.bytes, link.done, link.error, link.own_disk_fails,
        link.layout.id, link.layout.image_sample, link.layout.used_bytes);
    add_all(link.layout.sizes);
  }
  // The key changes only with the generation and with `complete`.
  void put(const Replica& replica) {
    add(replica.instance.value, replica.resource.value, replica.generation, replica.disk_id,
        replica.complete, replica.bytes, replica.port);
    for (const auto& [volume, sample] : replica.samples)
      add(volume, sample.clusters, sample.digest);
  }
  void put(const Observed& seen) {
    add(seen.name.value, seen.resource.value, seen.presence, seen.run, seen.paused_under,
        seen.overlay, seen.new_disk, seen.guest_answers, seen.incarnation, seen.spec_digest,
        seen.network_digest, seen.checks_digest, seen.start, seen.configure, seen.resets,
        seen.on_isolation, seen.disk, seen.disk_unused, seen.external_disks, seen.guest_error,
        seen.arrival, seen.leave, seen.resume);
    add_all(seen.role_names);
    add_all(seen.roles);
    add_all(seen.joined);
    // A digest is unchanged without replication, so hosts of two versions agree on it.
    if (seen.link != ReplicaLink{}) add(seen.link, seen.replication);
    if (seen.disk_unfit) add(seen.disk_unfit);
    const Reachability& probed = seen.reachability;
    if (probed != Reachability{}) add(probed.address, probed.fault, probed.suspect, probed.booting);
    add(seen.silence.phase, seen.silence.number, seen.hangs, seen.started_with_address,
        seen.forced_off);
  }

  std::string text_;
};

}  // namespace

std::string report_digest(const Report& report) {
  DigestInput input;
  input.add(report.host.value, report.boot, report.state_id, report.process, Stamp{report.term, 0},
            report.lease_epoch, report.executed);
  input.add_all(report.unfinished);
  input.add(report.polled, report.hypervisor_answers, report.hypervisor_error, report.guard_error);
  const HostCapacity& capacity = report.capacity;
  input.add(capacity.memory_total_kib, capacity.memory_free_kib, capacity.cpus_total,
            capacity.cpus_free);
  input.add_all(report.images);
  input.add_all(report.images_asked);
  input.add_all(report.networks);
  input.add_all(report.instances);
  input.add_all(report.contents);
  input.add_all(report.copies);
  for (const auto& source : report.storage) input.add(source);
  // Only a command changes a retained disk, and the end of a command is reported anyway.
  for (const RetainedDisk& disk : report.retained) input.add(disk.id);
  for (const InstanceName& name : report.pool.disks) input.add(name.value);
  input.add(report.pool.free_bytes.value_or(0));
  if (report.pool.access > PoolAccess::usable) input.add(report.pool.access);
  input.add(report.migrates, report.migration_problem, report.software);
  for (const Replica& replica : report.replicas) input.add(replica);
  if (!report.replication_problem.empty()) input.add(report.replication_problem);
  if (report.gateway.open) input.add_all(report.gateway.guests);
  for (const NetworkState& state : report.network_states) {
    // A working network is left out, so hosts of two versions agree on the digest.
    if (state.fault.empty() && !state.suspect && state.gateway <= GatewayState::answers) continue;
    input.add(state.cidr, state.fault, state.gateway, state.suspect);
  }
  for (const OriginalVm& vm : report.originals)
    input.add(vm.uuid, vm.name, vm.running, vm.autostart);
  input.add(report.shared_digest, report.filter.error);
  input.add_all(report.filter.addresses);
  for (const InstanceName& name : report.filter.dropping) input.add(name.value);
  for (const InstanceName& name : report.filter.unfiltered) input.add(name.value, true);
  return input.digest();
}

}  // namespace cierzo
