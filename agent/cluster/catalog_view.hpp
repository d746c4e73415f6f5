// The desired state, as the catalog's entries say it. The catalog knows only bytes; here they
// become resources and types again, each decoded once.
//
//   resource/NAME       a Resource          type/DIGEST   the files of a type
//   breaker/INSTANCE/ROLE   a CircuitBreaker   outputs/INSTANCE/ROLE   what it said about itself
//   held/ID             rule 14             held-instances/ID   what ran there, if it is held
//   drained/ID          a HostDrain         maintenance/ID, 0: the cluster   a MaintenanceRecord
//   disk/INSTANCE       a DiskRecord
//   move                a Move, of agentctl rebalance
//   boots               a BootRecord: agent/leader/controllers/outage.cpp
//   settled/NAME        rule 22: declared, or deleted, since the cluster was recovered
#pragma once
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "agent/proto/codec.hpp"
#include "election/catalog/catalog.hpp"
#include "resources/model/cluster_state.hpp"

namespace cierzo {

// An entry of a catalog. It is valid until that catalog changes.
struct CatalogEntry {
  const std::string& key;
  std::string name;  // The key without the prefix.
  const std::string& value;
};
// Returns the entries whose keys start with `prefix`, in order.
[[nodiscard]] std::vector<CatalogEntry> entries_under(const election::Catalog& catalog,
                                                      const std::string& prefix);

[[nodiscard]] std::string resource_key(const ResourceName& name);
[[nodiscard]] std::string type_key(const std::string& digest);
[[nodiscard]] std::string breaker_key(const CircuitBreakerKey& key);
[[nodiscard]] std::string outputs_key(const RoleKey& key);
// The change that stores the record, or deletes it if it is blank.
[[nodiscard]] election::CatalogChange store_disk_record(const DiskRecord& record);
[[nodiscard]] std::string instances_at_stop_key(HostId host);
[[nodiscard]] std::string drain_key(HostId host);
inline constexpr const char* move_key = "move";
[[nodiscard]] std::string maintenance_key(HostId host);  // Of nobody: of the whole cluster.

// What an administrator does with hosts. Of one that cannot be read it is as if he did: nothing is
// done there that he may not want.
struct HostMaintenance {
  std::map<HostId, HostDrain> drained;
  std::map<HostId, MaintenanceRecord> maintenance;  // Of nobody: of the whole cluster.
  std::optional<Move> move;                         // agentctl rebalance
  bool operator==(const HostMaintenance&) const = default;
};
[[nodiscard]] HostMaintenance maintenance_of(const election::Catalog& catalog);

class Desired {
 public:
  // Brings this up to what the catalog holds; entries that are as they were are not decoded again.
  // What cannot be decoded is a mistake of ours or another version's: it is left out, and named in
  // errors() and unreadable().
  void update(const election::Catalog& catalog);

  [[nodiscard]] const std::map<ResourceName, DesiredResource>& resources() const {
    return resources_;
  }
  [[nodiscard]] std::shared_ptr<const Type> type(const std::string& digest) const;
  // Digests of those that something in the history needs, to be gone back to.
  [[nodiscard]] const std::set<std::string>& types_of_history() const { return history_types_; }
  [[nodiscard]] const std::vector<std::string>& errors() const { return errors_; }
  // Resources that the catalog declares and that are left out: what runs of them is not undeclared.
  [[nodiscard]] const std::set<ResourceName>& unreadable() const { return unreadable_; }

  [[nodiscard]] const std::map<CircuitBreakerKey, CircuitBreaker>& breakers() const {
    return breakers_;
  }
  [[nodiscard]] const std::map<InstanceName, DiskRecord>& disk_records() const {
    return disk_records_;
  }
  // Where the cluster was recovered: since when, and what has been said since. (rule 22)
  [[nodiscard]] const std::optional<Recovered>& recovered() const { return recovered_; }
  // What is stored with an administrator's word on that resource, so that what it does not declare
  // counts as not wanted. Nothing where that is so already. (rule 22)
  [[nodiscard]] std::vector<election::CatalogChange> settlement_changes(
      const ResourceName& name) const;

  [[nodiscard]] const HostMaintenance& maintenance() const { return maintenance_; }

  // As plan() wants it: ordered by name.
  [[nodiscard]] std::vector<DesiredResource> list() const;

 private:
  void update_types(const election::Catalog& catalog);
  void update_breakers(const election::Catalog& catalog);
  void update_disk_records(const election::Catalog& catalog);
  void update_outputs(const election::Catalog& catalog);
  void update_resource(const CatalogEntry& entry);
  void update_recovered(const election::Catalog& catalog);
  void update_history(const election::Catalog& catalog);

  struct Seen {
    std::string bytes;
    ResourceName name;
    std::map<RoleKey, Outputs> outputs;
  };
  std::map<std::string, Seen> seen_;  // Key -> what it was made of.
  std::map<ResourceName, DesiredResource> resources_;
  std::map<std::string, std::shared_ptr<const Type>> types_;  // By digest.
  std::map<CircuitBreakerKey, CircuitBreaker> breakers_;
  std::map<InstanceName, DiskRecord> disk_records_;
  std::map<ResourceName, std::map<RoleKey, Outputs>> outputs_;
  std::set<std::string> history_types_;
  std::vector<std::string> errors_;
  std::set<ResourceName> unreadable_;
  std::optional<Recovered> recovered_;
  HostMaintenance maintenance_;
};

// Of a host that is held: what it ran. Empty where nothing was written down.
[[nodiscard]] std::set<InstanceName> instances_at_stop(const election::Catalog& catalog,
                                                       HostId host);

}  // namespace cierzo
