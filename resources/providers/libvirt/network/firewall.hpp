// Keeps the nftables rules of resources/filter/ruleset.hpp in force on this host. A host without
// VMs and replicas only checks that it could load them. Any thread may use it; calls block while
// nft runs, unless they say otherwise.
#pragma once
#include <chrono>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "resources/filter/ruleset.hpp"
#include "resources/os/netfilter.hpp"
#include "resources/providers/libvirt/factory.hpp"

namespace cierzo::libvirt {

class Firewall {
 public:
  struct Vm {
    Incarnation incarnation;
    PortFilters filters;
    PortLinks links{};
    InstanceAddresses started_with{};
  };
  using Vms = std::map<InstanceName, Vm>;

  // Reads what an earlier run of the agent knew of the hosts and the replicas, so that the rules
  // are complete before there is a leader.
  explicit Firewall(const LibvirtConfig& config);

  // Loads the rules of a VM before its tap devices exist. Throws Refused if that fails.
  void admit(const InstanceName& instance, const Vm& vm);
  // These two load the new filters of a running VM, and the rule of a replica's port before that is
  // opened. maintain() reports a failure.
  void readmit(const InstanceName& instance, Incarnation incarnation, const PortFilters& filters);
  void admit_replica(std::uint16_t port, const std::string& peer);

  // These setters do not block. The change takes effect with the next call that loads the rules.
  void set_hosts(ProtectedHosts cluster);
  void set_leases(Leases leases);
  // `ports` are those of the servers in a listing that was made after `listed_after`.
  void set_live_replica_ports(const std::set<std::uint16_t>& ports,
                              std::chrono::steady_clock::time_point listed_after);

  // True if no agent has this IP address or DNS name according to set_hosts(); false before that
  // call. It does not block.
  [[nodiscard]] bool is_unlisted_address(const std::string& address);

  struct State {
    std::string error{};                // Why the rules are not in force; empty if they are.
    bool restored = false;              // Another program had deleted them.
    std::set<InstanceName> dropping{};  // These instances have lost packets within the last minute.
    std::vector<std::string> addresses{};  // own_addresses()
  };
  // Loads the rules for the VMs that exist, if they or the kernel's tables have changed. It drops
  // the rules of other VMs once they are too old to belong to a start in progress.
  [[nodiscard]] State maintain(const Vms& running);
  // Like maintain(), with the last known VMs. Use it while the VMs cannot be listed.
  void restore();

 private:
  using Clock = std::chrono::steady_clock;

  // These functions require nft_mutex_. load() returns an error, or an empty string.
  [[nodiscard]] std::string load();
  [[nodiscard]] std::string check_nft();
  // This one also requires input_mutex_.
  void add_unpinned_ports(const std::vector<NetworkConfig>& networks, FilterInput& input);
  void read_counters();
  void refresh_own_addresses();

  const std::string file_;
  const std::vector<std::string> shared_addresses_;
  const HostNetworks networks_;
  const std::string saved_rules_file_;
  std::mutex input_mutex_;  // For the next seven. Starts add to them while nft runs.
  FilterInput input_;       // The input's `vms` follow from vms_.
  Vms vms_;
  DeclaredAddresses declared_;
  // The result of group_by_link() with the networks that it is for; none if declared_ has changed.
  std::optional<std::pair<std::vector<NetworkConfig>, AddressesByLink>> grouped_;
  std::map<InstanceName, Clock::time_point> admitted_;
  std::map<std::uint16_t, Clock::time_point> admitted_ports_;
  std::mutex nft_mutex_;  // For the rest. It is locked first.
  Netfilter netfilter_;
  std::optional<FilterInput> loaded_;        // What nft has last accepted; none after a failure.
  std::optional<std::uint32_t> generation_;  // The kernel's, right after that.
  bool was_used_ = false, has_passed_check_ = false;
  std::string stored_;  // The content of file_.
  std::map<std::string, std::uint64_t> counters_;
  std::map<InstanceName, Clock::time_point> dropped_at_;
  Clock::time_point addresses_read_{}, counters_read_{};
};

}  // namespace cierzo::libvirt
