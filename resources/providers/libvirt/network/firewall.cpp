#include "resources/providers/libvirt/network/firewall.hpp"

#include <algorithm>
#include <iterator>
#include <sstream>

#include "manifests/join.hpp"
#include "resources/common/ip_address.hpp"
#include "resources/common/lookup.hpp"
#include "resources/common/text.hpp"
#include "resources/os/bridges.hpp"
#include "resources/os/files.hpp"
#include "resources/os/subprocess.hpp"

namespace cierzo::libvirt {
namespace {

constexpr std::chrono::seconds nft_limit(10), read_addresses_every(10), read_counters_every(2);
constexpr std::chrono::minutes admission_lifetime(5), drop_report_time(1);

// The lines are "host ID ADDRESS..." and "replica PORT PEER".
std::string print_filter_state(const FilterInput& input) {
  std::string text;
  for (const auto& [id, host] : input.cluster.hosts)
    text += "host " + std::to_string(id.value) + " " + manifests::join(host.reported, " ") + "\n";
  for (const auto& [port, peer] : input.replicas)
    text += "replica " + std::to_string(port) + " " + peer + "\n";
  return text;
}

void read_filter_state(const std::string& text, FilterInput& input) {
  std::istringstream lines(text);
  for (std::string line; std::getline(lines, line);) {
    std::istringstream words(line);
    std::string kind;
    std::uint32_t number = 0;
    words >> kind >> number;
    if (kind == "replica") words >> input.replicas[static_cast<std::uint16_t>(number)];
    if (kind == "host")
      input.cluster.hosts[{number}].reported.assign(std::istream_iterator<std::string>(words), {});
  }
}

// Replaces the file. Without VMs, or after an error, there is none.
void save_filter_rules(const std::string& file, const FilterInput& input) {
  if (file.empty()) return;
  // `create` fails the whole transaction if the table exists, so newer rules are never replaced.
  const std::string text =
      std::string("create table bridge ") + filter_table + "\n" + filter_ruleset(input);
  if (!input.vms.empty() && guarded([&] { write_whole_file(file, text); }).ok()) return;
  (void)guarded([&] { remove_file(file); });
}

std::string describe_failure(const ProgramResult& result) {
  return "nft failed: " + (result.timed_out ? "it timed out" : brief(result.output));
}

bool is_cloud_gateway() {
  return std::ranges::any_of(try_list_directory("/sys/class/net"), [](const auto& interface) {
    return interface.filename().string().starts_with(cloud_port_prefix);
  });
}

}  // namespace

Firewall::Firewall(const LibvirtConfig& config)
    : file_(config.state_directory + "/packet-filter"),
      shared_addresses_(config.shared_addresses),
      networks_(config.networks),
      saved_rules_file_(config.saved_rules_file),
      stored_(file_text(file_)) {
  read_filter_state(stored_, input_);
  for (const std::string& name : config.trusted_vms) input_.trusted.insert({name});
  input_.first_port = config.replication.first_port;
  input_.last_port = config.replication.last_port;
}

void Firewall::set_hosts(ProtectedHosts cluster) {
  const std::lock_guard lock(input_mutex_);
  for (auto& [id, host] : cluster.hosts) {
    if (host.reported.empty()) host.reported = input_.cluster.hosts[id].reported;
  }
  // The rules of a host whose ports are all pinned do not depend on these addresses.
  declared_ = std::exchange(cluster.instances, {});
  grouped_.reset();
  input_.cluster = std::move(cluster);
}

bool Firewall::is_unlisted_address(const std::string& address) {
  const std::lock_guard lock(input_mutex_);
  bool knows_hosts = false;
  for (const auto& [id, host] : input_.cluster.hosts) {
    if (std::ranges::count(host.configured, address) > 0) return false;
    knows_hosts = knows_hosts || !host.configured.empty();
  }
  return knows_hosts;
}

void Firewall::set_leases(Leases leases) {
  for (auto& [mac, lease] : leases) lease.seconds = 0;  // A renewal must not reload the rules.
  const std::lock_guard lock(input_mutex_);
  input_.leases = std::move(leases);
}

void Firewall::set_live_replica_ports(const std::set<std::uint16_t>& ports,
                                      Clock::time_point listed_after) {
  const std::lock_guard lock(input_mutex_);
  std::erase_if(admitted_ports_, [&](const auto& entry) {
    // The rule of a listed server ends with it, because a live migration may take the port next.
    const bool is_listed = ports.contains(entry.first) && entry.second < listed_after;
    return is_listed || entry.second + admission_lifetime < Clock::now();
  });
  std::erase_if(input_.replicas, [&](const auto& entry) {
    return !ports.contains(entry.first) && !admitted_ports_.contains(entry.first);
  });
}

void Firewall::refresh_own_addresses() {
  if (Clock::now() - addresses_read_ < read_addresses_every) return;
  addresses_read_ = Clock::now();
  std::vector<std::string> addresses = own_addresses();
  for (const std::string& text : shared_addresses_) {
    if (const auto address = parse_prefix(text)) std::erase(addresses, address->text());
  }
  const std::lock_guard lock(input_mutex_);
  if (!addresses.empty()) input_.own_addresses = std::move(addresses);
}

void Firewall::read_counters() {
  counters_read_ = Clock::now();
  const auto before = std::exchange(counters_, netfilter_.bridge_counters(filter_table));
  if (!loaded_ || counters_ == before) return;
  for (const auto& [instance, filter] : loaded_->vms) {
    const std::string name = drop_counter_name(instance);
    const auto now = counters_.find(name);
    const auto earlier = before.find(name);
    if (now != counters_.end() && now->second > (earlier == before.end() ? 0 : earlier->second))
      dropped_at_[instance] = counters_read_;
  }
}

void Firewall::add_unpinned_ports(const std::vector<NetworkConfig>& networks, FilterInput& input) {
  for (const auto& [instance, vm] : vms_) {
    UnpinnedPorts ports =
        find_unpinned_ports(vm.links, vm.filters, vm.started_with, find_value(declared_, instance));
    if (ports.links.empty() || input.trusted.contains(instance)) continue;
    if (!grouped_ || grouped_->first != networks)
      grouped_.emplace(networks, group_by_link(declared_, networks));
    for (const auto& [number, link] : ports.links) {
      if (!input.declared.contains(link)) input.declared[link] = value_or(grouped_->second, link);
    }
    input.unpinned[instance] = std::move(ports);
  }
}

// The leader must know that an idle host could not take a VM.
std::string Firewall::check_nft() {
  if (has_passed_check_) return {};
  const ProgramResult result =
      run_program({"nft", "--check", "-f", "-"}, nft_limit, filter_ruleset({}));
  has_passed_check_ = result.ok;
  return result.ok ? "" : describe_failure(result);
}

std::string Firewall::load() {
  refresh_own_addresses();
  const std::vector<NetworkConfig> networks = networks_.list();
  std::unique_lock lock(input_mutex_);
  FilterInput input = input_;
  for (const auto& [instance, vm] : vms_) input.vms[instance] = vm.filters;
  add_unpinned_ports(networks, input);
  lock.unlock();
  for (const NetworkConfig& network : networks) {
    const std::vector<std::string>& servers = network.dhcp_servers;
    input.dhcp_servers.insert(input.dhcp_servers.end(), servers.begin(), servers.end());
  }
  was_used_ = was_used_ || !input.vms.empty() || !input.replicas.empty() || is_cloud_gateway();
  if (!was_used_) return check_nft();
  // One run serves all starts that have waited for it.
  const std::optional<std::uint32_t> before = netfilter_.generation();
  if (loaded_ == input && before == generation_) return {};
  if (std::string text = print_filter_state(input); text != stored_) {
    if (guarded([&] { write_whole_file(file_, text); }).ok()) stored_ = std::move(text);
  }
  read_counters();
  std::optional<FilterInput> intact = std::exchange(loaded_, std::nullopt);
  if (!before || before != generation_) intact.reset();  // Another program may have changed them.
  const ProgramResult result =
      run_program({"nft", "-f", "-"}, nft_limit, filter_ruleset(input, intact));
  if (!result.ok) return describe_failure(result);
  if (!intact) counters_.clear();
  save_filter_rules(saved_rules_file_, input);
  loaded_ = std::move(input);
  // If another program has made a change meanwhile, the next call sees another generation.
  generation_ = before ? std::optional(*before + 1) : netfilter_.generation();
  return {};
}

void Firewall::admit(const InstanceName& instance, const Vm& vm) {
  {
    const std::lock_guard lock(input_mutex_);
    vms_[instance] = vm;
    admitted_[instance] = Clock::now();
  }
  const std::lock_guard lock(nft_mutex_);
  if (const std::string error = load(); !error.empty())
    refuse("cannot load the packet filter: " + error + "; repair nftables on this host");
}

void Firewall::readmit(const InstanceName& instance, Incarnation incarnation,
                       const PortFilters& filters) {
  {
    const std::lock_guard lock(input_mutex_);
    Vm& vm = vms_[instance];
    vm.incarnation = incarnation;
    vm.filters = filters;
    admitted_[instance] = Clock::now();
  }
  const std::lock_guard lock(nft_mutex_);
  (void)load();
}

void Firewall::admit_replica(std::uint16_t port, const std::string& peer) {
  {
    const std::lock_guard lock(input_mutex_);
    input_.replicas[port] = peer;
    admitted_ports_[port] = Clock::now();
  }
  const std::lock_guard lock(nft_mutex_);
  (void)load();
}

void Firewall::restore() {
  std::unique_lock input_lock(input_mutex_);
  // Rules that an earlier run of the agent has loaded know more than this one does yet.
  if (vms_.empty()) return;
  input_lock.unlock();
  const std::lock_guard lock(nft_mutex_);
  (void)load();
}

Firewall::State Firewall::maintain(const Vms& running) {
  {
    const std::lock_guard lock(input_mutex_);
    std::erase_if(admitted_, [](const auto& entry) {
      return entry.second + admission_lifetime < Clock::now();
    });
    std::erase_if(vms_, [&](const auto& entry) { return !admitted_.contains(entry.first); });
    for (const auto& [instance, vm] : running) {
      // The predecessor of an admitted VM may still be listed.
      Vm& known = vms_.try_emplace(instance, vm).first->second;
      if (!(vm.incarnation < known.incarnation)) known = vm;
    }
  }
  const std::lock_guard lock(nft_mutex_);
  State state;
  if (loaded_ && !loaded_->vms.empty() &&
      (Clock::now() - counters_read_ >= read_counters_every ||
       netfilter_.generation() != generation_)) {
    read_counters();
    state.restored = counters_.empty() && generation_;
  }
  state.error = load();
  std::erase_if(dropped_at_, [&](const auto& entry) {
    return entry.second + drop_report_time < Clock::now() || !running.contains(entry.first);
  });
  for (const auto& [instance, at] : dropped_at_) state.dropping.insert(instance);
  const std::lock_guard input_lock(input_mutex_);
  state.addresses = input_.own_addresses;
  return state;
}

}  // namespace cierzo::libvirt
