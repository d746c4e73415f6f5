#include "agent/cluster/host_table.hpp"

#include <utility>

#include "agent/cluster/catalog_view.hpp"
#include "agent/config/address.hpp"

namespace cierzo {
namespace {

HostState host_state_of(election::Liveness liveness) {
  switch (liveness) {
    case election::Liveness::online:
      return HostState::online;
    case election::Liveness::unreachable:
      return HostState::unreachable;
    case election::Liveness::lost:
      return HostState::lost;
    case election::Liveness::stopped:
      return HostState::stopped;
  }
  return HostState::unreachable;
}

// Copies the host's state and fencing status from the election. (rule 14: lost and stopped hosts)
void copy_host_status(HostFacts& facts, const election::HostStatus& host, Time now) {
  facts.state = host_state_of(host.liveness);
  // The host answers, but its fencing record is not deleted yet. Until then it gets no command and
  // does not count toward mass-failure protection.
  if (host.has_fencing_record && facts.state == HostState::online) {
    facts.state = HostState::unreachable;
    facts.confirmed_lost = true;
    facts.returning = true;
  }
  facts.disks_released_at = host.disks_released_at;
  facts.fencing_due = host.fencing_due;
  facts.unjoined = host.unjoined;
  if (host.fencing_record) {
    facts.fencing_status = FencingStatus::proven;
    facts.confirmed_lost = !host.fencing_record->fenced;
    facts.in_mass_failure = host.fencing_record->in_mass_failure;
    facts.added = host.fencing_record->added;
  } else if (now >= host.disks_released_at) {
    facts.fencing_status = FencingStatus::disks_released;
  }
}

}  // namespace

std::vector<HostFacts> HostTable::all_hosts() const {
  // The statuses are in the order of the members, without this host.
  const std::vector<election::HostStatus> others = node_.hosts(executor_.now());
  auto next = others.begin();
  const bool leads = may_act();
  const election::Catalog& catalog = leads ? node_.committed() : node_.local_view();
  std::vector<HostFacts> hosts;
  for (const election::Member& member : node_.members().all()) {
    HostFacts host;
    host.id = member.id;
    host.name = member.name;
    host.zone = member.zone;
    // A resource's pool names hosts without the port.
    host.address = without_port(member.address);
    if (member.id != self_ && next != others.end()) {
      if (next->id == member.id) copy_host_status(host, *next, executor_.now());
      ++next;
    }
    if (catalog_.is_recording_loss(member.id) && host.state == HostState::online) {
      host.state = HostState::unreachable;
    }
    if (member.id == self_) {
      const bool recorded_lost = catalog.entries.contains(election::fencing_record_key(member.id));
      host.state = leads && recorded_lost ? HostState::unreachable : HostState::online;
    }
    if (host.state == HostState::stopped) {
      const StoppedHostRecord record = stopped_host_record(catalog, member.id);
      host.instances_at_stop = {record.instances.begin(), record.instances.end()};
      host.vacated = record.vacated;
      host.addresses_at_stop = record.addresses;
    }
    hosts.push_back(std::move(host));
  }
  return hosts;
}

std::vector<HostFacts> HostTable::usable_hosts() const {
  std::vector<HostFacts> hosts = all_hosts();
  std::erase_if(hosts, [this](const HostFacts& host) {
    const election::Member* member = node_.members().find(host.id);
    return catalog_.is_removing(host.id) || (member != nullptr && member->witness);
  });
  return hosts;
}

std::uint64_t HostTable::lease_epoch(HostId host) const {
  if (host == self_) return node_.lease_epoch(executor_.now());
  const election::HostStatus status = node_.host(host, executor_.now());
  return status.host_lease_term == node_.term() ? status.lease_epoch : 0;
}

bool HostTable::is_recorded_stopped(HostId host) const {
  const std::string key = election::stopped_key(host);
  return node_.committed().entries.contains(key) || catalog_.is_writing_key(key);
}

}  // namespace cierzo
