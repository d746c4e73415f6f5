// The text of the packet filter's rules. tests/system/security sends packets through them.
#include "resources/filter/ruleset.hpp"

#include <gtest/gtest.h>

#include "resources/os/subprocess.hpp"

namespace cierzo {
namespace {

FilterInput example_cluster() {
  FilterInput input;
  input.vms[{"web"}] =
      PortFilter{"52:54:00:00:00:01", "10.0.0.5", {}, {"10.0.0.0/29", "fd00::/64"}};
  input.vms[{"seat"}] = PortFilter{"52:54:00:00:00:02", "10.0.0.6", {{"10.0.0.1"}, {"10.0.0.7"}}};
  input.vms[{"router"}] = std::nullopt;
  input.trusted = {{"router"}};
  input.cluster.hosts[{1}] = {{"node1"}, {"10.0.0.11", "fe80::1", "02:00:00:00:00:11"}};
  input.cluster.ports = {7400, 7701, 8000};
  input.replicas[7700] = "node1";
  return input;
}

TEST(Ruleset, IsAcceptedByTheKernel) {
  FilterInput largest = example_cluster();
  for (int i = 0; i < 5000; ++i)
    largest.vms[{"web"}]->further.push_back("10." + std::to_string(i % 200) + ".0.0/16");
  for (const FilterInput& input : {example_cluster(), largest, FilterInput{}}) {
    const ProgramResult result =
        run_program({"unshare", "--map-root-user", "--net", "/usr/sbin/nft", "-f", "-"},
                    std::chrono::seconds(30), filter_ruleset(input));
    EXPECT_TRUE(result.ok) << result.output;
  }
}

// nft runs as root, and can include and print any file.
TEST(Ruleset, RepeatsNoTextThatIsNotAnAddress) {
  const std::string attack = "1.2.3.4 }; include \"/etc/shadow\"";
  FilterInput input = example_cluster();
  input.vms[{attack}] = PortFilter{attack, attack};
  input.vms[{"web"}]->further.push_back(attack);
  input.cluster.hosts[{1}].reported.push_back(attack);
  input.own_addresses = {attack};
  const std::string rules = filter_ruleset(input);
  EXPECT_EQ(rules.find("shadow"), rules.npos);
  EXPECT_NE(rules.find(tap_name({attack}, 0, false) + "\" : drop"), rules.npos);
}

}  // namespace
}  // namespace cierzo
