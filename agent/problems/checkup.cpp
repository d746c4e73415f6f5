#include "agent/problems/checkup.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <map>
#include <tuple>

#include "agent/cluster/membership.hpp"
#include "agent/cluster/zones.hpp"
#include "agent/problems/problems.hpp"
#include "agent/proto/json.hpp"
#include "manifests/join.hpp"
#include "resources/common/lookup.hpp"
#include "resources/common/text.hpp"
#include "resources/common/units.hpp"
#include "resources/domain_xml/migration.hpp"
#include "resources/model/network/settings.hpp"
#include "resources/storage/space_judge.hpp"

namespace cierzo::problems {
namespace {

using api::Severity;
using HostNames = std::vector<std::string>;

// docs/guides/high-availability.md asks for these two.
constexpr int syncs_per_leader_lease = 10;
constexpr Duration sync_of_fast_profile = std::chrono::milliseconds(30);
constexpr std::uint64_t low_space_bytes = 1 << 30, no_space_bytes = 16 << 20;

// Adds the findings of one check to a view.
struct Findings {
  api::DoctorView& view;
  const char* check;

  void add(Severity::Value severity, const HostNames& hosts, const std::string& text,
           const std::string& hint = {}) const {
    const auto same = std::ranges::find_if(*view.mutable_findings(), [&](const auto& row) {
      return row.severity() == severity && row.text() == text && row.check() == check;
    });
    api::FindingRow& row = same != view.mutable_findings()->end() ? *same : *view.add_findings();
    row.set_check(check);
    row.set_severity(severity);
    row.set_text(text);
    row.set_hint(hint);
    for (const std::string& host : hosts) {
      if (std::ranges::count(row.hosts(), host) == 0) row.add_hosts(host);
    }
  }
  void error(const CheckedHost& host, const std::string& text, const std::string& hint = {}) const {
    add(Severity::error, {host.row.name()}, text, hint);
  }
  void warn(const CheckedHost& host, const std::string& text, const std::string& hint = {}) const {
    add(Severity::warning, {host.row.name()}, text, hint);
  }
};

// A value that should be the same on all hosts.
class Comparison {
 public:
  // An empty value is unknown.
  void take(const CheckedHost& host, const std::string& value) {
    if (!value.empty()) hosts_[value].push_back(host.row.name());
  }
  // The finding concerns the hosts that are not in the majority.
  void report(const Findings& found, Severity::Value severity, const std::string& subject,
              const std::string& hint) const {
    if (hosts_.size() < 2) return;
    std::size_t total = 0;
    for (const auto& [value, names] : hosts_) total += names.size();
    HostNames odd;
    std::vector<std::string> parts;
    for (const auto& [value, names] : hosts_) {
      parts.push_back(value + " on " + abbreviate_names(names));
      if (2 * names.size() <= total) odd.insert(odd.end(), names.begin(), names.end());
    }
    found.add(severity, odd, subject + " differs: " + manifests::join(parts, "; "), hint);
  }

 private:
  std::map<std::string, HostNames> hosts_;
};

std::vector<const CheckedHost*> hosts_for_vms(const Checkup& checkup) {
  std::vector<const CheckedHost*> found;
  for (const CheckedHost& host : checkup.hosts) {
    if (!host.row.witness()) found.push_back(&host);
  }
  return found;
}

// Larger clusters are not checked, because they have two voters for a moment when the third host
// joins, and `host join` runs these checks.
void check_voters(const Checkup& checkup, const Findings& found) {
  const auto is_voter = [](const CheckedHost& host) { return host.row.voter(); };
  if (checkup.hosts.size() != 2 || !std::ranges::all_of(checkup.hosts, is_voter)) return;
  found.add(Severity::warning, {}, two_voters_warning,
            "add a third host or a witness; begin with: agentctl host invite");
}

void check_zones(const Checkup& checkup, const Findings& found) {
  std::vector<election::Member> members;
  for (const CheckedHost& host : checkup.hosts) {
    members.emplace_back().voter = host.row.voter();
    members.back().zone = host.row.zone();
  }
  if (const std::string zone = find_zone_with_quorum(members); !zone.empty()) {
    found.add(Severity::warning, {}, "the loss of zone " + zone + " would end the quorum",
              three_zones_advice);
  }
}

// False for a condition that is intended, that concerns a guest, or that has a check of its own.
bool is_other_host_fault(int code) {
  using Code = api::HostReason;
  constexpr int others[] = {Code::maintenance,  Code::drained,         Code::shutdown,
                            Code::image_copy,   Code::packets_dropped, Code::link_missing,
                            Code::certificate,  Code::no_kvm,          Code::low_space,
                            Code::out_of_space, Code::network_fault};
  return std::ranges::count(others, code) == 0;
}

void check_hosts(const Checkup& checkup, const Findings& found) {
  if (checkup.no_leader) {
    found.add(Severity::error, {},
              "there is no leader, so only a part of the checks has run: " + *checkup.no_leader,
              "start the agents of the missing voters, and fix the other findings");
  }
  for (const CheckedHost& host : checkup.hosts) {
    api::StatusView alone;
    const bool is_online = host.row.state() == api::HostState::online;
    if (!checkup.no_leader &&
        (!is_online || std::ranges::any_of(host.row.reason_codes(), is_other_host_fault)))
      *alone.add_hosts() = host.row;
    for (const Problem& problem : find_problems(alone))
      found.error(host, problem.text, problem.hint);
    if (!host.has_answered && (checkup.no_leader || is_online)) {
      found.error(host, "the agent has not answered, so the host was not checked",
                  "check its network, and run there: systemctl status agentd");
    }
  }
}

void check_kvm(const Checkup& checkup, const Findings& found) {
  for (const CheckedHost* host : hosts_for_vms(checkup)) {
    if (!host->platform.kvm_problem.empty()) {
      found.error(
          *host, "KVM is unavailable: " + host->platform.kvm_problem,
          "to emulate VMs instead, set `virtualization: qemu` in agentd.yaml, and restart agentd");
    } else if (host->platform.virtualization == "kvm" && host->facts.lacks_kvm()) {
      found.error(*host, "the agent starts VMs with KVM, which is unavailable",
                  "enable VT-x or AMD-V in the firmware, and check that /dev/kvm exists");
    } else if (host->platform.virtualization == "qemu") {
      found.warn(*host, "VMs are emulated, which is many times slower than KVM",
                 "unless that is intended, remove `virtualization: qemu` from agentd.yaml");
    }
  }
}

void check_cpus(const Checkup& checkup, const Findings& found) {
  std::vector<const CheckedHost*> known;
  // The CPU features that any host has, by kind of CPU.
  std::map<std::string, std::set<std::string>> features;
  const auto kind_of = [](const HostPlatform& platform) {
    return platform.virtualization == "qemu" ? "emulated" : platform.vendor;
  };
  Comparison kinds;
  for (const CheckedHost* host : hosts_for_vms(checkup)) {
    if (host->platform.is_probing) {
      found.warn(*host, "libvirt has not finished probing QEMU, so CPUs were not compared",
                 "check again in a minute");
    }
    if (host->platform.cpu.model.empty()) continue;
    known.push_back(host);
    if (host->platform.kvm_problem.empty()) kinds.take(*host, kind_of(host->platform));
    for (const std::string_view name : names_in(host->platform.cpu.features))
      features[kind_of(host->platform)].emplace(name);
  }
  kinds.report(found, Severity::warning, "the kind of CPU",
               "for live migration, give each resource a pool with hosts of one kind");
  for (const CheckedHost* host : known) {
    const GuestCpu& cpu = host->platform.cpu;
    const NameList missing =
        names_without(to_name_list(features[kind_of(host->platform)]), cpu.features);
    const std::vector<std::string_view> names = names_in(missing);
    if (names.empty()) continue;
    found.warn(*host,
               fmt::format("the CPU ({}) lacks features of other hosts: {}", cpu.model,
                           abbreviate_names({names.begin(), names.end()})),
               "by default, VMs do without them; a VM that needs them needs a pool without these "
               "hosts. If the CPUs are the same, compare the BIOS settings and the microcode");
  }
}

void check_versions(const Checkup& checkup, const Findings& found) {
  std::map<std::string, Comparison> programs;
  for (const CheckedHost& host : checkup.hosts) {
    programs["Cierzo"].take(host, host.row.version());
    if (host.row.witness()) continue;
    programs["QEMU"].take(host, host.platform.qemu_version);
    programs["libvirt"].take(host, host.platform.libvirt_version);
  }
  for (const auto& [name, versions] : programs) {
    versions.report(found, Severity::warning, "the version of " + name,
                    "upgrade the older hosts; see: agentctl host upgrade --help");
  }
}

// Cierzo's own migrations hide equal UUIDs from libvirt, but only between hosts of a release that
// does so.
void check_host_uuids(const Checkup& checkup, const Findings& found) {
  std::map<std::string, HostNames> by_uuid;
  for (const CheckedHost* host : hosts_for_vms(checkup))
    by_uuid[host->platform.host_uuid].push_back(host->row.name());
  for (const auto& [uuid, names] : by_uuid) {
    if (uuid.empty() || names.size() < 2) continue;
    found.add(Severity::warning, names,
              "libvirt has the same host UUID (" + uuid +
                  ") on these hosts. Cierzo migrates VMs between them, but virsh and Cierzo "
                  "0.1.0-rc2 cannot",
              host_uuid_advice);
  }
}

void check_platform(const Checkup& checkup, const Findings& found) {
  // What `tests/run full` runs on.
  const std::set<std::string> tested = {"debian 12", "debian 13", "x86_64",    "QEMU 7",
                                        "QEMU 10",   "libvirt 9", "libvirt 11"};
  constexpr std::pair<QemuFeature, const char*> features[] = {
      {QemuFeature::replication, "replication"},
      {QemuFeature::firmware_state, "UEFI or TPM"},
      {QemuFeature::ceph, "Ceph disks"}};
  const auto release_of = [](const std::string& program, const std::string& version) {
    return version.empty() ? "" : program + " " + std::to_string(major_version(version));
  };
  for (const CheckedHost& host : checkup.hosts) {
    for (const std::string& name : {host.facts.distribution(), host.facts.architecture(),
                                    release_of("QEMU", host.platform.qemu_version),
                                    release_of("libvirt", host.platform.libvirt_version)}) {
      if (name.empty() || tested.contains(name)) continue;
      found.warn(host, "Cierzo has not been tested with " + name,
                 "use Debian 12 or 13 on amd64, or test the hosts with: agentctl selftest");
    }
    for (const auto& [feature, name] : features) {
      const std::string parts = host.platform.list_missing_parts(feature);
      if (parts.empty()) continue;
      found.warn(host, "QEMU lacks " + parts + ", so the host offers no " + name,
                 "install Debian's build of QEMU");
    }
  }
}

// Calls `report` with each target, its fault, and a phrase that names all hosts that have seen it.
void for_each_path_fault(const Checkup& checkup, doctor::PathFault::Kind kind, auto report) {
  using Key = std::tuple<std::uint32_t, std::uint32_t, std::string>;
  std::map<Key, std::pair<const doctor::PathFault*, HostNames>> groups;
  std::map<std::uint32_t, const CheckedHost*> by_id;
  for (const CheckedHost& host : checkup.hosts) by_id[host.row.id()] = &host;
  for (const CheckedHost& source : checkup.hosts) {
    for (const doctor::PathFault& fault : source.facts.paths()) {
      if (fault.kind() != kind || !by_id.contains(fault.host())) continue;
      const bool has_witness = source.row.witness() || by_id[fault.host()]->row.witness();
      if (kind == doctor::PathFault::DATA_PORT && has_witness) continue;
      auto& [example, sources] = groups[{fault.host(), fault.link(), fault.error()}];
      example = &fault;
      sources.push_back(source.row.name());
    }
  }
  for (const auto& [key, group] : groups) {
    const auto& [fault, sources] = group;
    const CheckedHost& target = *by_id[fault->host()];
    const bool has_links = fault->link() > 0 || target.facts.links_size() > 1;
    report(target, *fault,
           "from " + abbreviate_names(sources) +
               (has_links ? fmt::format(" on link {}", fault->link()) : ""));
  }
}

void check_ports(const Checkup& checkup, const Findings& found) {
  const auto report = [&](const CheckedHost& host, const doctor::PathFault& fault,
                          const std::string& from) {
    found.error(
        host,
        fmt::format("TCP port {} cannot be reached {}: {}", fault.port(), from, fault.error()),
        fault.kind() == doctor::PathFault::AGENT_PORT
            ? "check that agentd runs and listens on that address, and open the port between all "
              "hosts"
            : "open the TCP ports " + host.facts.data_ports() +
                  " between the hosts, because replication and live migration need them");
  };
  for_each_path_fault(checkup, doctor::PathFault::AGENT_PORT, report);
  for_each_path_fault(checkup, doctor::PathFault::DATA_PORT, report);
}

void check_mtus(const Checkup& checkup, const Findings& found) {
  const std::string hint =
      "set the same MTU on all hosts, and at least that on the switches between them";
  for_each_path_fault(
      checkup, doctor::PathFault::MTU,
      [&](const CheckedHost& host, const doctor::PathFault& fault, const std::string& from) {
        found.error(host,
                    fmt::format("packets of {} bytes do not arrive {}, although small ones do",
                                fault.packet_bytes(), from),
                    hint);
      });
  std::map<int, Comparison> links;
  std::map<std::string, Comparison> networks;
  const auto text = [](std::uint32_t mtu) { return mtu == 0 ? "" : std::to_string(mtu); };
  for (const CheckedHost* host : hosts_for_vms(checkup)) {
    for (int link = 0; link < host->facts.links_size(); ++link)
      links[link].take(*host, text(host->facts.links(link).mtu()));
    for (const doctor::GuestNetwork& network : host->facts.networks())
      networks[network.name()].take(*host, text(network.mtu()));
  }
  // TCP between the hosts adapts to the smaller one, but a guest keeps its MTU when it migrates.
  for (const auto& [link, mtus] : links)
    mtus.report(found, Severity::warning, fmt::format("the MTU of cluster link {}", link), hint);
  for (const auto& [name, mtus] : networks)
    mtus.report(found, Severity::error, "the MTU of the network " + name, hint);
}

Duration time_until_failover(const Checkup& checkup) {
  return checkup.timing.host_lease + checkup.timing.failover_delay;
}

bool outlasts_failover(const Checkup& checkup, const doctor::Stall& stall) {
  return std::chrono::seconds(stall.seconds()) > time_until_failover(checkup);
}

// Returns what the stall is, and its fix.
std::pair<std::string, std::string> explain_stall(const doctor::Stall& stall) {
  const std::string& name = stall.interface();
  if (stall.cause() == doctor::Stall::STP) {
    return {fmt::format("STP blocks a port of {} for {} s when it comes up", name, stall.seconds()),
            "unless the bridge can form a loop, turn STP off (bridge_stp off)"};
  }
  if (stall.cause() == doctor::Stall::UNMONITORED_BOND)
    return {"the bond " + name + " never notices a failed link", "set miimon 100 on the bond"};
  return {fmt::format("LACP on {} notices a silent link only after {} s", name, stall.seconds()),
          stall.cause() == doctor::Stall::SLOW_LACP
              ? "set lacp_rate fast on the bond and on the switch, or add a second cluster link"
              : "add a second cluster link, or run: agentctl cluster set timing.failover_delay=5s"};
}

// An interface can cost the lease only if every link depends on it.
void check_links(const Checkup& checkup, const Findings& found) {
  for (const CheckedHost& host : checkup.hosts) {
    if (host.facts.links().empty()) continue;
    for (const doctor::Stall& stall : host.facts.links(0).stalls()) {
      const auto shares_it = [&](const doctor::ClusterLink& link) {
        return find_by(link.stalls(), &doctor::Stall::interface, stall.interface()) != nullptr;
      };
      if (!outlasts_failover(checkup, stall) || !std::ranges::all_of(host.facts.links(), shares_it))
        continue;
      const auto [text, hint] = explain_stall(stall);
      found.warn(host,
                 text + ", but a silent host's VMs fail over after " +
                     format_duration(time_until_failover(checkup)),
                 hint);
    }
  }
}

void compare_networks(const Checkup& checkup, const Findings& found) {
  std::set<std::string> names;
  for (const CheckedHost* host : hosts_for_vms(checkup)) {
    for (const doctor::GuestNetwork& network : host->facts.networks()) names.insert(network.name());
  }
  for (const std::string& name : names) {
    Comparison settings;
    for (const CheckedHost* host : hosts_for_vms(checkup)) {
      if (const auto* guest_network =
              find_by(host->facts.networks(), &doctor::GuestNetwork::name, name)) {
        settings.take(
            *host,
            (guest_network->cidr().empty() ? "no CIDR" : guest_network->cidr()) +
                (guest_network->gateway().empty() ? "" : " via " + guest_network->gateway()));
      } else if (!host->facts.networks().empty()) {
        settings.take(*host, "missing");
      }
    }
    settings.report(found, Severity::warning, "the network " + name,
                    "give it the same entry under `networks` in each agentd.yaml, and restart "
                    "agentd");
  }
}

void check_bridges(const Checkup& checkup, const Findings& found) {
  const std::vector<const CheckedHost*> hosts = hosts_for_vms(checkup);
  for (const CheckedHost* host : hosts) {
    if (host->has_answered && host->facts.networks().empty()) {
      found.warn(*host, "no network for VMs is configured",
                 "add one with: agentctl network add NAME --bridge BRIDGE");
    }
    bool lacks_bridge = false;
    for (const doctor::GuestNetwork& network : host->facts.networks()) {
      const std::string bridge =
          "the bridge " + network.bridge() + " of the network " + network.name();
      if (network.mtu() == 0) {
        lacks_bridge = true;
        found.error(*host, bridge + " does not exist",
                    "create it, or correct the network; see: agentctl network list");
      } else if (network.lacks_uplink() && hosts.size() > 1) {
        found.warn(*host, bridge + " has no uplink to the other hosts",
                   "unless the network is routed, add a network card to the bridge");
      }
      if (!network.firewall().empty()) {
        found.error(*host, network.firewall(),
                    "to keep the fix after a reboot, see \"A firewall drops bridged packets\" in "
                    "docs/troubleshooting.md");
      }
      for (const doctor::Stall& stall : network.stalls()) {
        if (stall.interface() != network.bridge() || !outlasts_failover(checkup, stall)) continue;
        const auto [text, hint] = explain_stall(stall);
        found.warn(*host, text + ", which cuts a VM off after each start and migration", hint);
      }
    }
    if (lacks_bridge) continue;  // The host's report names the missing bridge too.
    for (const std::string& fault : host->network_faults)
      found.error(*host, fault, "check the bridge, its cable and the VLANs of its switch port");
  }
  compare_networks(checkup, found);
}

// A host's firewall or route may differ from that of its guests, so a failed query proves nothing.
void check_dns(const Checkup& checkup, const Findings& found) {
  for (const CheckedHost* host : hosts_for_vms(checkup)) {
    for (const doctor::GuestNetwork& network : host->facts.networks()) {
      const std::string hint = "choose a server that the guests reach: agentctl network set " +
                               network.name() + " --dns ADDRESS";
      if (network.dns().empty() && !network.cidr().empty()) {
        found.warn(
            *host,
            "the network " + network.name() + " has no DNS server for VMs with a static address",
            hint);
      }
      for (const std::string& server : network.dns()) {
        const std::string name = "the DNS server " + server + " of the network " + network.name();
        const auto* fault = find_by(host->facts.dns_faults(), &doctor::DnsFault::server, server);
        if (const std::string why = dns_server_error(server); !why.empty()) {
          found.error(*host, name + " " + why, hint);
        } else if (fault != nullptr) {
          found.warn(*host, name + " fails a query from the host: " + fault->error(),
                     "repair it, or " + hint);
        }
      }
    }
  }
}

void check_syncs(const Checkup& checkup, const Findings& found) {
  const election::Timing& timing = checkup.timing;
  const Duration wanted =
      std::max(timing.leader_lease / syncs_per_leader_lease, sync_of_fast_profile);
  for (const CheckedHost& host : checkup.hosts) {
    std::vector<Duration> times;
    for (const std::int64_t nanoseconds : host.facts.sync_nanoseconds())
      times.emplace_back(nanoseconds);
    if (times.empty()) continue;
    std::ranges::sort(times);
    const Duration median = times[times.size() / 2], longest = times.back();
    if (median <= wanted && longest <= timing.leader_lease) continue;
    const bool is_unfit = median > timing.leader_lease || longest > timing.host_lease;
    constexpr std::chrono::milliseconds ms(1);
    found.add(is_unfit ? Severity::error : Severity::warning, {host.row.name()},
              fmt::format("a sync in {} takes {} ms, and {} ms at worst; the leases need {} ms or "
                          "less",
                          host.facts.state_directory(), median / ms, longest / ms, wanted / ms),
              "use an SSD that no busy VM shares, or raise leader_lease and host_lease with: "
              "agentctl cluster set");
  }
}

void check_space(const Checkup& checkup, const Findings& found) {
  for (const CheckedHost& host : checkup.hosts) {
    for (const SpaceShortage& shortage : host.shortages) {
      if (!shortage.is_low || host.row.witness()) continue;
      found.add(shortage.is_full ? Severity::error : Severity::warning, {host.row.name()},
                describe_shortage(shortage));
    }
    for (const doctor::FileSystem& file_system : host.facts.file_systems()) {
      if (file_system.free_bytes() >=
          std::min(low_space_bytes, low_headroom_threshold(file_system.total_bytes())))
        continue;
      found.add(file_system.free_bytes() < no_space_bytes ? Severity::error : Severity::warning,
                {host.row.name()},
                file_system.directory() + " has only " +
                    print_disk_space(file_system.free_bytes()) + " free",
                "enlarge its file system, or delete other files there");
    }
  }
}

void check_clocks(const Checkup& checkup, const Findings& found) {
  const std::string hint = "install chrony or systemd-timesyncd; see: timedatectl";
  if (!checkup.clock_problem.empty()) found.add(Severity::error, {}, checkup.clock_problem, hint);
  for (const CheckedHost& host : checkup.hosts) {
    if (host.facts.clock_unsynchronized()) found.warn(host, "the clock is not synchronized", hint);
  }
}

void check_certificates(const Checkup& checkup, const Findings& found) {
  for (const CheckedHost& host : checkup.hosts) {
    if (!host.certificate_problem.empty()) found.error(host, host.certificate_problem);
  }
}

void check_fencing(const Checkup& checkup, const Findings& found) {
  for (const std::string& text : checkup.manual_failovers)
    found.add(Severity::warning, {}, text, manual_failover_advice);
}

void check_backups(const Checkup& checkup, const Findings& found) {
  const std::vector<std::string>& names = checkup.without_backup;
  if (names.empty()) return;
  found.add(Severity::warning, {},
            abbreviate_names(names) + (names.size() == 1 ? " has" : " have") +
                " stateful VMs, but no scheduled backup",
            "add `backup` with a schedule to the manifest; see docs/guides/backups.md");
}

void check_notifications(const Checkup& checkup, const Findings& found) {
  if (!checkup.lacks_notify_target) return;
  found.add(Severity::warning, {},
            "the cluster has no notification target, so it reports a failure to nobody",
            "add one; see: agentctl notify add --help");
}

constexpr struct {
  const char* name;
  void (*run)(const Checkup&, const Findings&);  // If null, the probe's error is a warning.
  const char* failure_hint = "see: journalctl -u agentd";  // For a probe that has failed.
} checkup_table[] = {
    {"hosts", check_hosts},
    {"voters", check_voters},
    {"zones", check_zones},
    {"kvm", check_kvm},
    {"cpus", check_cpus},
    {"versions", check_versions},
    {"platform", check_platform},
    {"uuids", check_host_uuids},
    {"ports", check_ports, "check `replication.ports` in agentd.yaml, and the host's name server"},
    {"mtu", check_mtus},
    {"links", check_links, "check the host's name server"},
    {"bridges", check_bridges},
    {"dns", check_dns},
    {"sync", check_syncs, "check the disk of the state directory with dmesg and df"},
    {"space", check_space, "check the mounts of the directories `state` and `images`"},
    {"nfs", nullptr,
     "if VMs have their disks there, use NFSv4 with its default settings, because they "
     "otherwise fail over only after power fencing"},
    {"fencing", check_fencing},
    {"clocks", check_clocks},
    {"certificates", check_certificates},
    {"backups", check_backups},
    {"notifications", check_notifications},
};

}  // namespace

api::DoctorView judge_checkup(const Checkup& checkup) {
  api::DoctorView view;
  for (const auto& check : checkup_table) {
    const Findings found{view, check.name};
    if (check.run != nullptr) check.run(checkup, found);
    for (const CheckedHost& host : checkup.hosts) {
      for (const doctor::ProbeFailure& failure : host.facts.failures()) {
        if (failure.check() != check.name) continue;
        if (check.run == nullptr) {
          found.warn(host, failure.error(), check.failure_hint);
        } else {
          found.error(host, "the measurement failed: " + failure.error(), check.failure_hint);
        }
      }
    }
  }
  for (const CheckedHost& host : checkup.hosts) {
    if (host.has_answered) view.add_hosts(host.row.name());
    const bool is_known = host.row.witness() || (host.has_report && !host.platform.is_probing);
    if (!host.has_answered || !is_known) view.add_incomplete(host.row.name());
  }
  auto& rows = *view.mutable_findings();
  const auto warnings = std::stable_partition(
      rows.begin(), rows.end(), [](const auto& row) { return row.severity() == Severity::error; });
  view.set_error_count(static_cast<std::uint32_t>(warnings - rows.begin()));
  view.set_warning_count(static_cast<std::uint32_t>(rows.end() - warnings));
  return view;
}

}  // namespace cierzo::problems
