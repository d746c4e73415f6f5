// Knows which writes each instance must have, whatever the administrators do.
//
// The model plays the clients: it writes to every running VM, and reads the disk of each new one.
// A VM may lack acknowledged writes only if a command has asked for exactly its content, once, and
// for that very resource. A job that succeeds must have delivered its content. No two running VMs
// may have an address in common.
#pragma once
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "tests/simulation/cluster/collisions/tasks.hpp"

namespace cierzo::simulation {

class WriteModel {
 public:
  // `holds_survive_leaders` is false below format level 2, where a hold is not stored.
  WriteModel(Simulator& cluster, const SimulatedTasks& tasks, bool holds_survive_leaders)
      : cluster_(cluster), tasks_(tasks), holds_survive_leaders_(holds_survive_leaders) {}

  // Follows the leader's catalog, checks the VMs, and writes to them. Call it several times a
  // second.
  void advance();
  // A command lets the instance start once with this content, or with any if there is none.
  void allow(const InstanceName& name, std::optional<DiskData> content);
  [[nodiscard]] std::uint64_t writes() const { return last_write_; }

 private:
  // Lets an instance change to other content once.
  struct Grant {
    std::optional<DiskData> content{};  // None allows any, unless a task has yet to make it.
    std::string job{}, disk_id{}, snapshot{};
    bool is_open = false;      // Its job has not ended.
    bool was_stopped = false;  // No client may be served until the job has ended.
    bool is_delivered = false;
    bool has_served = false;  // A write was acknowledged since the job began.
  };
  struct Life {
    ResourceName resource{};
    Incarnation since{};
    std::string image{};
    DiskData acknowledged{};
    bool is_exact = true;       // The next VM has these writes and no others.
    bool was_replaced = false;  // Another resource has had the name before.
    bool is_gone = false;       // The deletion of its resource has ended.
    Incarnation vm{};           // The newest VM that has run.
    HostId host{};
    std::vector<Grant> grants{};
  };

  void follow_declarations(const Leader& leader, const election::Catalog& catalog,
                           bool was_recovered);
  void grant_for_job(const Leader& leader, const jobs::Job& job);
  void settle_job(const jobs::Job& job);
  void visit_vms(bool writes);
  void check_start(const InstanceName& name, Life& life, const DiskData& on_disk);
  void write(const InstanceName& name, Life& life, FakeProvider& host);
  [[nodiscard]] const DiskData* content_of(const Grant& grant, const InstanceName& name) const;
  void fail(const std::string& what) { cluster_.checker().fail(cluster_.now(), what); }

  Simulator& cluster_;
  const SimulatedTasks& tasks_;
  const bool holds_survive_leaders_;
  std::map<InstanceName, Life> lives_;
  std::set<std::string> granted_, settled_;  // The IDs of jobs.
  std::string cluster_id_;
  Stamp seen_{};
  std::uint64_t last_write_ = 0;
};

}  // namespace cierzo::simulation
