#include "resources/model/capacity.hpp"

#include <gtest/gtest.h>

namespace cierzo::test::capacity_test {
namespace {

constexpr std::uint64_t gib = 1024 * 1024;

std::uint64_t for_vms(const Capacity& capacity, std::uint64_t machine_kib) {
  return capacity_offered_to_vms(capacity, machine_kib, 4).memory_kib;
}

TEST(Capacity, a_host_reserves_memory) {
  EXPECT_EQ(for_vms({}, 1 * gib), 768 * 1024) << "a small host must run a VM, too";
  EXPECT_EQ(for_vms({}, 2 * gib), 1536 * 1024);
  EXPECT_EQ(for_vms({}, 8 * gib), 7680 * 1024);
  EXPECT_EQ(for_vms({}, 200 * gib), 194 * gib);
}

TEST(Capacity, the_configuration_overrides_the_defaults) {
  EXPECT_EQ(for_vms({{}, {}, 3 * gib, 0}, 8 * gib), 5 * gib);
  EXPECT_EQ(for_vms({{}, {}, 0, 0}, 8 * gib), 8 * gib);
  EXPECT_EQ(for_vms({{}, {}, 9 * gib, 0}, 8 * gib), 0U);
  EXPECT_EQ(for_vms({8 * gib, {}, {}, 0}, 8 * gib), 8 * gib) << "a configured total is exact";
}

TEST(Capacity, unreserved_cpus_are_overcommitted) {
  EXPECT_EQ(capacity_offered_to_vms({}, gib, 4).cpus, 32);
  EXPECT_EQ(capacity_offered_to_vms({{}, {}, {}, 1}, gib, 4).cpus, 24);
  EXPECT_EQ(capacity_offered_to_vms({{}, {}, {}, 5}, gib, 4).cpus, 0);
  EXPECT_EQ(capacity_offered_to_vms({{}, 3, {}, 1}, gib, 4).cpus, 3);
}

}  // namespace
}  // namespace cierzo::test::capacity_test
