// The text of the packet filter's rules. tests/system/security sends packets through them.
#include "resources/filter/ruleset.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include "resources/os/subprocess.hpp"
#include "tests/support/privileges.hpp"

namespace cierzo::ruleset_test {
namespace {

FilterInput example_cluster() {
  FilterInput input;
  input.vms[{"web"}][0] =
      PortFilter{"52:54:00:00:00:01", "10.0.0.5", {}, {"10.0.0.0/29", "fd00::/64"}};
  input.vms[{"seat"}][0] =
      PortFilter{"52:54:00:00:00:02", "10.0.0.6", {{"10.0.0.1"}, {"10.0.0.7"}}};
  input.vms[{"router"}] = {};
  const std::vector<NetworkConfig> networks{
      {"lan", "10.0.0.0/24", "br0", {}, {}, true, 0, {"10.0.0.2"}},
      {"v6", "fd01::/64", "br0", {}, {}}};
  const DeclaredInterfaces two{{{"lan", Addressing::dhcp, {}, "52:54:00:00:00:03"},
                                {{}, Addressing::fixed, {"fd01::5"}, "52:54:00:00:00:04"}}};
  input.vms[{"two"}] = port_filters({}, two, networks);
  input.vms[{"imported"}] = {};
  input.unpinned[{"imported"}] = {{{0, {"br0", 0}}, {1, {"br0", 7}}}, {"10.0.0.8", "fd01::/64"}};
  input.declared[{"br0", 0}] = {"10.0.0.5", "fd01::5", "52:54:00:00:00:01"};
  input.declared[{"br0", 7}] = {};
  input.dhcp_servers = {"10.0.0.2"};
  input.leases["52:54:00:00:00:03"] = {"10.0.0.99", 60};
  input.trusted = {{"router"}};
  input.cluster.hosts[{1}] = {{"node1"}, {"10.0.0.11", "fe80::1", "02:00:00:00:00:11"}};
  input.cluster.ports = {7400, 7701, 8000};
  input.replicas[7700] = "node1";
  return input;
}

TEST(Ruleset, IsAcceptedByTheKernel) {
  SKIP_WITHOUT_ROOT();  // Many systems forbid user namespaces.
  FilterInput largest = example_cluster();
  for (int i = 0; i < 5000; ++i)
    largest.vms[{"web"}][0].further.push_back("10." + std::to_string(i % 200) + ".0.0/16");
  for (const FilterInput& input : {example_cluster(), largest, FilterInput{}}) {
    const ProgramResult result =
        run_program({"unshare", "--map-root-user", "--net", "/usr/sbin/nft", "-f", "-"},
                    std::chrono::seconds(30), filter_ruleset(input));
    EXPECT_TRUE(result.ok) << result.output;
  }
}

// Returns what nft lists after it has loaded each of the texts in turn.
std::string listing_after(const std::vector<std::string>& texts) {
  std::vector<std::string> command = {
      "unshare",
      "--map-root-user",
      "--net",
      "sh",
      "-ec",
      R"(for text; do echo "$text" | /usr/sbin/nft -f -; done; /usr/sbin/nft list ruleset)",
      "sh"};
  command.insert(command.end(), texts.begin(), texts.end());
  const ProgramResult result =
      run_program(command, std::chrono::seconds(30), {}, {.output_max = 1 << 20});
  EXPECT_TRUE(result.ok) << result.output;
  return result.output;
}

// A guest may attack just while a host's new address is being loaded.
TEST(Ruleset, KeepsTheCountersOfTheVmsThatRemain) {
  SKIP_WITHOUT_ROOT();  // Many systems forbid user namespaces.
  const FilterInput before = example_cluster();
  FilterInput after = before;
  after.own_addresses = {"fe80::2"};
  after.vms.erase({"seat"});
  after.unpinned[{"imported"}].links.erase(1);
  after.declared.erase({"br0", 7});
  after.vms[{"web"}][0].further.clear();
  std::string counted = filter_ruleset(before);
  const std::string counter = drop_counter_name({"web"}) + " {";
  counted.insert(counted.find(counter) + counter.size(), " packets 7 bytes 700");

  const std::string listing = listing_after({counted, filter_ruleset(after, before)});
  EXPECT_NE(listing.find("packets 7 bytes 700"), listing.npos) << listing;
  for (const std::string& gone :
       {drop_counter_name({"seat"}), tap_name({"seat"}, 0, true), std::string("fd00::")})
    EXPECT_EQ(listing.find(gone), listing.npos) << gone;
  EXPECT_EQ(std::ranges::count(listing, '\n'),
            std::ranges::count(listing_after({filter_ruleset(after)}), '\n'));
}

// nft runs as root, and can include and print any file.
TEST(Ruleset, RepeatsNoTextThatIsNotAnAddress) {
  const std::string attack = "1.2.3.4 }; include \"/etc/shadow\"";
  FilterInput input = example_cluster();
  input.leases["52:54:00:00:00:03"].address = attack;
  input.vms[{attack}][0] = PortFilter{attack, attack};
  input.vms[{"web"}][0].further.push_back(attack);
  input.cluster.hosts[{1}].reported.push_back(attack);
  input.own_addresses = {attack};
  input.unpinned[{"imported"}] = {{{0, {attack, 0}}}, {attack}};
  input.declared[{attack, 0}] = {attack};
  const std::string rules = filter_ruleset(input);
  EXPECT_EQ(rules.find("shadow"), rules.npos);
  EXPECT_NE(rules.find(tap_name({attack}, 0, false) + "\" : drop"), rules.npos);
}

}  // namespace
}  // namespace cierzo::ruleset_test
