// Replicated disks between fake hosts, modeled on LibvirtReplication and ReplicaStore (rule 25:
// disk replication).
//
// A link has a true state, as QEMU's block graph has, and the state that the agent last read. A
// replica's server keeps unflushed writes in memory, and loses them when it is killed.
//
// A disk is a list of writes, and a position in that list stands for a block. A catch-up keeps the
// replica's blocks up to the first that a bitmap marks, so a wrong bitmap leaves wrong data.
#pragma once
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "resources/providers/replication.hpp"
#include "tests/support/drivers/provider.hpp"

namespace cierzo {

class FakeReplication : public Replication {
 public:
  explicit FakeReplication(FakeProvider& host) : host_(host) {}

  // Each step counts as a call that is named like its action, such as "attach-replica".
  Outcome perform(const InstanceName& name, const Replicate& step) override;
  void disconnect(const InstanceName& name, const Replicate& detach) override;
  void refresh(const InstanceName& name) override;
  void clear_replicated_bits_of_disks(const InstanceName& name) override;

  // ---- Fault injection

  void kill_servers();     // SIGKILL for the server of every replica on this host.
  void break_links();      // Resets the connections of this host's VMs.
  void set_full(bool is);  // No replica on this host can be created or written.
  void forget_links();     // The agent has ended, so the next one must ask the hypervisor.
  // The next step stops halfway and calls `kill_agent`. An empty function cancels that.
  void interrupt_next_step(std::function<void()> kill_agent);

  // ---- The true state, for checkers

  [[nodiscard]] std::vector<Replica> replicas() const;
  // Returns null if the host has no such replica.
  [[nodiscard]] FakeDisks::Overlay* find_disk(const InstanceName& name, std::uint64_t generation) {
    const auto found = replicas_.find({name, generation});
    return found == replicas_.end() ? nullptr : &found->second.disk;
  }
  // The writes that the replica would still have after a power cut.
  [[nodiscard]] std::vector<std::uint64_t> flushed_data(const Replica& replica) const;

  // ---- The host calls these with its mutex held.

  void advance();
  void fill(HostPoll& poll);
  // Sends a write of the VM to its replica. Returns false if the write hangs or pauses the VM.
  [[nodiscard]] bool write(const InstanceName& name, std::uint64_t write, bool flush);
  // Fails with `timeout` while a replica hangs.
  [[nodiscard]] Outcome flush_all(const InstanceName& name);
  void lend(const InstanceName& name, std::uint64_t generation);
  void hand_over(const InstanceName& name, const std::set<std::uint64_t>& replicas);
  void lose_bitmaps(const InstanceName& name);  // The VM's process has crashed.
  void lose_power();
  void lose_disks() { replicas_.clear(); }

 private:
  using Call = FakeProvider::Call;
  using Vm = FakeProvider::Vm;
  using Link = FakeProvider::Link;
  struct Stored {
    Replica listed;
    FakeDisks::Overlay disk;
    std::size_t own_changes =
        SIZE_MAX;  // From where a former primary's disk differs from its base.
    std::vector<std::uint64_t> snapshot{};  // What `revert` returns to.
    Time prepared_at{};
  };
  // The far end of a link.
  struct Peer {
    bool hangs = false;         // No packet gets through.
    Stored* replica = nullptr;  // Null if it hangs, or if no server accepts the link's key.
    bool full = false;
  };

  [[nodiscard]] Peer reach(const Link& link) const;
  [[nodiscard]] bool is_mutated(Mutation mutation) const {
    return has(host_.config_.mutations, mutation);
  }
  [[nodiscard]] Outcome change_link(const InstanceName& name, const Replicate& step, bool halfway);
  [[nodiscard]] Outcome copy(const InstanceName& name, Vm& vm, const Replicate& step);
  [[nodiscard]] Outcome attach(const InstanceName& name, Vm& vm, const Replicate& step);
  void detach(const InstanceName& name, Vm& vm, const Replicate& step, bool halfway);
  void leave_parked(const InstanceName& name, Vm& vm);
  [[nodiscard]] bool reuse_copy(const InstanceName& name, const Replicate& step, Stored& into);
  void resume_after_step(const InstanceName& name, Vm& vm);
  void pause_on_error(const InstanceName& name, Vm& vm);
  void remember(const InstanceName& name, Vm& vm);
  void check_links(const InstanceName& name, Vm& vm, bool disk_error);
  [[nodiscard]] Outcome change_replica(const InstanceName& name, const Replicate& step,
                                       bool halfway);
  [[nodiscard]] Outcome serve(const InstanceName& name, const Replicate& step);

  FakeProvider& host_;
  std::map<std::pair<InstanceName, std::uint64_t>, Stored> replicas_;  // By generation.
  // The files on which an expected VM arrives, which outlast the removal of their replica.
  std::map<InstanceName, std::uint64_t> lent_;
  std::function<void()> interrupt_;
  std::uint64_t keys_ = 0;
  bool full_ = false;
};

}  // namespace cierzo
