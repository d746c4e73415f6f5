// Decides when a host probes its guest networks, and turns single results into the states that it
// reports. A fault is reported only once it has lasted, but the first bad result already makes the
// network or the VM suspect, which suspends the restart policy. Pure; times are on the host's
// clock.
#pragma once
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "resources/providers/network_probe.hpp"

namespace cierzo {

class NetworkHealth {
 public:
  struct Vm {
    ProbeTarget target;
    bool check_fails = false;  // The last run of one of its health checks has failed.
    bool booting = false;      // The VM's address need not answer yet. (Reachability::booting)
  };
  // The result of the last probe of a VM.
  struct Answer {
    bool answers = false;
    bool was_due = false;  // The VM was not booting.
    Time at{};             // When the probe began.
    bool is_own = false;   // The VM has answered, and no other system that has its address.
  };

  // The most healthy VMs of a whole cluster that get a broadcast in one round of probes, on
  // average. Every host and guest of a network receives those, so the VMs take turns.
  static constexpr std::size_t broadcasts_per_round = 64;

  // Sets the number of hosts that share broadcasts_per_round.
  void set_host_count(std::size_t count) { host_count_ = count > 0 ? count : 1; }
  // Replaces the VMs to probe, and forgets the others.
  void set_vms(const std::vector<Vm>& vms, Time now);
  // Returns the probe that is due, if any. Pass its result to take() before asking again.
  [[nodiscard]] std::optional<NetworkQuery> begin_probe(Time now);
  // Records the result of a probe. An empty result means that the probe has timed out.
  void take(const NetworkFindings& result, Time now);

  // True when a health check has begun to fail since the last ARP probe, so one is due at once.
  [[nodiscard]] bool awaits_probe() const;

  [[nodiscard]] std::vector<NetworkState> networks(Time now) const;
  [[nodiscard]] Reachability reachability(const InstanceName& name, Time now) const;
  // Returns none if the VM has not been probed, or cannot be.
  [[nodiscard]] std::optional<Answer> last_answer(const InstanceName& name) const;
  // True if the last probe has left the VM out, as it does in a network with `probe: false`.
  [[nodiscard]] bool was_left_out(const InstanceName& name) const;

 private:
  // The recent results of one kind of probe.
  struct History {
    void add(const std::string& result, Time now);
    [[nodiscard]] bool has_failed_for(Duration time) const;
    [[nodiscard]] bool is_suspect(Time now) const;

    std::string fault;  // The last result.
    Time first_failure{};
    std::optional<Time> last_failure;
  };
  struct Network {
    History uplink, gateway, firewall;
    bool gateway_probed = false, gateway_has_answered = false;
    bool gateway_was_local = false;  // It has answered as a VM of this host.
    bool forwards = false, has_forwarded = false, conntrack_was_full = false;
    std::string name, gateway_address;
  };
  struct Probed {
    ProbeTarget target;
    History history{};
    std::optional<Time> check_fails_since{};
    bool booting = false;
    bool is_awaited = false;  // The probe in progress has it as a target, with its current state.
    bool was_left_out = false;
    std::optional<Answer> answer{};
    std::optional<Time> broadcast_at{};  // When it was last checked for an address conflict.
  };

  void choose_broadcast_targets(Time now);

  std::size_t host_count_ = 1;
  std::size_t broadcast_credit_ = 0;         // A broadcast costs host_count_.
  std::map<std::string, Network> networks_;  // By NetworkConfig::key().
  std::map<InstanceName, Probed> vms_;
  std::optional<Time> last_probe_, last_full_probe_;  // When they began.
  Time last_arp_taken_{};                             // When the last finished ARP probe began.
  bool sends_arp_ = false;                            // For the probe in progress.
};

}  // namespace cierzo
