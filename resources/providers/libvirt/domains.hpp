// Looks up and lists libvirt's domains, and distinguishes Cierzo's from foreign ones.
#pragma once
#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "resources/domain_xml/domain.hpp"
#include "resources/domain_xml/inspect.hpp"
#include "resources/providers/libvirt/connection.hpp"
#include "resources/providers/libvirt/process_watch.hpp"

namespace cierzo::libvirt {

struct DomainFound {
  Connection connection;  // The one that `handle` belongs to. It is lent for as long.
  Domain handle;
  ProcessName name;
  std::optional<VmMetadata> metadata;  // None for a foreign domain, which is never touched.
};

struct DomainRow {
  ProcessName name;
  std::optional<VmMetadata> metadata;
  RunState run = RunState::running;
  std::uint64_t memory_kib = 0;
  int vcpus = 0;
  bool coming = false;  // An incoming migration is incomplete.
  bool disk_fails = false;
  std::vector<BridgePort> plugs;         // Only for our domains.
  bool bypasses_filter = false;          // See has_unfiltered_interface().
  std::optional<VmPlatform> platform{};  // Only for our domains, once QEMU has started.
  bool hangs = false;  // Only for our domains. A command has long been waiting for the monitor.
};

[[nodiscard]] inline bool is_standby(const std::optional<VmMetadata>& metadata) {
  return metadata && metadata->standby;
}

// True for the state of an incomplete incoming migration. After a complete one, the reason for the
// pause is `user`.
[[nodiscard]] inline bool is_incoming_migration(int state, int reason) {
  return state == VIR_DOMAIN_PAUSED &&
         (reason == VIR_DOMAIN_PAUSED_MIGRATION || reason == VIR_DOMAIN_PAUSED_STARTING_UP);
}

// Converts a libvirt error into an Outcome. A dead connection gives `unreachable`.
[[nodiscard]] Outcome outcome_of(Link& link, const Connection& connection, const Error& error,
                                 const std::string& what);

// Looks up a domain and its metadata, without a cache. Throws Refused if the query fails.
[[nodiscard]] std::optional<DomainFound> find_domain(Link& link, const Connection& connection,
                                                     const std::string& name);

// True when another job holds the domain or its QEMU hangs, so that most calls would block.
[[nodiscard]] bool is_domain_busy(const Domain& domain);
// True when QEMU has left one of libvirt's requests unanswered for that long.
[[nodiscard]] bool monitor_hangs(const Domain& domain, unsigned long long limit_ms = 10'000);

// Wakes a guest that has suspended itself to RAM, which libvirt can neither pause nor resume. It
// does nothing to any other domain. Throws Refused if the guest stays suspended.
void wake_if_suspended(const Domain& domain);

// Makes the domain transient. Returns false on failure.
bool undefine(virDomainPtr domain);

// Returns the current state, or none if the domain is gone.
[[nodiscard]] std::optional<RunState> run_state(const Domain& domain);

// Lists all running domains with one call. It caches the metadata, which only renew() changes, and
// the properties that are fixed while a domain runs, so a poll costs O(changes).
class DomainList {
 public:
  [[nodiscard]] std::vector<DomainRow> list(Link& link, const Connection& connection);
  // Undefines our domains if they have become persistent, as by `virsh edit`. libvirt would keep
  // their names after they stop, and could start them at boot. Running domains keep running.
  // (rule 13: self-fencing)
  void undefine_managed_domains(const Connection& connection);
  // Returns HostInventory::foreign_vms, from the `running` domains and the last
  // undefine_managed_domains().
  [[nodiscard]] std::vector<std::string> foreign_names(const std::vector<DomainRow>& running) const;
  // Drops a domain from the cache after its metadata has changed.
  void forget(const ProcessName& name);

  // Returns the domain from the last list, or none. It may be gone by now. This costs at most one
  // call, where find_domain() costs three. The handle refers to the UUID, which a successor has
  // too, so check that the process lives.
  [[nodiscard]] std::optional<DomainFound> listed(const Connection& connection,
                                                  const std::string& name);
  // Returns the row from the last list, without its state. It makes no call to libvirtd.
  [[nodiscard]] std::optional<DomainRow> cached(const std::string& name) const;
  // Handles keep their connection open. Call this when it is lost, and before the link is
  // destroyed.
  void drop_handles();

 private:
  struct Known {
    std::shared_ptr<virDomain> handle;
    std::shared_ptr<virDomain> other;  // A handle on another connection.
    DomainRow row;                     // Without the state, which each list reads again.
  };
  mutable std::mutex mutex_;
  std::map<ProcessName, Known> known_;
  std::set<ProcessName> foreign_;  // The persistent domains that are not ours.
};

}  // namespace cierzo::libvirt
