// Autoscaling programs as real processes.
#include "agent/leader/controllers/autoscale_host.hpp"

#include <gtest/gtest.h>
#include <sys/stat.h>

#include <filesystem>
#include <fstream>

namespace cierzo::autoscale_host_test {
namespace {

ProgramCount run_as_program(const std::string& script, mode_t mode = 0755) {
  std::string directory = std::filesystem::temp_directory_path() / "cierzo-autoscale-XXXXXX";
  EXPECT_NE(::mkdtemp(directory.data()), nullptr);
  std::ofstream(directory + "/p") << "#!/bin/sh\n" << script << "\n";
  ::chmod((directory + "/p").c_str(), mode);
  ProgramCount result = run_scaling_program(directory, "p", "{\"desired\":3}\n");
  std::filesystem::remove_all(directory);
  if (result.error.starts_with(directory)) result.error.erase(0, directory.size() + 1);
  return result;
}

TEST(ScalingProgram, ReadsJsonAndPrintsACount) {
  EXPECT_EQ(run_as_program("echo thinking >&2; tr -dc 0-9; echo").count, 3);
  for (const std::string word : {"NaN", "-1", "2.5", "99999999999", "3 4"}) {
    const ProgramCount result = run_as_program("echo " + word);
    EXPECT_EQ(result.count, std::nullopt);
    EXPECT_EQ(result.error, "p must print a count from 0 to 9999, but printed: ‹" + word + "›");
  }
  EXPECT_EQ(run_as_program("seq 9999").count, std::nullopt) << "its output was cut";
  EXPECT_EQ(run_as_program("echo 0; exit 3").error, "p failed with exit status 3: ‹0›");
}

TEST(ScalingProgram, MustBeExecutableAndSafeFromOtherUsers) {
  EXPECT_EQ(run_as_program("echo 1", 0644).error,
            "p is missing or not executable; install it on every voter");
  EXPECT_TRUE(run_as_program("echo 1", 0775).error.starts_with("p or its directory is writable"));
}

}  // namespace
}  // namespace cierzo::autoscale_host_test
