// Runs the scenarios in tests/election/scenarios. Their commands are:
//
//     cluster voters=3 [others=1] [spares=1] [timing=fast] [start=none]
//                                          starts node1, node2, ...; spares are not configured
//     run 5s                               advances the time and prints the events
//     kill|start|power-off|boot|pause|resume|release|lose-disk|stop|isolate NODE
//     drop-incoming|drop-outgoing NODE     cuts the host's network in one direction
//     restart NODE after=5ms               restarts the agent
//     cut NODE NODE                        drops messages from the first to the second
//     heal                                 restores the whole network
//     write NODE KEY                       proposes a write on that host
//     members NODE voters=1,2 [others=3]   proposes a membership on that host
//     replace NODE                         replaces the machine: empty, new key, powered off
//     status                               prints each host's view
#include <gtest/gtest.h>

#include <cstdio>
#include <memory>
#include <sstream>
#include <stdexcept>

#include "tests/simulation/election/describe.hpp"
#include "tests/simulation/election/network.hpp"
#include "tests/support/transcript.hpp"

namespace cierzo::simulation::scenarios_test {
namespace {

using namespace election;
using namespace std::chrono_literals;

class Scenario {
 public:
  std::string operator()(const test::Command& command) {
    if (command.keyword == "cluster") return cluster(command);
    if (!sim_) throw std::runtime_error("the first command must be cluster");
    if (command.keyword == "run") return run(length(command.words.at(0)));
    if (command.keyword == "status") return status();
    if (command.keyword == "heal") return sim_->heal_all(), taken();
    if (command.keyword == "cut") return sim_->cut(node(command, 0), node(command, 1)), taken();
    if (command.keyword == "write") return write(command);
    if (command.keyword == "restart") return restart(command);
    if (command.keyword == "members") return members(command);
    if (command.keyword == "hand-over") {  // hand-over LEADER SUCCESSOR
      return sim_->hand_over(node(command, 0), node(command, 1)), taken();
    }
    act(command.keyword, node(command, 0));
    return taken();
  }

  const Checker& checker() const { return sim_->checker; }

 private:
  std::string cluster(const test::Command& command) {
    Options options;
    options.timing = command.option("timing") == "fast" ? fast_timing() : default_timing();
    const auto voters = static_cast<std::uint32_t>(std::stoul(command.option("voters", "3")));
    const auto others = static_cast<std::uint32_t>(std::stoul(command.option("others", "0")));
    const auto spares = static_cast<std::uint32_t>(std::stoul(command.option("spares", "0")));
    for (std::uint32_t id = 1; id <= voters + others + spares; ++id) {
      options.members.push_back({HostId{id}, "node" + std::to_string(id), id <= voters});
      if (id > voters + others) options.spares.insert(HostId{id});
    }
    sim_ = std::make_unique<SimulatedNetwork>(options);
    sim_->on_fact = [this](HostId host, const Fact& fact) { log(host, fact); };
    if (command.option("start", "all") == "all")
      for (const Member& member : options.members) sim_->start_agent(member.id);
    return taken();
  }

  void log(HostId host, const Fact& fact) {
    if (std::holds_alternative<HostOnline>(fact) || std::holds_alternative<LeaderLeaseBegan>(fact))
      return;
    if (const auto* changed = std::get_if<LeaderChanged>(&fact))
      if (changed->leader && changed->leader->owner == host) return;
    const std::string line = describe(fact, Members(sim_->members()));
    if (line.empty()) return;
    char prefix[48];
    std::snprintf(prefix, sizeof prefix, "%8.3fs node%u  ",
                  static_cast<double>(sim_->now().count()) / 1e9, host.value);
    log_ += prefix + line + "\n";
  }

  std::string taken() { return std::exchange(log_, ""); }

  std::string run(Duration time) {
    sim_->run_for(time);
    return taken();
  }

  std::string status() {
    std::string text = taken();
    for (const Member& member : sim_->members()) {
      text += member.name + ": ";
      if (!sim_->running(member.id)) {
        text += "not running\n";
        continue;
      }
      const Node& node = sim_->node(member.id);
      const auto leader = node.leader_term();
      text += node.role() == Role::stateless      ? "no state"
              : sim_->has_leader_lease(member.id) ? "leads"
              : leader ? "follows node" + std::to_string(leader->owner.value)
                       : "no leader: " +
                             to_string(node.quorum_status(sim_->clock(member.id)), node.members());
      text += node.host_lease_valid(sim_->clock(member.id)) ? ", has a host lease\n"
                                                            : ", has no host lease\n";
    }
    return text;
  }

  std::string write(const test::Command& command) {
    const std::uint64_t value = sim_->write(node(command, 0), command.words.at(1));
    return "write " + std::to_string(value) + " sets " + command.words.at(1) + "\n" + taken();
  }

  std::string members(const test::Command& command) {
    std::vector<Member> members;
    const auto add = [&](const std::string& ids, bool votes) {
      std::istringstream in(ids);
      for (std::string id; std::getline(in, id, ',');) {
        const HostId host{static_cast<std::uint32_t>(std::stoul(id))};
        members.push_back({host, "node" + id, votes, false, "", sim_->key(host)});
      }
    };
    add(command.option("voters", ""), true);
    add(command.option("others", ""), false);
    sim_->change_members(node(command, 0), std::move(members));
    return taken();
  }

  std::string restart(const test::Command& command) {
    const HostId host = node(command, 0);
    sim_->kill_agent(host);
    sim_->run_for(length(command.option("after", "5ms")));
    sim_->start_agent(host);
    return taken();
  }

  void act(const std::string& keyword, HostId host) {
    if (keyword == "kill") return sim_->kill_agent(host);
    if (keyword == "start") return sim_->start_agent(host);
    if (keyword == "power-off") return sim_->power_off(host);
    if (keyword == "boot") return sim_->boot(host);
    if (keyword == "pause") return sim_->pause_agent(host);
    if (keyword == "resume") return sim_->resume_agent(host);
    if (keyword == "release") return sim_->release(host);
    if (keyword == "lose-disk") return sim_->lose_disk(host);
    if (keyword == "replace") return sim_->replace_host(host);
    if (keyword == "stop") return sim_->stop_cleanly(host);
    if (keyword == "isolate") return sim_->isolate(host);
    for (const Member& other : sim_->members()) {
      if (other.id == host) continue;
      if (keyword == "drop-incoming")
        sim_->cut(other.id, host);
      else if (keyword == "drop-outgoing")
        sim_->cut(host, other.id);
      else
        throw std::runtime_error("unknown command: " + keyword);
    }
  }

  static HostId node(const test::Command& command, std::size_t index) {
    const std::string& name = command.words.at(index);
    if (name.rfind("node", 0) != 0) throw std::runtime_error("not a host: " + name);
    return HostId{static_cast<std::uint32_t>(std::stoul(name.substr(4)))};
  }

  static Duration length(const std::string& text) {
    std::size_t digits = 0;
    const auto count = std::stoll(text, &digits);
    const std::string unit = text.substr(digits);
    if (unit == "ms") return std::chrono::milliseconds(count);
    if (unit == "s") return std::chrono::seconds(count);
    throw std::runtime_error("a time is 20ms or 5s, not " + text);
  }

  std::unique_ptr<SimulatedNetwork> sim_;
  std::string log_;
};

class Scenarios : public testing::TestWithParam<std::filesystem::path> {};

TEST_P(Scenarios, MatchTranscript) {
  Scenario scenario;
  test::run_transcript(GetParam(), [&](const test::Command& command) { return scenario(command); });
  EXPECT_EQ(scenario.checker().failures(), std::vector<std::string>{});
}

INSTANTIATE_TEST_SUITE_P(Election, Scenarios,
                         testing::ValuesIn(test::transcripts_in("tests/election/scenarios")),
                         [](const auto& file) { return test::transcript_name(file.param); });

}  // namespace
}  // namespace cierzo::simulation::scenarios_test
