// What runs on the host, as libvirt has it, and who it belongs to.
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
  Domain handle;
  ProcessName name;
  std::optional<VmMetadata> metadata;  // None: it is not ours and is never touched.
};

struct DomainRow {
  ProcessName name;
  std::optional<VmMetadata> metadata;
  RunState run = RunState::running;
  std::uint64_t memory_kib = 0;
  int vcpus = 0;
  bool coming = false;  // From another host, and less than all of it is here.
  bool disk_fails = false;
  std::vector<BridgePort> plugs;  // Of ours.
};

// Of libvirt's state of a domain: it comes from another host, and less than all of it is here. One
// that has come whole is paused by `user`, as it was asked for.
[[nodiscard]] inline bool is_coming(int state, int reason) {
  return state == VIR_DOMAIN_PAUSED &&
         (reason == VIR_DOMAIN_PAUSED_MIGRATION || reason == VIR_DOMAIN_PAUSED_STARTING_UP);
}

// Where an error of libvirt comes from: the connection, or the call.
[[nodiscard]] Outcome outcome_of(Link& link, const Connection& connection, const Error& error,
                                 const std::string& what);

// The domain of that name as it is this moment, metadata included. Throws Refused where libvirt
// does not say.
[[nodiscard]] std::optional<DomainFound> find_domain(Link& link, const Connection& connection,
                                                     const std::string& name);

// Something else is done to it, or its hypervisor hangs: most calls about it would wait for that.
[[nodiscard]] bool is_occupied(const Domain& domain);

// False: libvirt would not.
bool undefine(virDomainPtr domain);

// The domain's state now. None: it is gone.
[[nodiscard]] std::optional<RunState> run_state(const Domain& domain);

// Lists all running domains with one call. What cannot change while a domain runs (and the
// metadata, which only resume() changes) is asked for once, so a poll costs O(changes).
class DomainList {
 public:
  [[nodiscard]] std::vector<DomainRow> list(Link& link, const Connection& connection);
  // Those of ours that somebody has defined, as `virsh edit` does: libvirt would keep their names
  // when they end, and could start them when the host boots. They are transient; what runs, runs
  // on. (rule 13)
  void undefine_ours(const Connection& connection);
  // Metadata of that domain were changed: they are asked for again.
  void forget(const ProcessName& name);

  // The domain of that name as the last list had it: costs nothing (on another connection than the
  // list's, one call for each domain), where find_domain() costs three calls. It may be gone by
  // now. Its handle names it by its uuid, which no two incarnations share, so whatever is asked of
  // it is never asked of a successor. None: not listed, or gone.
  [[nodiscard]] std::optional<DomainFound> listed(const Connection& connection,
                                                  const std::string& name);
  // Handles keep their connection: they are dropped when it is lost, and before the link ends.
  void drop_handles();

 private:
  struct Known {
    std::shared_ptr<virDomain> handle;
    std::shared_ptr<virDomain> other;  // The same on another connection.
    int id = -1;                       // Of this run of the domain; libvirt never repeats one.
    std::optional<VmMetadata> metadata;
    std::uint64_t memory_kib = 0;
    int vcpus = 0;
    std::vector<BridgePort> plugs;
  };
  mutable std::mutex mutex_;
  std::map<ProcessName, Known> known_;
  std::set<ProcessName> foreign_;  // Defined ones that are not ours.
};

}  // namespace cierzo::libvirt
