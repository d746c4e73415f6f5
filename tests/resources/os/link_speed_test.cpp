// Tests the speed of stacked interfaces, in a directory that is laid out like /sys/class/net.
#include "resources/os/link_speed.hpp"

#include <gtest/gtest.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>

namespace cierzo::link_speed_test {
namespace {

class LinkSpeed : public ::testing::Test {
 protected:
  ~LinkSpeed() override { std::filesystem::remove_all(root_); }

  void set(const std::string& file, const std::string& text) {
    std::filesystem::create_directories((root_ / file).parent_path());
    std::ofstream(root_ / file) << text << "\n";
  }
  void add(const std::string& name, int mbit, const std::string& upper,
           const char* mark = "uevent") {
    set(name + "/speed", std::to_string(mbit));
    set(name + "/carrier", "1");
    set(name + "/" + mark, "");
    if (!upper.empty())
      std::filesystem::create_symlink(root_ / name, root_ / upper / ("lower_" + name));
  }
  std::uint64_t speed() const { return read_link_speed(root_ / "br0"); }

  const std::filesystem::path root_ =
      std::filesystem::temp_directory_path() / ("cierzo-links-" + std::to_string(::getpid()));
};

TEST_F(LinkSpeed, a_bridge_on_a_vlan_on_a_bond_has_the_speed_of_its_slowest_working_port) {
  add("br0", 26000, "");
  add("tap0", 10, "br0", "tun_flags");
  add("veth0", 10000, "br0");
  add("bond0.7", 26000, "br0");
  add("bond0", 26000, "bond0.7");
  add("eth0", 25000, "bond0", "device");
  add("eth1", 1000, "bond0", "device");
  EXPECT_EQ(speed(), 1000U);
  set("eth1/bonding_slave/state", "backup");
  EXPECT_EQ(speed(), 25000U);
  set("eth1/bonding_slave/state", "active");
  set("eth1/carrier", "0");
  EXPECT_EQ(speed(), 25000U);
}

TEST_F(LinkSpeed, a_virtual_port_counts_only_without_a_physical_one) {
  add("br0", 10000, "");
  add("tap0", 10, "br0", "tun_flags");
  EXPECT_EQ(speed(), 0U);
  add("veth0", 10000, "br0");
  EXPECT_EQ(speed(), 10000U);
  add("virtio0", -1, "br0", "device");
  EXPECT_EQ(speed(), 0U);
  EXPECT_EQ(read_link_speed_to("127.0.0.1"), 0U);
}

}  // namespace
}  // namespace cierzo::link_speed_test
