#include "resources/os/host_memory.hpp"

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <string_view>

#include "manifests/number.hpp"
#include "resources/os/files.hpp"

namespace cierzo {
namespace {

std::uint64_t read_mem_available_kib(const std::string& meminfo) {
  std::ifstream in(meminfo);
  std::uint64_t kib = 0;
  for (std::string word; in >> word;) {
    if (word == "MemAvailable:" && in >> kib) break;
  }
  return kib;
}

// ZFS shrinks its cache (the ARC) down to `c_min` when memory is short, but MemAvailable does not
// include it. Each line of the file has a name, a type and a value in bytes.
std::uint64_t read_reclaimable_arc_kib(const std::string& arcstats) {
  std::ifstream in(arcstats);
  std::uint64_t size = 0, minimum = 0;
  for (std::string word, type; in >> word;) {
    if (word == "size") in >> type >> size;
    if (word == "c_min") in >> type >> minimum;
  }
  return (size - std::min(size, minimum)) / 1024;
}

// `pool` is a directory such as "hugepages-2048kB". Its free pages include those that are promised
// to a process. (the kernel's admin-guide/mm/hugetlbpage.rst)
std::uint64_t read_unused_huge_pages_kib(const std::filesystem::path& pool) {
  constexpr std::string_view prefix = "hugepages-";
  const std::string name = pool.filename();
  if (!name.starts_with(prefix)) return 0;
  const auto page_kib = manifests::parse_number<std::uint64_t>(
      name.substr(prefix.size(), name.find("kB") - prefix.size()));
  std::uint64_t free = 0, promised = 0;
  std::ifstream(pool / "free_hugepages") >> free;
  std::ifstream(pool / "resv_hugepages") >> promised;
  return (free - std::min(free, promised)) * page_kib.value_or(0);
}

}  // namespace

AvailableMemory read_available_memory(const std::string& root) {
  AvailableMemory available;
  available.ordinary_kib = read_mem_available_kib(root + "/proc/meminfo") +
                           read_reclaimable_arc_kib(root + "/proc/spl/kstat/zfs/arcstats");
  for (const std::filesystem::path& pool : try_list_directory(root + "/sys/kernel/mm/hugepages"))
    available.huge_pages_kib += read_unused_huge_pages_kib(pool);
  return available;
}

}  // namespace cierzo
