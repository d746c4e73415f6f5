// Runs this host's election state machine: supplies its clock and timer, and carries out its
// outputs in the order that election/node.hpp requires:
//
//   lower the guard's deadline -> persist -> raise the deadline -> send messages -> deliver facts
//
// Only this class changes the node or the guard's deadline. Main loop only.
#pragma once
#include <string>
#include <vector>

#include "agent/guard/client/guard.hpp"
#include "agent/proto/peer_sender.hpp"
#include "agent/store/store.hpp"
#include "election/node.hpp"
#include "election/outbox.hpp"
#include "resources/common/executor.hpp"

namespace cierzo {

// Receives the results of the election. Each method may call the driver again.
class ElectionListener {
 public:
  virtual ~ElectionListener() = default;

  // Called before the node handles a message or a timeout, both of which may request a host lease.
  virtual void before_election_step() = 0;
  // Called for each fact, in order, once the state that the fact depends on is on disk.
  virtual void on_fact(const election::Fact& fact) = 0;
  // Called after each input to the node. Its facts may still be waiting for the disk.
  virtual void after_election_step() = 0;
};

class ElectionDriver {
 public:
  // Loads the node's state from `store`. Nothing is sent before the first tick().
  ElectionDriver(Executor& executor, Store& store, Guard& guard, PeerSender& peers,
                 ElectionListener& listener, const election::Config& config);

  [[nodiscard]] const election::Node& node() const { return node_; }

  // The inputs of election::Node, with the current time. Only the first tick() is the caller's.
  void tick();
  void receive(HostId from, const election::Message& message);
  void connection_broken(HostId peer);
  void propose(election::WriteId write, std::vector<election::CatalogChange> changes) noexcept;
  void change_members(election::WriteId write, std::vector<election::Member> members) noexcept;
  void hand_over(HostId successor) noexcept;
  void recover(const election::Recovery& recovery) noexcept;
  [[nodiscard]] bool use_key(const std::string& key) noexcept { return node_.use_key(key); }
  void set_guarded(bool guarded) { node_.set_guarded(guarded); }
  void set_reluctant(bool reluctant) { node_.set_reluctant(reluctant); }
  void set_inventory_digest(const std::string& digest) { node_.set_inventory_digest(digest); }

  // Gives up the leadership for a graceful stop (rule 8: releasing a term). `keep_vms_running` also
  // disarms the guard, which is safe only after a quorum has stored that this host is stopped.
  // (rule 14: lost and stopped hosts)
  void release(bool keep_vms_running);

 private:
  void perform(election::Output output) noexcept;
  void drain();
  void write_deadline(bool lower_only);
  void arm_timer();
  void on_timer(Time armed);
  [[nodiscard]] Time now() const { return executor_.now(); }

  Executor& executor_;
  Store& store_;
  Guard& guard_;
  PeerSender& peers_;
  ElectionListener& listener_;
  election::Node node_;
  election::Outbox outbox_;
  bool draining_ = false;
  Time armed_ = Time::max();  // When the current timer fires.
  bool guard_disarmed_ = false;
};

}  // namespace cierzo
