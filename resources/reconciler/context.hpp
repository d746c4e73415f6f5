// What the steps of one plan share: the read-only cluster state, the capacity reservations, and the
// only functions that give an instance an action or make it wait. plan.cpp lists the steps. Pure.
#pragma once
#include <string>

#include "resources/common/text.hpp"
#include "resources/model/state_index.hpp"
#include "resources/reconciler/address_users.hpp"
#include "resources/reconciler/boot_slots.hpp"
#include "resources/reconciler/mass_failure.hpp"
#include "resources/reconciler/plan.hpp"
#include "resources/reconciler/predicates.hpp"
#include "resources/scheduler/reservations.hpp"

namespace cierzo::reconciler {

inline constexpr const char* cluster_maintenance_text =
    "the cluster is in maintenance. To end it, run: agentctl maintenance off";

inline constexpr const char* losing_quorum_text =
    "the cluster is about to lose quorum, because hosts are shutting down";

// The result of a step: pass, act or wait. Only a Context creates `act` and `wait`, when it adds
// the action or the reason to the plan. Both convert to true, which means that no further step may
// run for the instance.
class [[nodiscard]] Decision {
 public:
  static Decision pass() { return Decision(Kind::pass); }
  explicit operator bool() const { return kind_ != Kind::pass; }
  [[nodiscard]] bool acts() const { return kind_ == Kind::act; }

 private:
  friend class Context;
  enum class Kind { pass, act, wait };
  explicit Decision(Kind kind) : kind_(kind) {}
  Kind kind_;
};

// The desired instance that a step decides on.
struct Subject {
  std::size_t resource;  // The index into ClusterState::desired; npos in a quarantine.
  std::size_t which;     // The index into DesiredResource::instances.
  const DesiredResource& desired;
  const Instance& instance;
  const InstanceName& name;
  const DesiredDigests& wanted;  // Digests of the configuration that the guest should have.
  Copies copies;                 // All VMs and disks of the instance that the hosts have reported.
  Ensure ensure;                 // Whether this instance is to be running, stopped or absent.
  const Observed* vm = copies.current_vm();  // The current VM; nullptr when none is known to exist.

  // Returns the type of the instance's i-th role.
  [[nodiscard]] const RoleType& role(std::size_t i) const {
    return *desired.type->role(instance.roles[i]);
  }
};

// The state of one plan in the making. Every step receives it.
class Context {
 public:
  // The state must outlive this object.
  explicit Context(const ClusterState& state);
  Context(const Context&) = delete;
  Context& operator=(const Context&) = delete;

  const ClusterState& cluster;
  const StateIndex index;
  const MassFailure mass_failure;
  const int lowest_priority;  // Among the desired resources.
  Reservations reservations;
  AddressUsers address_users{cluster, index};
  Plan plan;  // Steps write every member directly, except `actions`, `blocked` and `requeue_at`.
  std::set<InstanceName> refused_outputs;  // The instances whose outputs are too large to store.
  std::int64_t outputs_growth = 0;         // The bytes that Plan::new_outputs add to the catalog.

  // Returns the hosts' free capacity and the disk records, with the changes of this plan.
  [[nodiscard]] CapacityLedger& ledger() { return reservations.ledger(); }
  [[nodiscard]] const CapacityLedger& ledger() const { return reservations.ledger(); }
  // Returns the disk record with the changes of this plan.
  [[nodiscard]] const DiskRecord& disk_record(const Subject& s) const {
    return ledger().records().of(s.instance);
  }
  [[nodiscard]] Subject subject(std::size_t resource, std::size_t which) const;

  // Adds an action for the host `on` to the plan. The instance waits instead if the host does not
  // answer (rule 18: unknown is not down) or is in maintenance, if a concurrency limit is reached,
  // or if the action is backing off. `despite_maintenance` lets the action through during a
  // maintenance of the host or the cluster. For a cloud instance `on` is zero: the action goes to
  // the gateway, and a StopVm becomes terminate().
  Decision emit(const InstanceName& instance, HostId on, ActionSpec work, std::string reason,
                bool despite_maintenance = false);
  // Orders the termination of a cloud instance, and makes it wait. Its launch must exist.
  Decision terminate(Termination termination);
  // Returns why emit() would make the instance wait; empty when it would not.
  [[nodiscard]] Reason action_obstacle(const InstanceName& instance, HostId on,
                                       const ActionSpec& work, bool despite_maintenance = false);
  // Makes the instance wait for something that ends by itself.
  Decision wait(const InstanceName& instance, ReasonCode code, std::string text);
  // Makes the instance of a command in flight wait for its end.
  Decision wait_for_command(const Action& sent);
  // Makes the instance wait for something that the cluster lacks. Its resource is then degraded.
  Decision block(const InstanceName& instance, ReasonCode code, std::string text);
  // Blocks an instance whose disk is unavailable. `advises_abandon` says whether `text` advises
  // giving up the data.
  Decision block_for_disk(const InstanceName& instance, std::string text, bool advises_abandon);
  // Blocks the instance if mass-failure protection forbids its failover.
  // (rule 19: mass-failure protection)
  Decision block_in_mass_failure(const Subject& s);
  // Makes the instance wait until the backoff after `failure` has ended, and passes from then on.
  // `what` names the failed operation in the reason.
  Decision back_off(const InstanceName& instance, const std::string& what, const Failure& failure);

  // Asks for another plan at that time at the latest.
  void requeue(Time at);
  // Returns true while the backoff after `failure` lasts. In that case it also asks for a plan at
  // the end of the backoff.
  bool requeue_retry(const Failure& failure);
  // Describes the backoff of a failure: "WHAT failed 2 times, retrying in 8 s: ERROR".
  [[nodiscard]] std::string describe_retry(const std::string& what, const Failure& failure) const;
  // Describes a command in flight: "starting on node1".
  [[nodiscard]] std::string describe_progress(const Action& action) const;

 private:
  BootSlots boots_{cluster, index};
};

}  // namespace cierzo::reconciler
