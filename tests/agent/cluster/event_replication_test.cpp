// Tests that every voter has each event exactly once and in order, also after a restart or an
// election.
#include "agent/cluster/event_replication.hpp"

#include <gtest/gtest.h>

#include "tests/support/virtual_executor.hpp"

namespace cierzo::event_replication_test {
namespace {

using namespace std::chrono_literals;

// Hosts 1 to 3 are voters, and host 4 is not. Each has a disk that outlives its agent.
class ReplicatedLogs : public ::testing::Test {
 protected:
  struct Host : PeerSender, EventArchive {
    bool send(HostId to, const PeerMessage& message) override {
      network->deliver(id, to, std::get<ReplicatedEvents>(message));
      return true;
    }
    std::vector<Event> loaded() override { return disk; }
    void store_events(std::vector<Event> kept) override {
      disk.insert(disk.end(), kept.begin(), kept.end());
    }

    ReplicatedLogs* network = nullptr;
    HostId id;
    std::unique_ptr<EventLog> events;
    std::unique_ptr<EventReplication> history;
    std::vector<Event> disk;
    int runs = 0;
    bool away = false;
  };

  ReplicatedLogs() {
    for (std::uint32_t id = 1; id <= 4; ++id) start(id);
  }

  void start(std::uint32_t id) {
    Host& host = hosts_[id];
    const std::string name = "node" + std::to_string(id);
    host.events = std::make_unique<EventLog>(name + "-run" + std::to_string(++host.runs), name,
                                             [this] { return ++wall_time_; });
    host.network = this;
    host.id = HostId{id};
    host.history =
        std::make_unique<EventReplication>(executor_, *host.events, host.id, members_, host, &host);
  }

  void deliver(HostId from, HostId to, const ReplicatedEvents& message) {
    ++sent_;
    if (hosts_[from.value].away || hosts_[to.value].away) return;
    executor_.after(
        1ms, [this, from, to, message] { hosts_[to.value].history->receive(from, message); });
  }

  std::string history(std::uint32_t id) const {
    std::string all;
    for (const Event& row : hosts_.at(id).events->list({})) {
      all += row.host + ": " + row.message + "\n";
    }
    return all;
  }

  const election::Members members_{{{HostId{1}, "node1", true, false, "10.0.0.1", "key-1"},
                                    {HostId{2}, "node2", true, false, "10.0.0.2", "key-2"},
                                    {HostId{3}, "node3", true, false, "10.0.0.3", "key-3"},
                                    {HostId{4}, "node4", false, false, "10.0.0.4", "key-4"}}};
  VirtualExecutor executor_;
  Duration wall_time_{};
  std::map<std::uint32_t, Host> hosts_;
  int sent_ = 0;
};

TEST_F(ReplicatedLogs, EveryVoterGetsEachEventOnce) {
  hosts_[1].events->add("host", "node3", "node3 is lost");
  hosts_[2].events->add("start", "node2", "node2 received the cluster's state");
  hosts_[4].events->add("start", "node4", "node4 received the cluster's state");
  executor_.run_for(1s);
  const std::string all =
      "node1: node3 is lost\nnode2: node2 received the cluster's state\n"
      "node4: node4 received the cluster's state\n";
  for (const std::uint32_t id : {1U, 2U, 3U}) EXPECT_EQ(history(id), all) << id;
  EXPECT_EQ(history(4), "node4: node4 received the cluster's state\n")
      << "a non-voter gets no events of other hosts";
  const int sent = sent_;
  executor_.run_for(60s);
  EXPECT_EQ(sent_, sent) << "no event is sent twice";
}

TEST_F(ReplicatedLogs, NotesAreNotReplicated) {
  hosts_[1].events->note("leader", "node1", "node1 has no leader");
  executor_.run_for(1s);
  EXPECT_EQ(history(1) + history(2), "");
  EventLog::Filter wanted;
  wanted.notes = true;
  EXPECT_EQ(hosts_[1].events->list(wanted).size(), 1U);
  EXPECT_EQ(hosts_[1].events->own(0).size(), 1U);
  EXPECT_TRUE(hosts_[1].disk.empty());
}

TEST_F(ReplicatedLogs, EventsSurviveARestart) {
  hosts_[1].events->add("host", "node3", "node3 is lost");
  executor_.run_for(1s);
  for (const std::uint32_t id : {1U, 2U}) {
    start(id);
    EXPECT_EQ(history(id), "node1: node3 is lost\n") << id;
  }
  hosts_[1].events->add("host", "node3", "node3 is online");
  executor_.run_for(1s);
  EXPECT_EQ(history(2), "node1: node3 is lost\nnode1: node3 is online\n");
  EXPECT_EQ(hosts_[2].disk.size(), 2U) << "no event is stored twice";
}

// A voter and the new leader exchange the events that each has missed.
TEST_F(ReplicatedLogs, MissedEventsAreRequestedAfterAnElection) {
  hosts_[1].events->add("host", "node2", "one");
  executor_.run_for(1s);
  hosts_[3].away = true;
  hosts_[1].events->add("host", "node3", "two");
  executor_.run_for(1s);
  hosts_[3].events->add("host", "node3", "three");
  executor_.run_for(1s);
  hosts_[3].away = false;
  hosts_[1].events->add("host", "node3", "four");
  executor_.run_for(1s);
  EXPECT_EQ(history(3), "node1: one\nnode3: three\nnode1: four\n");
  hosts_[3].history->leader_changed(HostId{1});
  executor_.run_for(1s);
  EXPECT_EQ(history(3), "node1: one\nnode1: two\nnode3: three\nnode1: four\n");
  EXPECT_EQ(history(1), history(3)) << "the leader gets its missed events too";
}

TEST_F(ReplicatedLogs, ANonVoterCannotForgeEventsOfOthers) {
  const Event forged{"node1-run1", 7, "node1", 1s, "host", "node2", "node2 is lost"};
  const Event own{"node4-run1", 7, "node4", 1s, "start", "node4", "hello"};
  hosts_[1].history->receive(HostId{4}, {{forged, own}, {}, false});
  hosts_[2].history->receive(HostId{4}, {{forged, own}, {}, false});
  EXPECT_EQ(history(1), "node4: hello\n");
  EXPECT_EQ(history(2), "node4: hello\n");
}

}  // namespace
}  // namespace cierzo::event_replication_test
