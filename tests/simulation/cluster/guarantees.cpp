#include "tests/simulation/cluster/guarantees.hpp"

#include <algorithm>

#include "agent/cluster/catalog_view.hpp"
#include "agent/proto/codec.hpp"

namespace cierzo::simulation {
namespace {

constexpr std::uint64_t no_disk = 0;  // No disk has this number.

std::string name_of(HostIndex host) { return "host " + std::to_string(host + 1); }

}  // namespace

void Promises::acknowledged(const std::string& key) {
  acknowledged_.insert(key);
  seen_.reset();
}

void Promises::asked(const Write& write) {
  Writes& writes = writes_[write.resource];
  writes.stored.resource = write.resource;
  writes.unanswered.push_back(write);
}

void Promises::answered(const Write& write, bool stored) {
  Writes& writes = writes_.at(write.resource);
  writes.unanswered.erase(std::find(writes.unanswered.begin(), writes.unanswered.end(), write));
  if (stored) writes.stored.ensure = write.ensure;
  if (stored && write.instances) writes.stored.instances = write.instances;
  seen_.reset();
}

void Promises::compare(HostIndex host, const election::Catalog& committed,
                       const Writes& writes) const {
  const std::string key = resource_key(writes.stored.resource);
  Write found;
  if (const auto entry = committed.entries.find(key); entry != committed.entries.end()) {
    std::string error;
    const auto resource = decode_record<Resource>(entry->second, error);
    if (!resource) return fail_("S3: " + name_of(host) + " cannot read " + key + ": " + error);
    found.ensure = resource->ensure;
    found.instances = 0;
    for (const auto& [role, spec] : resource->roles)
      *found.instances += static_cast<unsigned>(spec.slots.size());
  }
  const auto must_be_written = [&](auto Write::*part, const char* what) {
    const auto matches = [&](const Write& write) { return write.*part == found.*part; };
    if (matches(writes.stored) ||
        std::any_of(writes.unanswered.begin(), writes.unanswered.end(), matches))
      return;
    fail_("S3: " + name_of(host) + " leads with a different " + what + " of " + key +
          " than was acknowledged");
  };
  must_be_written(&Write::ensure, "ensure");
  if (found.ensure != Ensure::absent) must_be_written(&Write::instances, "size");
}

void Promises::acts(HostIndex host, const election::Catalog& committed) {
  if (seen_ == std::pair(host, committed.stamp)) return;
  seen_ = {host, committed.stamp};
  for (const auto& [name, writes] : writes_) compare(host, committed, writes);
  for (const std::string& key : acknowledged_) {
    if (!committed.entries.contains(key)) {
      fail_("S3: " + name_of(host) + " leads without " + key + ", which was acknowledged");
    }
  }
}

void Promises::saw_heartbeat(HostIndex host, const Term& leads) {
  seen_terms_[host] = std::max(seen_terms_[host], leads);
}

void Promises::takes(HostIndex host, const Stamp& command) {
  if (command.term < seen_terms_[host]) {
    fail_("S4: " + name_of(host) + " accepts a command of term " +
          std::to_string(command.term.counter) + " after a heartbeat of term " +
          std::to_string(seen_terms_[host].counter));
  }
}

void Promises::host_lease(Time now, HostIndex host, Time until) {
  Host& at = hosts_[host];
  if (at.host_lease_until < now) ++at.epoch;
  at.host_lease_until = until;
}

void Promises::check(Time now, HostIndex host, const FakeProvider& hypervisor) {
  hosts_[host].coming.clear();
  for (const auto& [name, copy] : hypervisor.vms()) {
    if (copy.arrival != Arrival::no && copy.disk != 0) hosts_[host].coming[name] = copy.disk;
    // A migrated disk counts as the instance's own, unless the source has written to it since.
    const bool moved = copy.arrival == Arrival::whole && !copy.source_kept_running;
    // The data checker judges a promoted replica.
    if (copy.new_disk || moved || copy.on_replica) new_disks_[name].emplace(host, copy.disk);
    if (copy.disk != 0) has(now, name, copy, host);
    if (copy.disk == 0 && copy.runs && copy.source_kept_running) {
      fail_("disks: " + name.value + " resumes on " + name_of(host) +
            " from a state older than its shared disk");
    }
  }
  std::map<InstanceName, std::uint64_t> left = hypervisor.overlays();
  for (const auto& [name, number] : hosts_[host].disks) {
    if (undeclared_.contains(name)) continue;
    const auto last = last_.find(name);
    if (last == last_.end() || !(last->second == Disk{host, number, {}, 0})) continue;
    if (last->second.epoch != hosts_[host].epoch) continue;  // It was replaced meanwhile.
    if (left.contains(name)) continue;                       // has() checks a replacement.
    fail_("disks: the disk of " + name.value + " was removed from " + name_of(host) +
          ", although it is its latest disk");
    last_.erase(last);
  }
  hosts_[host].disks = std::move(left);
}

void Promises::ordered(const Command& command) {
  const auto* start = std::get_if<StartVm>(&command.action.work);
  if (start == nullptr) return;
  ordered_ = std::max(ordered_, start->incarnation);
  // This text comes from resources/reconciler/steps/start.cpp.
  if (command.action.reason.find("falling back to an older disk") != std::string::npos)
    on_older_.insert(start->incarnation);
}

void Promises::has(Time now, const InstanceName& name, const FakeProvider::VmSnapshot& copy,
                   HostIndex host) {
  const auto before = ordered_before_.find(name);
  if (before != ordered_before_.end() && copy.incarnation <= before->second) {
    condemned_[name].emplace(host, copy.disk);
  }
  if (condemned_[name].contains({host, copy.disk})) return;
  const Disk disk{host, copy.disk, copy.incarnation, hosts_[host].epoch};
  const auto known = last_.find(name);
  // A VM that is destroyed before its CPUs run has written nothing.
  if (!copy.runs && (known == last_.end() || !(known->second == disk))) return;
  const auto [last, first] = last_.emplace(name, disk);
  if (first || undeclared_.contains(name)) return;
  if (last->second.incarnation > copy.incarnation) return;
  const Host& had_it = hosts_[last->second.host];
  const bool interrupted = last->second.number == no_disk || had_it.epoch != last->second.epoch ||
                           had_it.host_lease_until < now;
  const bool announced =
      new_disks_[name].contains({host, copy.disk}) || on_older_.contains(copy.incarnation);
  if (!(last->second == disk) && !interrupted && !announced) {
    fail_("disks: " + name.value + " got a different disk on " + name_of(host) +
          ", which its start command did not announce");
  }
  // A paused VM has not run in this lease epoch.
  if (!(last->second == disk) || copy.runs) last->second = disk;
}

void Promises::disks_lost(HostIndex host) {
  // Keep the incarnation, so that an older VM of the instance still counts as stale.
  for (auto& [name, disk] : last_) {
    if (disk.host == host) disk.number = no_disk;
  }
  hosts_[host].disks.clear();
}

void Promises::undeclared(const std::set<InstanceName>& names) {
  undeclared_.insert(names.begin(), names.end());
}

void Promises::declared(const std::set<InstanceName>& names) {
  for (const InstanceName& name : names) {
    if (undeclared_.erase(name) == 0) continue;
    last_.erase(name);
    ordered_before_[name] = ordered_;
    for (HostIndex host = 0; host < hosts_.size(); ++host) {
      for (const auto* disks : {&hosts_[host].disks, &hosts_[host].coming}) {
        const auto disk = disks->find(name);
        if (disk != disks->end()) condemned_[name].emplace(host, disk->second);
      }
    }
  }
}

}  // namespace cierzo::simulation
