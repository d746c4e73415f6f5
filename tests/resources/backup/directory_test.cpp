// Which directories can take a backup repository.
#include "resources/backup/directory.hpp"

#include <gtest/gtest.h>

namespace cierzo::test::directory_test {
namespace {

std::string problem_with(const DirectorySight& first, const DirectorySight& second) {
  return find_directory_problem("/nas", {first, second});
}

TEST(RepositoryDirectory, ASingleHostsDataDiskIsNoNas) {
  const DirectorySight disk{.host = "a", .has_marker = true, .is_on_local_file_system = true};
  EXPECT_TRUE(find_directory_problem("/srv/nas", {disk}).contains("own disk of a"));
  EXPECT_EQ(problem_with(disk, {.host = "b", .has_marker = true}), "");
}

TEST(BackupDirectory, MustHaveTheFirstHostsMarkerOnEveryHost) {
  const DirectorySight first{.host = "a", .has_marker = true};
  EXPECT_EQ(problem_with(first, {.host = "b", .has_marker = true}), "");
  EXPECT_EQ(problem_with(first, {.host = "b"}), "/nas is not the same directory on b as on a");
  EXPECT_EQ(problem_with(first, {.host = "b", .error = "stale"}), "b cannot check /nas: stale");
}

TEST(BackupDirectory, MustHaveTheSameRepositoryOnEveryHost) {
  const DirectorySight first{.host = "a", .config = "1"};
  EXPECT_EQ(problem_with(first, {.host = "b", .config = "1"}), "");
  EXPECT_NE(problem_with(first, {.host = "b", .config = "2"}), "");
  EXPECT_NE(problem_with(first, {.host = "b"}), "");
  EXPECT_NE(problem_with({.host = "b", .has_marker = true}, first), "");
}

TEST(BackupDirectory, MustNotBeOnTheOwnDiskOfEvenTheOnlyHost) {
  EXPECT_TRUE(find_directory_problem("/nas", {{.host = "a", .is_local = true, .config = "1"}})
                  .contains("own disk of a"));
}

}  // namespace
}  // namespace cierzo::test::directory_test
