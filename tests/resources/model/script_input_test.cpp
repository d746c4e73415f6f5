// The inputs of a guest's scripts.
#include <gtest/gtest.h>

#include "resources/desired/expand.hpp"
#include "resources/desired/script_input.hpp"
#include "resources/model/instance.hpp"
#include "resources/model/resource.hpp"
#include "tests/resources/read.hpp"

namespace cierzo::test::script_input_test {
namespace {

Resource web(const std::string& more) {
  const Read read = read_manifest(
      "web:\n  w:\n    ensure: running\n    balancer: [10.0.0.3, a]\n"
      "    database: [10.0.0.1, a]\n    " +
          more + "\n",
      "w.yaml");
  return read.resource.value();
}

TEST(ScriptInput, HasAllRolesButItsDigestOnlySubscribedOnes) {
  const auto input = [](const std::string& servers, const std::string& role) {
    const Resource r = web("port: 8080\n    server: " + servers);
    const auto all = expand(r, built_in("web"));
    for (const Instance& i : all) {
      if (i.roles.front().value == role) {
        return script_input(r, built_in("web"), all, i, RoleName{role});
      }
    }
    return ScriptInput{};
  };
  const ScriptInput two = input("{ips: 10.0.0.11-12, image: a}", "balancer");
  EXPECT_EQ(two.environment.at("CIERZO_ADDRESSES_SERVER"), "10.0.0.11 10.0.0.12");
  EXPECT_EQ(two.environment.at("CIERZO_NAMES_SERVER"), "w-server-1 w-server-2");
  EXPECT_EQ(two.environment.at("CIERZO_ATTRIBUTE_PORT"), "8080");
  EXPECT_EQ(two.environment.at("CIERZO_INDEX"), "1");
  EXPECT_NE(two.json.reveal().find("\"port\": \"8080\""), std::string::npos);
  const std::string single = "{ips: 10.0.0.11, image: a}", more = "{ips: 10.0.0.11-12, image: a}";
  EXPECT_NE(input(single, "balancer").digest, input(more, "balancer").digest);
  EXPECT_EQ(input(single, "database").digest, input(more, "database").digest);
  EXPECT_EQ(input(single, "server").digest, input(more, "server").digest);
}

TEST(HostsFile, IsSortedByAddress) {
  const Resource r = web("server: [10.0.0.11, a]");
  EXPECT_EQ(hosts_file(expand(r, built_in("web"))),
            "127.0.0.1 localhost\n::1 localhost ip6-localhost ip6-loopback\n"
            "10.0.0.1 w-database-1\n10.0.0.3 w-balancer-1\n10.0.0.11 w-server-1\n");
}

}  // namespace
}  // namespace cierzo::test::script_input_test
