// The checks of `agentctl doctor`, their collection from the hosts, and the probes that need no
// root.
#include <gtest/gtest.h>

#include <fstream>

#include "agent/doctor/probes.hpp"
#include "agent/problems/checkup.hpp"
#include "agent/proto/json.hpp"
#include "manifests/join.hpp"
#include "resources/os/files.hpp"
#include "tests/support/scratch_directory.hpp"
#include "tests/support/virtual_executor.hpp"

namespace cierzo::doctor_test {
namespace {

using namespace std::chrono_literals;
using doctor::Facts;
using doctor::PathFault;
using doctor::Question;

class CheckupTest : public testing::Test {
 protected:
  CheckupTest() {
    for (std::uint32_t id = 1; id <= 3; ++id) {
      problems::CheckedHost& host = node(id);
      host.row.set_id(id);
      host.row.set_name("node" + std::to_string(id));
      host.row.set_state(api::HostState::online);
      host.row.set_version("0.1.0");
      host.has_answered = host.has_report = true;
      host.platform = {.virtualization = "kvm",
                       .vendor = "Intel",
                       .cpu = {"Haswell", "aes avx2"},
                       .qemu_version = "7.2.0"};
      host.facts.add_links()->set_mtu(1500);
      host.facts.set_state_directory("/state");
      doctor::GuestNetwork& network = *host.facts.add_networks();
      network.set_name("guests");
      network.set_cidr("10.0.0.0/24");
      network.set_bridge("br0");
      network.set_mtu(1500);
      network.add_dns("10.0.0.1");
    }
  }
  problems::CheckedHost& node(std::uint32_t id) { return checkup_.hosts.at(id - 1); }
  void block(std::uint32_t from, std::uint32_t to, PathFault::Kind kind) {
    PathFault& fault = *node(from).facts.add_paths();
    fault.set_kind(kind);
    fault.set_host(to);
    fault.set_port(7899);
    fault.set_error("no answer");
  }
  // Puts a bond with these attributes below the first link of node1.
  void set_bond(const std::map<std::string, std::string>& attributes) {
    const test::ScratchDirectory bridge;
    const std::string bond = bridge.path + "/lower_bond0.7/lower_bond0/bonding/";
    std::filesystem::create_directories(bond);
    for (const auto& [name, value] : attributes) std::ofstream(bond + name) << value << "\n";
    auto& stalls = *node(1).facts.mutable_links(0)->mutable_stalls();
    stalls.Clear();
    api::append(stalls, doctor::find_stalls(bridge.path));
  }
  std::string findings() const {
    return manifests::join(problems::judge_checkup(checkup_).findings(), "\n", [](const auto& row) {
      return api::word(row.severity()) + " " + row.check() + " " +
             manifests::join(row.hosts(), ",") + ": " + row.text();
    });
  }

  problems::Checkup checkup_{std::vector<problems::CheckedHost>(3), election::default_timing()};
};

TEST_F(CheckupTest, AnUntestedPlatformIsNamedEvenIfAllHostsHaveIt) {
  for (problems::CheckedHost& host : checkup_.hosts) host.platform.libvirt_version = "12.1.0";
  node(1).facts.set_distribution("debian 13");
  node(2).facts.set_distribution("rhel 9.4");
  node(2).platform.missing_qemu_parts = "quorum";
  EXPECT_EQ(findings(),
            "warning platform node1,node2,node3: Cierzo has not been tested with libvirt 12\n"
            "warning platform node2: Cierzo has not been tested with rhel 9.4\n"
            "warning platform node2: QEMU lacks quorum, so the host offers no replication");
}

TEST_F(CheckupTest, HostsWithTheSameUuidAreNamed) {
  node(1).platform.host_uuid = node(3).platform.host_uuid = "03000200";
  node(2).platform.host_uuid = "4c4c4544";
  EXPECT_TRUE(findings().starts_with(
      "warning uuids node1,node3: libvirt has the same host UUID (03000200) on these hosts"))
      << findings();
  EXPECT_EQ(problems::judge_checkup(checkup_).findings_size(), 1);
}

TEST_F(CheckupTest, AHealthyClusterWithADrainedHostHasNoFinding) {
  node(1).row.add_reason_codes(api::HostReason::drained);
  node(1).row.set_reason("drained");
  EXPECT_EQ(findings(), "");
}

TEST_F(CheckupTest, TwoVotersAreReportedUnlessAThirdHostWaitsForItsVote) {
  node(1).row.set_voter(true);
  node(2).row.set_voter(true);
  EXPECT_EQ(findings(), "");
  checkup_.hosts.pop_back();
  EXPECT_EQ(findings(),
            "warning voters : if either of the 2 voters fails, the VMs pause and nothing fails "
            "over");
  node(2).row.set_voter(false);
  EXPECT_EQ(findings(), "");
}

TEST_F(CheckupTest, TheQuorumMustNotDependOnOneZone) {
  for (problems::CheckedHost& host : checkup_.hosts) host.row.set_voter(true);
  node(1).row.set_zone("west");
  EXPECT_EQ(findings(), "");
  node(2).row.set_zone("west");
  EXPECT_EQ(findings(), "warning zones : the loss of zone west would end the quorum");
}

TEST_F(CheckupTest, AHostThatWasNotCheckedNeverPasses) {
  node(2).has_answered = false;
  node(2).facts.Clear();
  node(3).row.add_reason_codes(api::HostReason::guard_unavailable);
  node(3).row.set_reason("no guard");
  doctor::ProbeFailure& failure = *node(1).facts.add_failures();
  failure.set_check("sync");
  failure.set_error("I/O error");
  EXPECT_EQ(findings(),
            "error hosts node2: the agent has not answered, so the host was not checked\n"
            "error hosts node3: node3: no guard\n"
            "error sync node1: the measurement failed: I/O error");
}

TEST_F(CheckupTest, AHostThatIsOffIsAnErrorEvenIfThatIsIntended) {
  node(2).has_answered = false;
  node(2).row.set_state(api::HostState::lost);
  node(2).row.add_reason_codes(api::HostReason::drained);
  EXPECT_EQ(findings(), "error hosts node2: node2 is lost");
}

TEST_F(CheckupTest, NamesTheHostsThatDifferAndPutsErrorsFirst) {
  node(1).platform.vendor = "AMD";
  node(1).platform.cpu.features = "aes sse4a";
  node(2).platform.cpu = {"Westmere", "aes"};
  node(3).platform.qemu_version = "10.0.2";
  node(3).facts.mutable_networks(0)->set_mtu(9000);
  EXPECT_EQ(findings(),
            "error mtu node3: the MTU of the network guests differs: 1500 on node1, node2; 9000 on "
            "node3\n"
            "warning cpus node1: the kind of CPU differs: AMD on node1; Intel on node2, node3\n"
            "warning cpus node2: the CPU (Westmere) lacks features of other hosts: avx2\n"
            "warning versions node3: the version of QEMU differs: 10.0.2 on node3; 7.2.0 on node1, "
            "node2");
}

TEST_F(CheckupTest, AWitnessNeedsNoKvmNoBridgeAndNoDataPort) {
  node(3).platform = {.virtualization = "qemu", .kvm_problem = "no /dev/kvm"};
  node(3).facts.mutable_networks(0)->set_mtu(0);
  for (const std::uint32_t other : {1U, 2U}) {
    block(other, 3, PathFault::DATA_PORT);
    block(3, other, PathFault::DATA_PORT);
  }
  EXPECT_EQ(findings(),
            "error kvm node3: KVM is unavailable: no /dev/kvm\n"
            "error ports node1,node2: TCP port 7899 cannot be reached from node3: no answer\n"
            "error ports node3: TCP port 7899 cannot be reached from node1, node2: no answer\n"
            "error bridges node3: the bridge br0 of the network guests does not exist");
  node(3).row.set_witness(true);
  EXPECT_EQ(findings(), "");
  block(1, 3, PathFault::AGENT_PORT);
  EXPECT_NE(findings(), "");
}

TEST_F(CheckupTest, KvmThatIsConfiguredMustExist) {
  node(1).facts.set_lacks_kvm(true);
  EXPECT_EQ(findings(), "error kvm node1: the agent starts VMs with KVM, which is unavailable");
}

TEST_F(CheckupTest, SlowLacpCountsUnlessAnotherLinkAvoidsTheBond) {
  set_bond({{"mode", "802.3ad 4"}, {"lacp_rate", "slow 0"}});
  const std::string slow =
      "warning links node1: LACP on bond0 notices a silent link only after 90 s, but a silent "
      "host's VMs fail over after 7 s";
  EXPECT_EQ(findings(), slow);
  doctor::ClusterLink& second = *node(1).facts.add_links();
  EXPECT_EQ(findings(), "");
  second = node(1).facts.links(0);
  EXPECT_EQ(findings(), slow);
}

TEST_F(CheckupTest, OtherBondsAreJudgedByTheirMonitorAndTheTiming) {
  set_bond({{"mode", "active-backup 1"}, {"lacp_rate", "slow 0"}, {"miimon", "100"}});
  EXPECT_EQ(findings(), "");
  set_bond({{"mode", "active-backup 1"}, {"miimon", "0"}, {"arp_interval", "0"}});
  EXPECT_TRUE(findings().starts_with("warning links node1: the bond bond0 never notices"));
  set_bond({{"mode", "802.3ad 4"}, {"lacp_rate", "fast 1"}});
  EXPECT_EQ(findings(), "");
  checkup_.timing = election::fast_timing();
  EXPECT_TRUE(findings().starts_with("warning links node1: LACP on bond0"));
}

TEST_F(CheckupTest, SyncsAreJudgedAgainstTheLeases) {
  const auto measure = [&](std::uint32_t id, const std::vector<Duration>& times) {
    for (const Duration duration : times) node(id).facts.add_sync_nanoseconds(duration.count());
  };
  measure(1, {1ms, 300ms, 2ms});
  measure(2, {80ms, 90ms, 70ms});
  measure(3, {1ms, 1ms, 3s});
  EXPECT_EQ(findings(),
            "error sync node3: a sync in /state takes 1 ms, and 3000 ms at worst; the leases need "
            "50 ms or less\n"
            "warning sync node2: a sync in /state takes 80 ms, and 90 ms at worst; the leases need "
            "50 ms or less");
}

TEST_F(CheckupTest, GuestsWithStaticAddressesNeedADnsServerOutsideOfThemselves) {
  node(1).facts.mutable_networks(0)->clear_dns();
  node(2).facts.mutable_networks(0)->set_dns(0, "127.0.0.53");
  EXPECT_EQ(
      findings(),
      "error dns node2: the DNS server 127.0.0.53 of the network guests is a loopback "
      "address, so each guest asks itself\n"
      "warning dns node1: the network guests has no DNS server for VMs with a static address");
}

// node1 talks to itself, and node2 never answers.
class DoctorServiceTest : public testing::Test, protected PeerSender {
 protected:
  bool send(HostId to, const PeerMessage& message) override {
    if (to == HostId{1})
      loop_.post([=, this] { service_.received(to, std::get<DoctorMessage>(message)); });
    return true;
  }
  doctor::HostProbes probes() {
    const auto listen = [](Facts& facts) {
      facts.set_data_port(7899);
      return UniqueFd();
    };
    const auto record = [this](const Question& question, Facts& facts) {
      questions_.push_back(question);
      facts.add_paths();
    };
    return {listen, {{Question::MEASURE, "sync", record}, {Question::MEASURE, "ports", record}}};
  }

  VirtualExecutor loop_;
  std::vector<Question> questions_;
  doctor::Service service_{loop_, *this, probes(), "run"};
};

TEST_F(DoctorServiceTest, RequestsShareOneMeasurementThatASilentHostAndAHungDiskDoNotBlock) {
  const election::Members members({{HostId{1}, "node1"}, {HostId{2}, "node2"}});
  loop_.hanging.insert("doctor sync");
  std::vector<doctor::Service::Answers> results;
  for (int i = 0; i < 2; ++i)
    ASSERT_TRUE(service_.measure(members, [&](const auto& all) { results.push_back(all); }));
  loop_.run_for(9900ms);
  ASSERT_EQ(questions_.size(), 1U);
  EXPECT_EQ(questions_[0].targets(0).data_port(), 7899U);
  EXPECT_EQ(questions_[0].targets(1).data_port(), 0U);
  ASSERT_EQ(results.size(), 2U);
  EXPECT_FALSE(results[1].contains(HostId{2}));
  const Facts& own = results[1].at(HostId{1});
  EXPECT_EQ(own.paths_size(), 1);
  EXPECT_EQ(manifests::join(own.failures(), ",", &doctor::ProbeFailure::check), "sync");
}

TEST(DoctorProbes, FindAClosedPortAndLeaveTheLastFreeOneToTheVms) {
  const std::string address = "127.63.0.1";
  const ReplicationConfig range{.first_port = 17630, .last_port = 17631};
  Facts opened, unused, measured;
  const UniqueFd listener = doctor::listen_on_data_port(address, range, opened);
  EXPECT_THROW((void)doctor::listen_on_data_port(address, range, unused), Refused);
  Question question;
  for (const std::uint32_t id : {1U, 2U}) {
    doctor::Target& target = *question.add_targets();
    target.set_host(id);
    target.add_addresses(address + ":17630");
    target.set_data_port(opened.data_port());
  }
  doctor::probe_paths(HostId{1}, {}, question, measured);
  ASSERT_EQ(measured.paths_size(), 1);
  EXPECT_EQ(measured.paths(0).ShortDebugString(),
            R"(host: 2 port: 17630 error: "Connection refused")");
}

}  // namespace
}  // namespace cierzo::doctor_test
