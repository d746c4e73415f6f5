#include "resources/providers/libvirt/guest/vm_logs.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <cstdlib>
#include <filesystem>
#include <fstream>

namespace cierzo::vm_logs_test {
namespace {

namespace fs = std::filesystem;

TEST(VmLogs, only_the_oldest_of_our_ended_vms_are_deleted) {
  char made[] = "/tmp/cierzo-logs-XXXXXX";  // A template for mkdtemp().
  const std::string root = mkdtemp(made), logs = root + "/libvirt/qemu/";
  fs::create_directories(logs);
  for (const char* name : {"foreign.log", "runs.log", "old.log", "old.log.1.gz", "recent.log"})
    std::ofstream(logs + name).close();
  std::ofstream(root + "/runs.pid").close();
  fs::last_write_time(logs + "recent.log",
                      fs::file_time_type::clock::now() + std::chrono::hours(1));
  for (const char* name : {"runs", "recent", "old", "next"})
    libvirt::limit_vm_logs(name, root, root, 1);
  for (const char* name : {"foreign.log", "runs.log", "recent.log"})
    EXPECT_TRUE(fs::exists(logs + name)) << name;
  for (const char* name : {"old.log", "old.log.1.gz", ".cierzo/old"})
    EXPECT_FALSE(fs::exists(logs + name)) << name;
  fs::remove_all(root);
}

}  // namespace
}  // namespace cierzo::vm_logs_test
