#include "agent/config/keys.hpp"

#include <algorithm>
#include <tuple>

#include "agent/config/address.hpp"
#include "resources/common/units.hpp"

namespace cierzo::config {
namespace {

constexpr const char* default_hypervisor = "qemu:///system";
constexpr const char* default_images = "/var/lib/cierzo/images";
constexpr const char* default_state = "/var/lib/cierzo";
constexpr const char* default_socket = "/run/cierzo/agent.sock";
constexpr const char* default_operators = "cierzo";
constexpr const char* default_guard_memory = "/run/cierzo/guard.shm";
constexpr const char* default_listen = "*:7400";
constexpr const char* default_http = "127.0.0.1:7480";
constexpr const char* default_hooks = "/etc/cierzo/hooks.d";
constexpr const char* default_autoscale_programs = "/etc/cierzo/autoscale.d";
constexpr const char* default_upgrade_program = "/etc/cierzo/upgrade";
constexpr const char* default_reboot_program = "/sbin/reboot";
constexpr std::uint32_t host_id_max = 65535;
constexpr std::uint32_t cpus_max = 65535;
constexpr std::uint32_t starts_limit = 100'000;
constexpr std::uint32_t failover_hosts_max = 1000;
constexpr Duration retention_max = std::chrono::hours(3650 * 24);

FenceDevice& fence_of(Draft& draft) {
  auto& fence = draft.hosts.back().host.fence;
  if (!fence) fence.emplace();
  return *fence;
}

// Assigns the value if it was parsed successfully.
template <class Value, class Target>
void set_if_valid(std::optional<Value> value, Target& target) {
  if (value) target = static_cast<Target>(std::move(*value));
}

std::optional<std::uint32_t> read_starts_max(const Field& field) {
  const std::optional<std::string> text = field.text();
  if (!text) return std::nullopt;
  if (is_off(*text)) return 0;
  return field.number(0, starts_limit);
}

}  // namespace

Draft empty_draft() {
  Draft draft;
  draft.config.listen = {default_listen};
  draft.config.hypervisor = default_hypervisor;
  draft.config.images = default_images;
  draft.config.state = default_state;
  draft.config.socket = default_socket;
  draft.config.operators = {default_operators};
  draft.config.virtualization = "auto";
  draft.config.guard.shared_memory = default_guard_memory;
  draft.config.http.listen = default_http;
  draft.config.hooks = default_hooks;
  draft.config.autoscale_programs = default_autoscale_programs;
  draft.config.upgrade_program = default_upgrade_program;
  draft.config.reboot_program = default_reboot_program;
  return draft;
}

void read_text(const Key& key, const std::string& text, Draft& draft,
               std::vector<manifests::Diagnostic>& errors) {
  manifests::YamlNode value;
  value.kind = manifests::YamlNode::Kind::scalar;
  value.text = text;
  key.read(draft, Field(std::string(key.path), value, errors));
}

election::Timing timing_of(const Draft& draft, const election::Timing& base) {
  election::Timing timing = base;
  if (draft.fast) timing = *draft.fast ? election::fast_timing() : election::default_timing();
  timing.heartbeat = draft.heartbeat.value_or(timing.heartbeat);
  timing.leader_lease = draft.leader_lease.value_or(timing.leader_lease);
  timing.host_lease = draft.host_lease.value_or(timing.host_lease);
  timing.answer = draft.answer.value_or(timing.answer);
  timing.drift = draft.drift.value_or(timing.drift);
  timing.guard_delay = draft.guard_delay.value_or(timing.guard_delay);
  timing.destroy_after = draft.destroy_after.value_or(timing.destroy_after);
  timing.failover_delay = draft.failover_delay.value_or(timing.failover_delay);
  return timing;
}

const std::vector<Key>& keys() {
  static const std::vector<Key> table = {
      {"host.id", "",
       "The ID of this host, from 1 to 65535, which must never change. In an election, the voter "
       "with the lowest ID is preferred as the leader.",
       [](Draft& d, const Field& f) {
         set_if_valid(f.number(1, host_id_max), d.config.self.value);
       }},
      {"host.name", "", "The name of this host. It must match the host's entry in `hosts`.",
       [](Draft& d, const Field& f) { set_if_valid(f.name(), d.config.name); }},
      {"listen", default_listen,
       "The address and port on which this agent accepts connections from other agents. The port "
       "is 7400 if you omit it. With redundant links, give a list that covers every link.",
       [](Draft& d, const Field& f) {
         if (auto all = f.addresses(); !all.empty()) d.config.listen = std::move(all);
       }},
      {"hosts[].id", "",
       "The ID of a host. `hosts` lists every host including this one, and only seeds the first "
       "start; change the members later with `agentctl host`.",
       [](Draft& d, const Field& f) {
         set_if_valid(f.number(1, host_id_max), d.hosts.back().host.id.value);
       }},
      {"hosts[].name", "", "The name of the host, which must be unique in the cluster.",
       [](Draft& d, const Field& f) { set_if_valid(f.name(), d.hosts.back().host.name); }},
      {"hosts[].address", "",
       "The address of the host's agent with an optional port, such as `10.77.0.11`, "
       "`[fd00::1]:7400` or a DNS name. For redundant links, give a list of IP addresses, in the "
       "same order of networks for every host.",
       [](Draft& d, const Field& f) {
         const std::vector<std::string> all = f.addresses();
         if (all.empty()) return;
         d.hosts.back().host.address = all.front();
         d.hosts.back().host.more_addresses.assign(all.begin() + 1, all.end());
       }},
      {"hosts[].key", "", "The public key of the host, in quotes. `agentctl keygen` prints it.",
       [](Draft& d, const Field& f) { set_if_valid(f.text(), d.hosts.back().host.key); }},
      {"hosts[].voter", "true if there are at most 7 hosts",
       "Whether the host counts toward quorum. Use an odd number of voters, at most 7.",
       [](Draft& d, const Field& f) { d.hosts.back().voter = f.boolean(); }},
      {"hosts[].fence.agent", "",
       "The fence agent that powers the host off when self-fencing is not enough, such as "
       "`fence_ipmilan` from the package fence-agents. Omit `fence` for a host without power "
       "fencing.",
       [](Draft& d, const Field& f) { set_if_valid(f.text(), fence_of(d).agent); }},
      {"hosts[].fence.options", "none",
       "The options of the fence agent, such as `{ip: 192.0.2.21, username: cierzo}`. Give the "
       "password through `passwd_file` or `passwd_script`, and an SNMP community through "
       "`community_file`.",
       [](Draft& d, const Field& f) { fence_of(d).options = f.mapping(); }},
      {"hosts[].witness", "false",
       "Whether the host is a witness, a voter that runs no VMs and needs no libvirt. A witness "
       "lets a two-host cluster keep quorum when one host fails.",
       [](Draft& d, const Field& f) { set_if_valid(f.boolean(), d.hosts.back().host.witness); }},
      {"secret_key_file", "",
       "The file with this host's secret key, which must have mode 0600. `agentctl keygen` creates "
       "it.",
       [](Draft& d, const Field& f) { set_if_valid(f.absolute_path(), d.config.secret_key_file); }},
      {"hypervisor", default_hypervisor, "The libvirt URI of this host's hypervisor.",
       [](Draft& d, const Field& f) { set_if_valid(f.text(), d.config.hypervisor); }, Home::file,
       Audience::tests},
      {"images", default_images,
       "The directory of the base images that manifests name without a path.",
       [](Draft& d, const Field& f) { set_if_valid(f.absolute_path(), d.config.images); }},
      {"networks[].name", "",
       "The name of a guest network. The `interfaces` of a manifest refer to it.",
       [](Draft& d, const Field& f) { set_if_valid(f.name(), d.config.networks.back().name); }},
      {"networks[].cidr", "none",
       "The address range of the network, such as `10.78.0.0/16` or `fd00:78::/64`. An interface "
       "is "
       "attached to the network that contains its static address. Without a range, the network has "
       "only DHCP and unmanaged interfaces.",
       [](Draft& d, const Field& f) { set_if_valid(f.text(), d.config.networks.back().cidr); }},
      {"networks[].bridge", "", "The bridge that connects VMs to the network on this host.",
       [](Draft& d, const Field& f) { set_if_valid(f.text(), d.config.networks.back().bridge); }},
      {"networks[].gateway", "none", "The default gateway of the guests in the network.",
       [](Draft& d, const Field& f) { set_if_valid(f.text(), d.config.networks.back().gateway); }},
      {"networks[].dns", "none",
       "The DNS server of the guests in the network, or a list of servers.",
       [](Draft& d, const Field& f) { d.config.networks.back().dns = f.texts(); }},
      {"networks[].vlan", "none",
       "The VLAN tag of the network's interfaces, from 1 to 4094. The bridge must filter VLANs.",
       [](Draft& d, const Field& f) {
         d.config.networks.back().vlan = static_cast<int>(f.number(1, vlan_max).value_or(0));
       }},
      {"networks[].dhcp_servers", "none",
       "The IPv4 address, or list of addresses, from which the guests may get DHCP replies: those "
       "of the servers, or of their relays. `ip: dhcp` requires it.",
       [](Draft& d, const Field& f) { d.config.networks.back().dhcp_servers = f.texts(); }},
      {"networks[].range", "none",
       "The IPv4 addresses that `agentctl create` gives to new VMs, such as `10.78.1.100-199`.",
       [](Draft& d, const Field& f) { set_if_valid(f.text(), d.config.networks.back().range); }},
      {"networks[].cluster", "false",
       "Whether the entry applies only to the first start. The cluster then stores it, and "
       "`agentctl network set` changes it. "
       "Any other entry is a network of this host alone, or gives this host's bridge for the "
       "cluster's network of that name.",
       [](Draft& d, const Field& f) {
         set_if_valid(f.boolean(), d.config.networks.back().of_cluster);
       }},
      {"networks[].probe", "true",
       "Whether the host monitors the network: its uplink, and its VMs and gateway with ARP "
       "probes. Turn it off if "
       "the bridge's own interface is not in the guests' VLAN, or if a filter drops the probes.",
       [](Draft& d, const Field& f) { set_if_valid(f.boolean(), d.config.networks.back().probe); }},
      {"filter.trusted_vms", "none",
       "The instance, or list of instances, that the packet filter lets reach the hosts' ports for "
       "agents and replicas, such as a router between the hosts. They may also be among the "
       "`dhcp_servers`. Set it on every host that can run them.",
       [](Draft& d, const Field& f) { d.config.trusted_vms = f.texts(); }},
      {"filter.shared_addresses", "none",
       "The IP address, or list of addresses, that this host has at times and that a VM may take "
       "over, such as a virtual IP. No VM can use any other address of a host.",
       [](Draft& d, const Field& f) { d.config.shared_addresses = f.texts(); }},
      {"capacity.memory", "the host's memory minus reserved_memory",
       "The total memory that VMs may use on this host, such as `2 GiB`.",
       [](Draft& d, const Field& f) { d.config.capacity.memory_kib = f.memory_kib(); }},
      {"capacity.cpus", "8 per host CPU that is not reserved",
       "The total number of virtual CPUs that VMs may have on this host.",
       [](Draft& d, const Field& f) {
         set_if_valid(f.number(1, cpus_max), d.config.capacity.cpus);
       }},
      {"capacity.reserved_memory",
       "512 MiB or 3% of the memory, whichever is more; 25% below 2 GiB",
       "The memory that is reserved for the host itself. It cannot be combined with "
       "`capacity.memory`.",
       [](Draft& d, const Field& f) { d.config.capacity.reserved_memory_kib = f.memory_kib(0); }},
      {"capacity.reserved_cpus", "0",
       "The number of CPUs that are reserved for the host itself. It cannot be combined with "
       "`capacity.cpus`.",
       [](Draft& d, const Field& f) {
         set_if_valid(f.number(0, cpus_max), d.config.capacity.reserved_cpus);
       }},
      {"state", default_state,
       "The directory for this host's votes, its copy of the catalog, the events and the local VM "
       "disks. Never restore `state.db` in it from a backup.",
       [](Draft& d, const Field& f) { set_if_valid(f.absolute_path(), d.config.state); }},
      {"socket", default_socket, "The path of the control socket that `agentctl` connects to.",
       [](Draft& d, const Field& f) { set_if_valid(f.absolute_path(), d.config.socket); }},
      {"control.admins", "none",
       "The group, or list of groups, with full access to the control socket. Members can become "
       "root on every host of the cluster.",
       [](Draft& d, const Field& f) { d.config.admins = f.texts(); }},
      {"control.operator_directories", "none",
       "The directory, or list of directories, from which operators may take images and shared "
       "disks, besides the images in `images`. Only root may be able to write to them. Set the "
       "same list on every voter.",
       [](Draft& d, const Field& f) { d.config.operator_directories = f.texts(); }},
      {"control.operators", "cierzo, if that group exists",
       "The group, or list of groups, whose members run resources and enter guests on every host "
       "of the cluster, but cannot become root on a host.",
       [](Draft& d, const Field& f) {
         d.config.operators = f.texts();
         d.config.operators_given = true;
       }},
      {"control.readers", "none",
       "The group, or list of groups, with read-only access to the control socket, for example to "
       "status, events and plans.",
       [](Draft& d, const Field& f) { d.config.readers = f.texts(); }},
      {"http.listen", default_http,
       "The address and port of the web page, the metrics and the HTTP API, or `off`. Any address "
       "other than loopback requires `http.certificate` and `http.key`, and clients there need a "
       "login or a token. `cluster init` and `host join` set it to all addresses.",
       [](Draft& d, const Field& f) { set_if_valid(f.text(), d.config.http.listen); }},
      {"http.certificate", "none", "The PEM file with the TLS certificate and its chain.",
       [](Draft& d, const Field& f) {
         set_if_valid(f.absolute_path(), d.config.http.certificate);
       }},
      {"http.key", "none",
       "The PEM file with the certificate's private key, which must have mode 0600.",
       [](Draft& d, const Field& f) { set_if_valid(f.absolute_path(), d.config.http.key); }},
      {"http.anonymous", "true on loopback, otherwise false",
       "Whether local clients may read the status and the metrics without a token. `agentctl token "
       "create` makes tokens.",
       [](Draft& d, const Field& f) { set_if_valid(f.boolean(), d.config.http.anonymous); }},
      {"http.names", "none",
       "The DNS name, or list of names, under which browsers may reach the web page. `localhost` "
       "and IP addresses are always accepted, and so is any name if the listener has TLS and no "
       "anonymous access. Login links and lab cards use the first name.",
       [](Draft& d, const Field& f) { d.config.http.names = f.texts(); }},
      {"hooks", default_hooks,
       "The directory of programs that run on events: this host gains or loses the leadership, a "
       "host is lost, a VM is replaced, or a circuit breaker opens.",
       [](Draft& d, const Field& f) { set_if_valid(f.absolute_path(), d.config.hooks); }},
      {"autoscale_programs", default_autoscale_programs,
       "The directory of the programs that `autoscale.program` in a manifest can name. Install "
       "them on every voter, because the leader runs them.",
       [](Draft& d, const Field& f) {
         set_if_valid(f.absolute_path(), d.config.autoscale_programs);
       }},
      {"upgrade.program", default_upgrade_program,
       "The program that `agentctl host upgrade` runs on this host. Only root may be able to "
       "change it.",
       [](Draft& d, const Field& f) { set_if_valid(f.absolute_path(), d.config.upgrade_program); }},
      {"upgrade.reboot_program", default_reboot_program,
       "The program with which `agentctl host upgrade` reboots this host.",
       [](Draft& d, const Field& f) { set_if_valid(f.absolute_path(), d.config.reboot_program); },
       Home::file, Audience::tests},
      {"guard.shared_memory", default_guard_memory,
       "The file through which the agent shares the host lease with the guard, the self-fencing "
       "watchdog. It must match `cierzo-guard --shared-memory`.",
       [](Draft& d, const Field& f) {
         set_if_valid(f.absolute_path(), d.config.guard.shared_memory);
       },
       Home::file, Audience::tests},
      {"guard.program", "none",
       "The path of `cierzo-guard`, if the agent should start it. Leave it unset where systemd "
       "starts the guard.",
       [](Draft& d, const Field& f) { set_if_valid(f.absolute_path(), d.config.guard.program); },
       Home::file, Audience::tests},
      {"guard.require", "true",
       "Whether this host runs VMs only while its guard is running. `false` disables self-fencing, "
       "so a network partition can make a VM run twice (split brain).",
       [](Draft& d, const Field& f) { set_if_valid(f.boolean(), d.config.guard.require); }},
      {"timing.profile", "default",
       "The set of default timeouts: `default`, or `fast` for quicker failover on a quiet network. "
       "Setting it replaces the timeouts that are not given with it.",
       [](Draft& d, const Field& f) {
         d.fast = f.one_of({"default", "fast"}) == "fast";
       },
       Home::timing},
      {"timing.heartbeat", "100ms (fast: 20ms)", "The interval between the leader's heartbeats.",
       [](Draft& d, const Field& f) { d.heartbeat = f.duration(); }, Home::timing},
      {"timing.leader_lease", "500ms (fast: 100ms)",
       "How long the leader may act without a new acknowledgment from a quorum, and so how long an "
       "election waits after the leader fails. It must be at least three heartbeats.",
       [](Draft& d, const Field& f) { d.leader_lease = f.duration(); }, Home::timing},
      {"timing.host_lease", "2s (fast: 400ms)",
       "How long a host may run VMs without contact to the leader before self-fencing pauses them, "
       "and so how long a failover waits. It must be at least three times `leader_lease`.",
       [](Draft& d, const Field& f) { d.host_lease = f.duration(); }, Home::timing},
      {"timing.answer_timeout", "25ms (fast: 5ms)",
       "How long a candidate in an election waits for voters with lower IDs to answer. It must be "
       "at most a quarter of `leader_lease`.",
       [](Draft& d, const Field& f) { d.answer = f.duration(); }, Home::timing},
      {"timing.clock_drift", "1%",
       "The largest difference between the clock rates of two hosts that the leases allow for. It "
       "cannot be changed after the cluster is created.",
       [](Draft& d, const Field& f) { d.drift = f.share(); }, Home::timing},
      {"timing.guard_delay", "50ms",
       "The longest time that the guard may need to pause the VMs after the host lease expires. "
       "Failover waits this much longer.",
       [](Draft& d, const Field& f) { d.guard_delay = f.duration(); }, Home::timing},
      {"timing.destroy_after", "5s (fast: 2s)",
       "How long after its lease expires a host kills its paused VMs that have shared disks. Their "
       "failover waits for this; the value can later be raised but not lowered.",
       [](Draft& d, const Field& f) { d.destroy_after = f.duration(); }, Home::timing},
      {"timing.failover_delay", "5s (fast: 0s)",
       "How long the VMs of a lost host wait for it before they boot elsewhere. They resume if the "
       "host returns in that time. A role can set its own `failover_delay`.",
       [](Draft& d, const Field& f) { d.failover_delay = f.duration(); }, Home::timing},
      {"timing.resync_interval", "30s",
       "How often the leader compares the desired and the observed state even if no change was "
       "reported. Less than a second counts as one.",
       [](Draft& d, const Field& f) {
         const auto interval = f.duration();
         if (interval)
           d.policy.resync_interval = std::max<Duration>(*interval, std::chrono::seconds(1));
       },
       Home::catalog, Audience::tests},
      {"recovery.mass_failure_threshold", "50%",
       "Mass-failure protection stops failover while more than this share of the hosts is lost or "
       "unreachable. `off` or 100% disables the protection.",
       [](Draft& d, const Field& f) {
         if (const auto text = f.text())
           set_if_valid(is_off(*text) ? std::optional(1.0) : f.share(),
                        d.policy.mass_failure_share);
       },
       Home::catalog},
      {"recovery.max_concurrent_starts", "0",
       "The largest number of VMs in the cluster that may be starting or booting at once. `off` or "
       "0 "
       "means no limit.",
       [](Draft& d, const Field& f) { set_if_valid(read_starts_max(f), d.policy.starts_max); },
       Home::catalog},
      {"recovery.max_concurrent_starts_per_host", "8",
       "The largest number of VMs on one host that may be starting or booting at once. A boot "
       "counts for at most 30 s. `off` or 0 means no limit.",
       [](Draft& d, const Field& f) { set_if_valid(read_starts_max(f), d.policy.host_starts_max); },
       Home::catalog},
      {"recovery.evacuate_degraded_hosts", "true",
       "Whether replicas and VMs move off a degraded host automatically, and very slow replicas "
       "are dropped.",
       [](Draft& d, const Field& f) {
         set_if_valid(f.boolean(), d.policy.evacuates_degraded_hosts);
       },
       Home::catalog},
      {"recovery.failover_capacity", "auto",
       "The number of host failures for which the other hosts should have free capacity (N+1). "
       "`agentctl status`, `plan` and `apply` warn if they do not. Replicas reserve memory for "
       "that many failures, and at least for one. `auto` is 1 with three or more hosts, and "
       "otherwise 0.",
       [](Draft& d, const Field& f) {
         d.policy.failover_hosts.reset();
         if (f.text() != "auto")
           set_if_valid(f.number(0, failover_hosts_max), d.policy.failover_hosts);
       },
       Home::catalog},
      {"recovery.hung_disk_timeout", "30s",
       "How long a host's disk may complete no write before its VMs fail over to their "
       "replicas. It must be at least 10s. With `off`, they wait for the disk.",
       [](Draft& d, const Field& f) {
         d.policy.hung_disk_timeout = {};
         if (!is_off(f.text().value_or(""))) set_if_valid(f.duration(), d.policy.hung_disk_timeout);
       },
       Home::catalog},
      {"recovery.boot_grace_period", "1m",
       "How long the cluster waits for a host after its shutdown, a full-cluster outage or a loss "
       "of quorum. After that its "
       "stateless VMs restart elsewhere on empty disks, and its stateful VMs without a replica "
       "keep waiting.",
       [](Draft& d, const Field& f) { set_if_valid(f.duration(), d.policy.boot_grace_period); },
       Home::catalog},
      {"retention.period", "7d",
       "How long a host keeps a superseded disk before it deletes it, such as `30m`, `12h` or "
       "`7d`.",
       [](Draft& d, const Field& f) {
         d.policy.retention_period = f.duration(retention_max).value_or(retention_max);
       },
       Home::catalog},
      {"retention.min_free", "10% of the file system, at most 20 GiB",
       "The free disk space below which retained stateless disks are deleted early, oldest first. "
       "Spare copies follow, but no other stateful disks. `off` or 0 means no minimum.",
       [](Draft& d, const Field& f) {
         const auto text = f.text();
         if (!text) return;
         const auto kib = is_off(*text) ? std::optional<std::uint64_t>(0) : f.memory_kib(0);
         if (kib) d.config.retention_min_free = *kib * 1024;
       }},
      {"bandwidth_limit", "half of the link's speed",
       "The most data per second that image copies, resyncs and backups together send from this "
       "host, such as `200 MiB/s` or `1 Gbit/s`, or `off`. It receives as much. Live migrations, "
       "restores "
       "and the VMs' own writes are not limited.",
       [](Draft& d, const Field& f) { d.config.bandwidth_limit = f.rate(); }},
      {"migration.shutdown_time", "5m",
       "How long this host live-migrates its VMs when it is powered off or rebooted. The VMs that "
       "have not left by then are shut down.",
       [](Draft& d, const Field& f) {
         set_if_valid(f.duration(), d.config.shutdown_migration_time);
       }},
      {"migration.link", "0",
       "The cluster link that carries live migrations and image copies from this host, counted "
       "from 0. While it is down, another link does.",
       [](Draft& d, const Field& f) {
         set_if_valid(f.number(0, links_max - 1), d.config.migration_link);
       }},
      {"replication.link", "0",
       "The cluster link that carries replicated disks from this host, counted from 0. While it "
       "is down, new replicas use another link.",
       [](Draft& d, const Field& f) {
         set_if_valid(f.number(0, links_max - 1), d.config.replication_link);
       }},
      {"replication.scrub_rate_limit", "50 MiB/s",
       "The most data per second that a scrub reads on this host, or `off`.",
       [](Draft& d, const Field& f) { set_if_valid(f.rate(), d.config.replication.scrub_rate); }},
      {"replication.ports", "7700-7899",
       "The TCP ports on which this host receives replicated disks and live migrations. Each "
       "replica or migration takes one.",
       [](Draft& d, const Field& f) {
         ReplicationConfig& to = d.config.replication;
         if (const auto range = f.port_range()) std::tie(to.first_port, to.last_port) = *range;
       }},
      {"storage.classes", "none",
       "Further places for disks, as a mapping of the names of storage classes to mount points, "
       "such as `{hdd: /mnt/hdd}`.",
       [](Draft& d, const Field& f) { d.config.storage_classes = f.class_directories(); }},
      {"storage.shared", "none",
       "A device, file or directory, or a list of them, that is the same storage on every host. "
       "Set it where Cierzo cannot detect this, for example for DRBD.",
       [](Draft& d, const Field& f) { d.config.shared_storage = f.texts(); }},
      {"ceph.monitors", "",
       "The addresses of the Ceph monitors, each with an optional port. Omit `ceph` on a host that "
       "runs no VMs with `disk_mode: rbd`.",
       [](Draft& d, const Field& f) { d.config.ceph.monitors = f.texts(); }},
      {"ceph.pool", "", "The Ceph pool of the RBD disks. Set the same pool on every host.",
       [](Draft& d, const Field& f) { set_if_valid(f.name(), d.config.ceph.pool); }},
      {"ceph.user", "cierzo", "The Ceph user, without `client.`.",
       [](Draft& d, const Field& f) { set_if_valid(f.name(), d.config.ceph.user); }},
      {"ceph.keyring", "/etc/ceph/ceph.client.USER.keyring",
       "The keyring with the key of the Ceph user, as `ceph auth get` writes it. Only root needs "
       "to read it.",
       [](Draft& d, const Field& f) { set_if_valid(f.absolute_path(), d.config.ceph.keyring); }},
      {"ceph.prefix", "cierzo",
       "The start of the names of this cluster's RBD images. Set the same prefix on every host, "
       "and different ones for clusters that share a pool.",
       [](Draft& d, const Field& f) { set_if_valid(f.name(), d.config.ceph.prefix); }},
      {"types", "none",
       "A directory of custom resource types, or a list of them. The built-in types and "
       "`/etc/cierzo/types` are always searched.",
       [](Draft& d, const Field& f) { d.types = f.texts(); }},
      {"virtualization", "auto",
       "How this host runs VMs: `kvm`, `qemu` for emulation, or `auto` to use KVM where it is "
       "available.",
       [](Draft& d, const Field& f) {
         set_if_valid(f.one_of({"auto", "kvm", "qemu"}), d.config.virtualization);
       }},
      {"log.level", "info", "The lowest level that is logged: `info`, `warning` or `error`.",
       [](Draft& d, const Field& f) {
         const auto level = f.one_of({"info", "warning", "error"});
         if (level == "warning") d.config.log_level = LogLevel::warning;
         if (level == "error") d.config.log_level = LogLevel::error;
       }},
  };
  return table;
}

}  // namespace cierzo::config
