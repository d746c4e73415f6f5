#include "monitor/inventory/inventory.hpp"

#include <algorithm>
#include <functional>
#include <utility>

#include "resources/common/lookup.hpp"

namespace cierzo {
namespace {

void age_to_time(Failure& failure, Time now) { failure.last = now - failure.last; }

void ages_to_times(Observed& seen, Time now) {
  seen.since = now - seen.since;
  age_to_time(seen.start, now);
  age_to_time(seen.configure, now);
  age_to_time(seen.resume, now);
  age_to_time(seen.outgoing_migration.failure, now);
  age_to_time(seen.replication, now);
  seen.primary.since = now - seen.primary.since;
  age_to_time(seen.hangs, now);
  seen.silence.since = now - seen.silence.since;
  seen.silence.phase_since = now - seen.silence.phase_since;
  for (Joined& joined : seen.joined) age_to_time(joined.failure, now);
  for (auto& [role, observed] : seen.roles) {
    age_to_time(observed.start, now);
    age_to_time(observed.stop, now);
    age_to_time(observed.drain, now);
    observed.drain_since = now - observed.drain_since;
    observed.last_restart = now - observed.last_restart;
    observed.passing_since = now - observed.passing_since;
  }
}

}  // namespace

void Inventory::store_report(const Report& report, Time now) {
  outdated_.erase(report.host);
  if (!report.polled) {
    poll_errors_[report.host] = report.poll_error();
    return;
  }
  poll_errors_.erase(report.host);
  Report& known = reports_[report.host] = report;
  for (ImageCopy& copy : known.copies) age_to_time(copy.failure, now);
  for (Observed& seen : known.instances) {
    seen.host = report.host;  // A host can report only on itself.
    ages_to_times(seen, now);
  }
  for (Observed& seen : known.gateway.guests) ages_to_times(seen, now);
}

void Inventory::forget(HostId host) {
  reports_.erase(host);
  poll_errors_.erase(host);
  outdated_.erase(host);
}

void Inventory::mark_outdated(HostId host) {
  outdated_.insert(host);
  if (const auto found = reports_.find(host); found != reports_.end()) {
    found->second.hypervisor_answers = false;
    found->second.digest.clear();  // The host may return to the state of that report.
  }
}

PollError Inventory::poll_error(HostId host) const {
  if (outdated_.contains(host)) return {"its reports do not reach the leader", false, true};
  if (const Report* report = report_of(host)) return report->poll_error();
  return value_or(poll_errors_, host);
}

const Report* Inventory::report_of(HostId host) const { return find_value(reports_, host); }

std::string Inventory::digest(HostId host) const {
  const auto found = reports_.find(host);
  return found == reports_.end() ? std::string() : found->second.digest;
}

std::vector<Observed> Inventory::observed(const std::vector<HostFacts>& hosts) const {
  std::size_t count = 0;
  for (const auto& [host, report] : reports_) count += report.instances.size();
  std::vector<Observed> all;
  all.reserve(count);
  for (const HostFacts& host : hosts) {
    const Report* report = report_of(host.id);
    std::set<InstanceName> listed;  // Only for a stopped host.
    if (report != nullptr) {
      const bool certain = host.state == HostState::online && report->hypervisor_answers;
      for (const Observed& reported : report->instances) {
        Observed& seen = all.emplace_back(reported);
        // Unknown is not absent: the VM may still run. (rule 18: unknown is not down)
        if (!certain && seen.presence == Presence::present) seen.presence = Presence::unknown;
        if (host.state == HostState::stopped) listed.insert(seen.name);
      }
    }
    if (host.state != HostState::stopped) continue;
    for (const InstanceName& name : host.instances_at_stop) {
      if (listed.contains(name)) continue;
      Observed entry;
      entry.name = name;
      entry.host = host.id;
      entry.presence = Presence::unknown;
      all.push_back(std::move(entry));
    }
  }
  return all;
}

std::vector<NetworkState> Inventory::network_states(HostId host,
                                                    const std::vector<HostFacts>& hosts) const {
  const Report* report = report_of(host);
  if (report == nullptr) return {};
  std::vector<NetworkState> states = report->network_states;
  const auto find_online_host = [&](const NetworkState& state, auto matches) -> const HostFacts* {
    for (const HostFacts& other : hosts) {
      const Report* its = other.state == HostState::online ? report_of(other.id) : nullptr;
      const auto* same =
          its ? find_by(its->network_states, &NetworkState::cidr, state.cidr) : nullptr;
      if (same && other.id != host && same->fault.empty() && matches(*same)) return &other;
    }
    return nullptr;
  };
  const auto reaches_gateway = [](const NetworkState& state) {
    return state.gateway == GatewayState::answers && !state.suspect;
  };
  const auto has_firewall = [](const NetworkState& state) { return !state.firewall.empty(); };
  for (NetworkState& state : states) {
    if (state.fault.empty() && state.gateway == GatewayState::silent) {
      if (const HostFacts* other = find_online_host(state, reaches_gateway))
        state.fault =
            "the gateway of " + state.cidr + " answers " + other->name + " but not this host";
    }
    if (state.fault.empty() && !state.firewall.empty() && !state.conntrack_was_full &&
        find_online_host(state, std::mem_fn(&NetworkState::forwards)))
      state.fault = state.firewall;
    if (state.has_new_firewall && find_online_host(state, has_firewall))
      state.has_new_firewall = false;
  }
  return states;
}

std::vector<HostView> Inventory::views(const std::vector<HostFacts>& hosts) const {
  std::vector<HostView> views;
  views.reserve(hosts.size());
  for (const HostFacts& host : hosts) {
    HostView& view = views.emplace_back();
    static_cast<HostFacts&>(view) = host;
    view.disks_unreadable = poll_error(host.id).disks_unreadable;
    if (const Report* report = report_of(host.id); report == nullptr) {
      view.hypervisor_error = poll_error(host.id).text;
    } else {
      static_cast<HostInventory&>(view) = *report;
      view.inventory_known = true;
      view.network_states = network_states(host.id, hosts);
      // The other hosts have a current view of the pool.
      if (view.state != HostState::online)
        std::erase_if(view.retained, std::mem_fn(&RetainedDisk::pooled));
    }
  }
  return views;
}

}  // namespace cierzo
