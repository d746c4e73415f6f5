// Checks the guarantees that checker.hpp does not, using replies to clients, messages, disk writes
// and the hypervisors.
// - S3: every later leader's catalog has each resource as the last acknowledged write left it, or
//   as an unanswered write would.
// - S4: no host accepts a command of a term below that of a heartbeat that it has received.
// - Disks: a restarted instance gets the disk that it had last. It gets another only if the start
//   command says so, or if the lease of that disk's host has expired meanwhile. Otherwise the disk
//   is not removed while the instance is declared.
#pragma once
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "agent/proto/messages.hpp"
#include "election/catalog/catalog.hpp"
#include "tests/simulation/cluster/timeline.hpp"
#include "tests/support/drivers/provider.hpp"

namespace cierzo::simulation {

class Promises {
 public:
  using Fail = std::function<void(const std::string&)>;
  Promises(std::size_t hosts, Fail fail)
      : fail_(std::move(fail)), seen_terms_(hosts), hosts_(hosts) {}

  // ---- S3
  // Records that a write of this key was acknowledged to a client.
  void acknowledged(const std::string& key);
  struct Write {
    ResourceName resource;
    Ensure ensure = Ensure::absent;
    std::optional<unsigned> instances;  // No value keeps the size.
    bool operator==(const Write&) const = default;
  };
  // Records a client's attempt, which may take effect at any time until it is answered. Report
  // either all writes of a resource or none.
  void asked(const Write& write);
  void answered(const Write& write, bool stored);
  // Checks the catalog of a ready leader.
  void acts(HostIndex host, const election::Catalog& committed);

  // ---- S4
  void saw_heartbeat(HostIndex host, const Term& leads);
  // Checks a command that the host has accepted.
  void takes(HostIndex host, const Stamp& command);
  void forgets(HostIndex host) { seen_terms_[host] = Term{}; }  // The host lost its disks.

  // ---- Disks
  void check(Time now, HostIndex host, const FakeProvider& hypervisor);
  // Records a command that a leader sends.
  void ordered(const Command& command);
  // Records the end of the host's lease in true time, according to its agent.
  void host_lease(Time now, HostIndex host, Time until);
  void disks_lost(HostIndex host);
  // These instances are no longer declared, so their disks may be removed.
  void undeclared(const std::set<InstanceName>& names);
  void declared(const std::set<InstanceName>& names);

 private:
  struct Disk {
    HostIndex host = 0;
    std::uint64_t number = 0;
    Incarnation incarnation;  // The last VM that used the disk.
    unsigned epoch = 0;       // The host's lease epoch at that time.
    bool operator==(const Disk& other) const {
      return host == other.host && number == other.number;
    }
  };
  struct Host {
    std::map<InstanceName, std::uint64_t> disks;   // At the last check.
    std::map<InstanceName, std::uint64_t> coming;  // The disks of incoming VMs.
    Time host_lease_until{};
    unsigned epoch = 0;
  };
  struct Writes {
    Write stored;
    std::vector<Write> unanswered;
  };
  void compare(HostIndex host, const election::Catalog& committed, const Writes& writes) const;
  void has(Time now, const InstanceName& name, const FakeProvider::VmSnapshot& copy,
           HostIndex host);

  const Fail fail_;
  std::set<std::string> acknowledged_;
  std::map<ResourceName, Writes> writes_;
  std::optional<std::pair<HostIndex, Stamp>> seen_;  // The last catalog that was checked.
  std::vector<Term> seen_terms_;
  std::set<InstanceName> undeclared_;
  // The old disks of instances that were undeclared and declared again. Commands from that time may
  // still remove them. This includes disks that a delayed start from that time creates later.
  std::map<InstanceName, std::set<std::pair<HostIndex, std::uint64_t>>> condemned_;
  Incarnation ordered_;             // The newest incarnation of any start.
  std::set<Incarnation> on_older_;  // Starts that announced an older disk.
  std::map<InstanceName, Incarnation> ordered_before_;
  std::map<InstanceName, Disk> last_;
  // Announced new disks.
  std::map<InstanceName, std::set<std::pair<HostIndex, std::uint64_t>>> new_disks_;
  std::vector<Host> hosts_;
};

}  // namespace cierzo::simulation
