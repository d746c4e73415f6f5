// Durations, rates, sizes and `off`, by themselves and wherever a manifest has them.
#include <gtest/gtest.h>

#include "manifests/join.hpp"
#include "resources/common/units.hpp"
#include "resources/model/attribute_table.hpp"
#include "tests/resources/read.hpp"

namespace cierzo::test::values_test {
namespace {

using namespace std::chrono_literals;

Read read_with(const std::string& attributes, const std::string& fields = "start: 'true'") {
  return read_manifest("generic: {g: {ensure: running, " + attributes +
                           ", vm: {ip: 10.0.0.1, image: a, stateful: true, " + fields + "}}}",
                       "g.yaml");
}

std::string errors_with(const std::string& attributes) {
  return manifests::join(read_with(attributes).messages, "\n");
}

TEST(Values, ADurationNeedsAUnit) {
  const std::pair<const char*, Duration> exact[] = {
      {"250us", 250us}, {"500ms", 500ms}, {"0s", 0s},    {"90s", 90s},
      {"90m", 90min},   {"36h", 36h},     {"30d", 720h}, {"2w", 336h}};
  for (const auto& [text, duration] : exact) {
    EXPECT_EQ(parse_duration(text), duration) << text;
    EXPECT_EQ(print_duration(duration), text);
  }
  EXPECT_EQ(parse_duration("0.1 s"), 100ms);
  EXPECT_EQ(parse_duration("0"), 0s);
  for (const char* wrong : {"", "5", "s", "-1s", "1M", "1h30m", "1e3s", "1..5s", "0.1us", "off",
                            "6000w", "99999999999999999999999h"})
    EXPECT_FALSE(parse_duration(wrong)) << wrong;
  EXPECT_TRUE(parse_duration("1s", 1s, 1min) && parse_duration("60s", 1s, 1min));
  EXPECT_FALSE(parse_duration("999ms", 1s, 1min) || parse_duration("61s", 1s, 1min));
}

TEST(Values, ARateSaysWhetherItCountsBitsOrBytes) {
  const std::pair<const char*, std::uint64_t> exact[] = {{"off", 0},
                                                         {"100 MiB/s", 104'857'600},
                                                         {"100 Mbit/s", 12'500'000},
                                                         {"512 KiB/s", 524'288},
                                                         {"16 Gbit/s", 2'000'000'000},
                                                         {"1001 B/s", 1001}};
  for (const auto& [text, rate] : exact) {
    EXPECT_EQ(parse_rate(text), rate) << text;
    EXPECT_EQ(print_rate(rate), text);
  }
  EXPECT_EQ(parse_rate("2.5Gbit/s"), 312'500'000U);
  for (const char* wrong : {"", "0", "100", "100M", "100 MiB", "100Mbit", "100MB/s", "100Mb/s",
                            "0MiB/s", "0.001kbit/s", "2000GiB/s", "none"})
    EXPECT_FALSE(parse_rate(wrong)) << wrong;
}

TEST(Values, MemoryMayHaveAFractionButNoDecimalUnit) {
  EXPECT_EQ(read_with("vm_mem: 1.5G").resource.value().memory_kib, 1536U * 1024);
  EXPECT_EQ(read_with("vm_mem: 1048576").resource.value().memory_kib, 1024U * 1024);
  EXPECT_NE(errors_with("vm_mem: 4GB").find("with the unit K, M, G or T"), std::string::npos);
  EXPECT_EQ(parse_memory_kib("1.2G"), 1229U * 1024);
  EXPECT_FALSE(parse_memory_kib("1.0001K"));
}

TEST(Values, EveryDurationOfAManifestHasTheSameUnits) {
  const Read read =
      read_with("boot_timeout: 1d, scrub_interval: 2w, backup: {repo: nas, every: 1.5h}",
                "start: {run: 'true', timeout: 1h}, health_check: {tcp: 22, interval: 1d}");
  ASSERT_TRUE(read.resource) << manifests::join(read.messages, "\n");
  EXPECT_EQ(read.resource->timeouts.boot, 24h);
  EXPECT_EQ(read.resource->replication.scrub_interval, 336h);
  EXPECT_EQ(read.resource->backup.value().every, 5400);
}

// A tool of YAML 1.1 rewrites `off` as `false`.
TEST(Values, DisabledIsOff) {
  for (const std::string name :
       {"hang_timeout", "recover_within", "scrub_interval", "disk_bandwidth", "disk_iops",
        "network_bandwidth", "vm_mem_max", "vm_ncpu_max", "backup"}) {
    const BuiltInAttribute& attribute = *find_built_in(name);
    for (const char* word : {": off", ": false"}) {
      const Read read = read_with(name + word);
      ASSERT_TRUE(read.resource) << name << word;
      const std::string text = attribute.print(*read.resource);
      EXPECT_EQ(text.empty() ? std::string(attribute.if_empty) : text, "off") << name;
    }
    for (const char* word : {": none", ": never", ": 0"})
      EXPECT_NE(errors_with(name + word), "") << name << word;
  }
  const Read manual = read_with("backup: {repo: nas, every: off, verify: false}");
  EXPECT_EQ(manual.resource.value().backup, BackupPolicy{"nas"});
  EXPECT_NE(errors_with("backup: {repo: nas, every: never}").find("or off"), std::string::npos);
}

}  // namespace
}  // namespace cierzo::test::values_test
