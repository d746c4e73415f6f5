#include "agent/config/keys.hpp"

namespace cierzo::config {
namespace {

constexpr const char* default_hypervisor = "qemu:///system";
constexpr const char* default_images = "/var/lib/cierzo/images";
constexpr const char* default_state = "/var/lib/cierzo";
constexpr const char* default_socket = "/run/cierzo/agent.sock";
constexpr const char* default_operators = "cierzo";
constexpr const char* default_guard_page = "/run/cierzo/guard.shm";
constexpr const char* default_listen = "*:7400";
constexpr const char* default_http = "127.0.0.1:7480";
constexpr const char* default_hooks = "/etc/cierzo/hooks.d";
constexpr std::uint32_t host_id_most = 65535;
constexpr std::uint32_t cpus_most = 65535;
constexpr std::uint32_t starts_most = 100'000;
constexpr std::uint32_t reserve_most = 1000;
constexpr Duration retention_most = std::chrono::hours(3650 * 24);

FenceDevice& fence_of(Draft& draft) {
  auto& fence = draft.hosts.back().host.fence;
  if (!fence) fence.emplace();
  return *fence;
}

// Keeps what could be read.
template <class Value, class Target>
void keep(std::optional<Value> value, Target& target) {
  if (value) target = std::move(*value);
}

std::optional<int> count(const Field& field, std::uint32_t least, std::uint32_t most) {
  const auto number = field.number(least, most);
  return number ? std::optional(static_cast<int>(*number)) : std::nullopt;
}

}  // namespace

Draft empty_draft() {
  Draft draft;
  draft.config.listen = default_listen;
  draft.config.hypervisor = default_hypervisor;
  draft.config.images = default_images;
  draft.config.state = default_state;
  draft.config.socket = default_socket;
  draft.config.operators = {default_operators};
  draft.config.virtualization = "auto";
  draft.config.guard.shared_memory = default_guard_page;
  draft.config.http.listen = default_http;
  draft.config.hooks = default_hooks;
  draft.config.resync_interval = std::chrono::seconds(30);
  return draft;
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
  return timing;
}

const std::vector<Key>& keys() {
  static const std::vector<Key> table = {
      {"host.id", "", "number of this host, 1 or more, its own for ever; the lowest leads",
       [](Draft& d, const Field& f) { keep(f.number(1, host_id_most), d.config.self.value); }},
      {"host.name", "", "name of this host, as in hosts[]",
       [](Draft& d, const Field& f) { keep(f.name(), d.config.name); }},
      {"listen", default_listen,
       "address[:port] where other agents reach this one; port 7400 unless given",
       [](Draft& d, const Field& f) { keep(f.text(), d.config.listen); }},
      {"hosts[].id", "",
       "every host of the cluster, this one included: its number. Seeds the first start only",
       [](Draft& d, const Field& f) {
         keep(f.number(1, host_id_most), d.hosts.back().host.id.value);
       }},
      {"hosts[].name", "", "its name",
       [](Draft& d, const Field& f) { keep(f.name(), d.hosts.back().host.name); }},
      {"hosts[].address", "",
       "address[:port] where its agent listens: 10.77.0.11, [fd00::1]:7400, a host name",
       [](Draft& d, const Field& f) { keep(f.text(), d.hosts.back().host.address); }},
      {"hosts[].key", "", "its public key, quoted: agentctl keygen prints it",
       [](Draft& d, const Field& f) { keep(f.text(), d.hosts.back().host.key); }},
      {"hosts[].voter", "true up to 7 hosts",
       "whether it votes: an odd number should, 3 to 7 of a large cluster",
       [](Draft& d, const Field& f) { d.hosts.back().voter = f.boolean(); }},
      {"hosts[].fence.agent", "",
       "program that cuts its power when its loss must be proved, of the package fence-agents: "
       "fence_ipmilan",
       [](Draft& d, const Field& f) { keep(f.text(), fence_of(d).agent); }},
      {"hosts[].fence.options", "none",
       "what that program is told, as {ip: 192.0.2.21, username: cierzo}; the password by "
       "passwd_script or passwd_file",
       [](Draft& d, const Field& f) { fence_of(d).options = f.mapping(); }},
      {"hosts[].witness", "false",
       "a voter that runs no VMs, and needs no libvirt: makes a cluster of two hosts safe",
       [](Draft& d, const Field& f) { keep(f.boolean(), d.hosts.back().host.witness); }},
      {"secret_key_file", "",
       "file with this host's secret key, mode 0600: agentctl keygen makes it",
       [](Draft& d, const Field& f) { keep(f.absolute_path(), d.config.secret_key_file); }},
      {"hypervisor", default_hypervisor, "libvirt URI",
       [](Draft& d, const Field& f) { keep(f.text(), d.config.hypervisor); }},
      {"images", default_images, "folder of the images that manifests name without a path",
       [](Draft& d, const Field& f) { keep(f.absolute_path(), d.config.images); }},
      {"networks[].name", "", "networks that guests are attached to: a name for people",
       [](Draft& d, const Field& f) { keep(f.name(), d.config.networks.back().name); }},
      {"networks[].cidr", "", "the addresses it holds: 10.78.0.0/16",
       [](Draft& d, const Field& f) { keep(f.text(), d.config.networks.back().cidr); }},
      {"networks[].bridge", "", "bridge of this host",
       [](Draft& d, const Field& f) { keep(f.text(), d.config.networks.back().bridge); }},
      {"networks[].gateway", "none", "default gateway of the guests",
       [](Draft& d, const Field& f) { keep(f.text(), d.config.networks.back().gateway); }},
      {"networks[].dns", "none", "name servers of the guests; a list or one",
       [](Draft& d, const Field& f) { d.config.networks.back().dns = f.texts(); }},
      {"capacity.memory", "all that the host does not keep for itself",
       "memory that instances may use in all: KiB, or with a unit: 2 GiB",
       [](Draft& d, const Field& f) { d.config.capacity.memory_kib = f.memory_kib(); }},
      {"capacity.cpus", "eight for each that the host has, since VMs share them",
       "virtual CPUs that instances may have in all",
       [](Draft& d, const Field& f) { keep(count(f, 1, cpus_most), d.config.capacity.cpus); }},
      {"capacity.reserved_memory",
       "512 MiB, or a twentieth of the host's where that is more; below 2 GiB a quarter",
       "memory that the host keeps for itself: VMs may use the rest; 0: they may use all of it",
       [](Draft& d, const Field& f) { d.config.capacity.reserved_memory_kib = f.memory_kib(0); }},
      {"capacity.reserved_cpus", "0",
       "processors that the host keeps for itself: they do not count for VMs",
       [](Draft& d, const Field& f) {
         keep(count(f, 0, cpus_most), d.config.capacity.reserved_cpus);
       }},
      {"state", default_state, "folder of this host's state; what it promised is in it",
       [](Draft& d, const Field& f) { keep(f.absolute_path(), d.config.state); }},
      {"socket", default_socket, "the control socket, for agentctl",
       [](Draft& d, const Field& f) { keep(f.absolute_path(), d.config.socket); }},
      {"control.operators", "cierzo, where there is such a group",
       "groups whose members may use all of the control socket, as root may; a list or one. With "
       "it "
       "they control every host of the cluster",
       [](Draft& d, const Field& f) {
         d.config.operators = f.texts();
         d.config.operators_given = true;
       }},
      {"control.readers", "none",
       "groups whose members may see status, events and plans there; a list or one",
       [](Draft& d, const Field& f) { d.config.readers = f.texts(); }},
      {"http.listen", default_http,
       "address[:port] of the page, /metrics and the API; off: nowhere. Other than loopback needs "
       "certificate, key and tokens",
       [](Draft& d, const Field& f) { keep(f.text(), d.config.http.listen); }},
      {"http.certificate", "none", "its certificate for TLS, with the chain: a PEM file",
       [](Draft& d, const Field& f) { keep(f.absolute_path(), d.config.http.certificate); }},
      {"http.key", "none", "the certificate's key: a PEM file, mode 0600",
       [](Draft& d, const Field& f) { keep(f.absolute_path(), d.config.http.key); }},
      {"http.tokens", "none: everybody reads, nobody changes anything",
       "file, mode 0600, of who may ask: 'reader SECRET' or 'operator SECRET' a line",
       [](Draft& d, const Field& f) { keep(f.absolute_path(), d.config.http.tokens); }},
      {"http.names", "none",
       "names by which browsers reach it, beside localhost and addresses; a list or one",
       [](Draft& d, const Field& f) { d.config.http.names = f.texts(); }},
      {"hooks", default_hooks,
       "folder of programs that run when this host leads or leads no more, a host is lost, an "
       "instance replaced, a breaker opens",
       [](Draft& d, const Field& f) { keep(f.absolute_path(), d.config.hooks); }},
      {"guard.shared_memory", default_guard_page,
       "file that it shares with its guard: cierzo-guard --shared-memory",
       [](Draft& d, const Field& f) { keep(f.absolute_path(), d.config.guard.shared_memory); }},
      {"guard.program", "none: systemd starts it",
       "path of cierzo-guard, for the agent to start where nothing else does",
       [](Draft& d, const Field& f) { keep(f.absolute_path(), d.config.guard.program); }},
      {"guard.require", "true",
       "whether VMs run here only under a live guard; false: two copies of a VM may run at once",
       [](Draft& d, const Field& f) { keep(f.boolean(), d.config.guard.require); }},
      {"timing.profile", "default",
       "what a new cluster begins with, later: agentctl cluster timing. default, or fast for a "
       "quiet "
       "network: replaces a lost host's VMs sooner",
       [](Draft& d, const Field& f) {
         d.fast = f.one_of({"default", "fast"}) == "fast";
       }},
      {"timing.heartbeat", "100ms (fast: 20ms)", "pause between two heartbeats of the leader",
       [](Draft& d, const Field& f) { d.heartbeat = f.duration(); }},
      {"timing.leader_lease", "500ms (fast: 100ms)", "how long a vote binds: at least 3 heartbeats",
       [](Draft& d, const Field& f) { d.leader_lease = f.duration(); }},
      {"timing.host_lease", "2s (fast: 400ms)",
       "how long a host may run VMs without the leader: at least 3 leases",
       [](Draft& d, const Field& f) { d.host_lease = f.duration(); }},
      {"timing.answer_timeout", "25ms (fast: 5ms)", "how long a candidate waits for a better one",
       [](Draft& d, const Field& f) { d.answer = f.duration(); }},
      {"timing.clock_drift", "1%",
       "bound on how much faster one host's clock may run than another's",
       [](Draft& d, const Field& f) { d.drift = f.share(); }},
      {"timing.guard_delay", "50ms", "bound on how late the guard pauses VMs",
       [](Draft& d, const Field& f) { d.guard_delay = f.duration(); }},
      {"timing.destroy_after", "5s (fast: 2s)",
       "how long after its permit a host kills paused VMs on shared disks",
       [](Draft& d, const Field& f) { d.destroy_after = f.duration(); }},
      {"timing.resync_interval", "30s",
       "how often the leader looks at everything again, as a safety net",
       [](Draft& d, const Field& f) { keep(f.duration(), d.config.resync_interval); }},
      {"recovery.mass_failure_threshold", "50%",
       "with more than this share of the hosts lost or suspect nothing is replaced; the same on "
       "every host",
       [](Draft& d, const Field& f) { keep(f.share(), d.config.mass_failure_share); }},
      {"recovery.max_concurrent_starts", "0",
       "how many VMs of the cluster may be starting or booting at once; 0: any number",
       [](Draft& d, const Field& f) { keep(count(f, 0, starts_most), d.config.starts_max); }},
      {"recovery.failover_capacity", "1 from 3 hosts on, else 0",
       "hosts whose loss the others are to have room for: status, plan and apply warn where they "
       "have not",
       [](Draft& d, const Field& f) { keep(count(f, 0, reserve_most), d.config.reserve); }},
      {"recovery.boot_grace_period", "1m",
       "after a power cut of all hosts: how long one that was there may take to boot, before what "
       "it ran restarts elsewhere on empty disks; stateful VMs wait until it is back",
       [](Draft& d, const Field& f) { keep(f.duration(), d.config.boot_grace_period); }},
      {"retention.period", "7d", "how long this host keeps a superseded disk, with m, h or d",
       [](Draft& d, const Field& f) {
         keep(f.duration(retention_most), d.config.retention.period);
       }},
      {"retention.min_free", "a tenth of the file system, at most 20 GiB",
       "with less space free for disks, retained stateless disks are deleted early, oldest first",
       [](Draft& d, const Field& f) {
         if (const auto kib = f.memory_kib(0)) d.config.retention.min_free = *kib * 1024;
       }},
      {"storage.shared", "none",
       "devices, files or directories that are the same storage on every host, where Cierzo cannot "
       "detect that (DRBD, for example); a list or one",
       [](Draft& d, const Field& f) { d.config.shared_storage = f.texts(); }},
      {"types", "none",
       "folders of further types, beside the built-in ones and /etc/cierzo/types; a list or one",
       [](Draft& d, const Field& f) { d.types = f.texts(); }},
      {"virtualization", "auto", "auto, kvm or qemu (emulation): what this host's VMs run on",
       [](Draft& d, const Field& f) {
         keep(f.one_of({"auto", "kvm", "qemu"}), d.config.virtualization);
       }},
      {"log.level", "info", "debug, info, warning or error",
       [](Draft& d, const Field& f) {
         const auto level = f.one_of({"debug", "info", "warning", "error"});
         if (level == "debug") d.config.log_level = LogLevel::debug;
         if (level == "warning") d.config.log_level = LogLevel::warning;
         if (level == "error") d.config.log_level = LogLevel::error;
       }},
  };
  return table;
}

}  // namespace cierzo::config
