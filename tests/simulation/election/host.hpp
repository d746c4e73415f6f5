// A simulated host: power, clock, disk, agent, guard and VM. For network.cpp and shell.cpp only.
#pragma once
#include "election/outbox.hpp"
#include "tests/simulation/election/network.hpp"

namespace cierzo::simulation {

using namespace election;

struct SimulatedNetwork::Host {
  HostId id;
  bool up = false;
  Time booted{};
  std::int64_t ppm = 0;
  std::string boot;
  Durable disk;
  std::string key;   // The machine's unique key.
  Stamp high_water;  // The durable high-water mark of received commands. (rule 17: command fencing)

  std::unique_ptr<Node> node;
  std::string run;
  Term seen_term;  // The highest heartbeat term that this process has received.
  std::map<HostId, std::uint64_t> released;  // The released terms that it knows, by owner.
  bool paused = false;
  std::vector<Parcel> waiting;  // Messages queued while the agent is paused.
  std::unique_ptr<Outbox> outbox;
  struct Unsynced {
    Persist persist;
    Time synced;  // True time.
  };
  std::deque<Unsynced> unsynced;
  Time stalled_until{};                     // True time. No sync ends before it.
  std::unique_ptr<CommandLedger> commands;  // Set while the host leads.

  // The guard's state, which outlives the agent. (rule 13: self-fencing)
  Time guard_deadline{};
  bool disarmed = false;
  bool vm = false;  // The VM exists.
  bool vm_paused = false;
  Time lost_at{-1};        // When a leader last declared this host lost.
  bool releasing = false;  // The agent exits when its queue is flushed.

  Time clock(Time now) const {
    const std::int64_t length = (now - booted).count();
    return Time{length + length / 1'000'000 * ppm + length % 1'000'000 * ppm / 1'000'000};
  }
};

}  // namespace cierzo::simulation
