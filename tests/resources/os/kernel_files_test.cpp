// Reads /proc and /sys as servers with ZFS, huge pages and multipath NVMe drives have them.
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>

#include "resources/os/block_counters.hpp"
#include "resources/os/host_memory.hpp"
#include "resources/providers/libvirt/usage/kernel.hpp"
#include "tests/support/scratch_directory.hpp"

namespace cierzo::kernel_files_test {
namespace {

class KernelFiles : public testing::Test {
 protected:
  void write(const std::string& name, const std::string& text) const {
    const std::filesystem::path path = root_.path + "/" + name;
    std::filesystem::create_directories(path.parent_path());
    std::ofstream(path) << text << '\n';
  }
  void add_disk(const std::string& name, const std::string& counters) const {
    write("sys/block/" + name + "/device", "");
    write("sys/block/" + name + "/hidden", name.contains('c') ? "1" : "0");
    write("sys/block/" + name + "/stat", counters);
  }
  void set_arc(const std::string& size) const {
    write("proc/spl/kstat/zfs/arcstats",
          "9 1 0x01 147 39984 1 2\nname type data\nc 4 9999\nc_min 4 2048\nc_max 4 99999\nsize 4 " +
              size + "\ncompressed_size 4 7\nl2_size 4 8888888");
  }

  test::ScratchDirectory root_;
};

TEST_F(KernelFiles, TheCacheOfZfsIsAvailableDownToItsMinimum) {
  write("proc/meminfo", "MemTotal: 900 kB\nMemAvailable: 100 kB\nBuffers: 5 kB");
  EXPECT_EQ(read_available_memory(root_.path).ordinary_kib, 100U);
  set_arc("10240");
  EXPECT_EQ(read_available_memory(root_.path).ordinary_kib, 108U);
  set_arc("1024");
  EXPECT_EQ(read_available_memory(root_.path).ordinary_kib, 100U);
}

TEST_F(KernelFiles, UnusedHugePagesAreCountedApartFromOrdinaryMemory) {
  write("sys/kernel/mm/hugepages/hugepages-2048kB/free_hugepages", "10");
  write("sys/kernel/mm/hugepages/hugepages-2048kB/resv_hugepages", "4");
  write("sys/kernel/mm/hugepages/hugepages-1048576kB/free_hugepages", "2");
  const AvailableMemory available = read_available_memory(root_.path);
  EXPECT_EQ(available.huge_pages_kib, (6U * 2048) + (2U * 1048576));
  EXPECT_EQ(available.ordinary_kib, 0U);
}

TEST_F(KernelFiles, TheTrafficOfAMultipathDriveCountsOnce) {
  add_disk("nvme1n1", "0 0 0 0 0 0 0 0 0 0 0 0");  // As in Linux 6.1.
  add_disk("nvme1c0n1", "1 0 1 0 1 0 2 0 0 5 0 0");
  add_disk("nvme1c2n1", "1 0 2 0 1 0 4 0 0 6 0 0");
  add_disk("nvme1n11", "1 0 10 0 1 0 20 0 0 7 0 0");  // As in later versions.
  add_disk("nvme1c0n11", "1 0 10 0 1 0 20 0 0 7 0 0");
  add_disk("nvme11n1", "0 0 0 0 0 0 0 0 0 0 0 0");
  const auto values = libvirt::KernelUsage(root_.path).read_host().host.values;
  EXPECT_EQ(values[Figure::disk_read], 13 * 512);
  EXPECT_EQ(values[Figure::disk_write], 26 * 512);
  const std::string disks = root_.path + "/sys/block";
  const BlockCounters counters = read_block_counters(disks + "/nvme1n1", disks);
  EXPECT_EQ(counters.reads, 2U);
  EXPECT_EQ(counters.active_ms, 11U);
}

}  // namespace
}  // namespace cierzo::kernel_files_test
