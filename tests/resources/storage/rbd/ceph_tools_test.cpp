// Reads the output of Ceph releases that the system tests do not have.
#include "resources/storage/rbd/ceph_tools.hpp"

#include <gtest/gtest.h>

#include <fstream>

#include "resources/os/error.hpp"
#include "tests/support/fake_programs.hpp"

namespace cierzo::rbd::ceph_tools_test {
namespace {

class CephOutput : public testing::Test {
 protected:
  [[nodiscard]] std::unique_ptr<Pool> pool_with_key(const std::string& key) const {
    const std::string keyring = directory_.path + "/keyring";
    std::ofstream(keyring) << "[client.cierzo]\n\tkey = " << key << '\n';
    return make_ceph_tools({.monitors = {"192.0.2.1"}, .pool = "vms", .keyring = keyring},
                           directory_.path + "/ceph.conf");
  }

  test::ScratchDirectory directory_;
  test::FakePrograms programs_;
};

TEST_F(CephOutput, BothFormatsOfTheBlocklistAreRead) {
  const std::string clients = R"([{"addr":"192.0.2.7:0/1","until":"2037-01-01T00:00:00"}])";
  const std::string ranges = R"([{"range":"198.51.100.0/24","until":"2037-01-01T00:00:00"}])";
  for (const std::string& output :
       {clients + ranges, R"({"blocklist":)" + clients + R"(,"range_blocklist":)" + ranges + "}"}) {
    programs_.add("ceph", output + "\nlisted 2 entries");
    EXPECT_EQ(pool_with_key("AQAAAA==")->blocklisted(), Clients{"192.0.2.7:0/1"}) << output;
  }
}

TEST_F(CephOutput, AKeyThatIsTooNewForTheClientIsNamed) {
  programs_.add("rbd", "rbd: couldn't connect to the cluster!", EIO);
  programs_.add("ceph", "[errno 5] RADOS I/O error (error connecting to the cluster)", 1);
  const auto names_key_type = [](const std::function<void()>& call) {
    return guarded(call).text.contains("has the type aes256k");
  };
  EXPECT_TRUE(names_key_type([&] { (void)pool_with_key("AgAAAA==")->info("a"); }));
  EXPECT_TRUE(names_key_type([&] { (void)pool_with_key("AgAAAA==")->free_bytes(); }));
  EXPECT_FALSE(names_key_type([&] { (void)pool_with_key("AQAAAA==")->info("a"); }));
}

}  // namespace
}  // namespace cierzo::rbd::ceph_tools_test
