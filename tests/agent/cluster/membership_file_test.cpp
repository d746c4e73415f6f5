#include "agent/cluster/membership_file.hpp"

#include <gtest/gtest.h>

#include "resources/os/files.hpp"
#include "tests/support/scratch_directory.hpp"

namespace cierzo::membership_file_test {
namespace {

using List = std::vector<election::Member>;

election::Member member(std::uint32_t id, const std::string& key) {
  return {HostId{id}, "node" + std::to_string(id), true, false, "", key};
}

TEST(FormerMembership, AppliesUnlessTheHostWasSetUpForAnotherCluster) {
  const List remembered = {member(1, "a"), member(2, "b"), member(3, "c")};
  const auto applies = [&](const List& configured) {
    return choose_initial_members(HostId{1}, configured, remembered) == remembered;
  };
  EXPECT_TRUE(applies({member(1, "a")}));
  EXPECT_TRUE(applies({member(1, "a"), member(2, "b"), member(4, "removed")}));
  EXPECT_FALSE(applies({member(1, "new"), member(2, "b")}));
  EXPECT_FALSE(applies({member(1, "a"), member(2, "foreign")}));
}

TEST(FormerMembership, IsProvedByAnyDiskAndByADamagedNote) {
  for (const char* file : {"state/disks/db-1.owner", "state/disks/replicas/db-1.2/owner",
                           "hdd/cierzo-disks/retained/db-1.0a0a0a0a/owner", "membership/node1"}) {
    const test::ScratchDirectory root;
    Config config;
    config.name = "node1";
    config.state = root.path + "/state";
    config.secret_key_file = root.path + "/secret.key";
    config.storage_classes = {{"hdd", root.path + "/hdd"}};
    const std::filesystem::path path = root.path + "/" + file;
    make_qemu_directory(path.parent_path());
    EXPECT_FALSE(find_former_membership(config)) << file;
    write_whole_file(path, "damaged\n");
    EXPECT_EQ(find_former_membership(config).value_or(FormerMembership{}).evidence, path);
  }
}

}  // namespace
}  // namespace cierzo::membership_file_test
