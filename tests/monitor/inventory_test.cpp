#include "monitor/inventory/inventory.hpp"

#include <gtest/gtest.h>

#include "resources/model/state_index.hpp"

namespace cierzo::inventory_test {
namespace {

using namespace std::chrono_literals;

const InstanceName web1{"myweb-server-1"};

Report report_of(std::uint32_t host) {
  Report report;
  report.host = HostId{host};
  report.hypervisor_answers = true;
  report.capacity.memory_free_kib = 1024;
  Observed seen;
  seen.name = web1;
  seen.presence = Presence::present;
  seen.since = 3s;  // An age.
  seen.start.last = 2s;
  report.instances.push_back(seen);
  return report;
}

HostFacts host(std::uint32_t id, HostState state) {
  return {HostId{id}, "node" + std::to_string(id), "10.0.0." + std::to_string(id), state, {}};
}

TEST(Inventory, TurnsAgesIntoTheReceiversTime) {
  Inventory inventory;
  inventory.store_report(report_of(1), 100s);
  const auto seen = inventory.observed({host(1, HostState::online)});
  ASSERT_EQ(seen.size(), 1U);
  EXPECT_EQ(seen[0].since, Time(97s));
  EXPECT_EQ(seen[0].start.last, Time(98s));
}

// Rule 18 (unknown is not down).
TEST(Inventory, DoesNotBlameTheHypervisorForTheDisk) {
  for (const bool polled : {false, true}) {
    Report report = report_of(1);
    report.polled = polled;
    report.hypervisor_answers = false;
    report.disks_unreadable = true;
    Inventory inventory;
    inventory.store_report(report, 0s);
    const std::string why = why_unreachable(inventory.views({host(1, HostState::online)})[0]);
    EXPECT_TRUE(why.starts_with("the storage of host")) << why;
  }
}

TEST(Inventory, IsUnknownIfTheHostOrItsHypervisorDoesNotRespond) {
  Inventory inventory;
  inventory.store_report(report_of(1), 0s);
  EXPECT_EQ(inventory.observed({host(1, HostState::online)})[0].presence, Presence::present);
  EXPECT_EQ(inventory.observed({host(1, HostState::unreachable)})[0].presence, Presence::unknown);
  Report silent = report_of(1);
  silent.hypervisor_answers = false;
  inventory.store_report(silent, 1s);
  EXPECT_EQ(inventory.observed({host(1, HostState::online)})[0].presence, Presence::unknown);
}

// Rule 18 (unknown is not down): a report without an inventory contributes only its error.
TEST(Inventory, IgnoresAReportWithoutAnInventory) {
  Inventory inventory;
  Report blind = report_of(1);
  blind.polled = false;
  blind.hypervisor_answers = false;
  blind.hypervisor_error = "libvirtd cannot be reached";
  inventory.store_report(blind, 0s);
  EXPECT_EQ(inventory.report_of(HostId{1}), nullptr);
  EXPECT_TRUE(inventory.observed({host(1, HostState::online)}).empty());
  const HostView view = inventory.views({host(1, HostState::online)})[0];
  EXPECT_FALSE(view.inventory_known);
  EXPECT_EQ(view.hypervisor_error, "libvirtd cannot be reached");
  inventory.store_report(report_of(1), 1s);
  EXPECT_TRUE(inventory.views({host(1, HostState::online)})[0].inventory_known);
  EXPECT_EQ(inventory.poll_error(HostId{1}).text, "");
}

// Rule 14 (lost and stopped hosts): what a lost host last reported decides what may be started
// elsewhere.
TEST(Inventory, KeepsWhatALostHostReportedUntilItIsBack) {
  Inventory inventory;
  inventory.store_report(report_of(1), 0s);
  const auto lost = inventory.observed({host(1, HostState::lost)});
  ASSERT_EQ(lost.size(), 1U);
  EXPECT_EQ(lost[0].presence, Presence::unknown);
  inventory.forget(HostId{1});
  EXPECT_TRUE(inventory.observed({host(1, HostState::online)}).empty());
  EXPECT_FALSE(inventory.views({host(1, HostState::online)})[0].inventory_known);
}

// Rule 14 (lost and stopped hosts): a stopped host is never lost by timeout. Without a report, the
// catalog lists its VMs.
TEST(Inventory, ListsTheVmsOfAStoppedHostAsUnknown) {
  Inventory inventory;
  HostFacts held = host(2, HostState::stopped);
  held.instances_at_stop = {web1, InstanceName{"myweb-server-2"}};
  EXPECT_EQ(inventory.observed({held}).size(), 2U);
  inventory.store_report(report_of(2), 0s);
  const auto seen = inventory.observed({held});
  ASSERT_EQ(seen.size(), 2U) << "what it reported is not listed twice";
  for (const Observed& observed : seen) EXPECT_EQ(observed.presence, Presence::unknown);
}

// Placement must distinguish a missing path from one that the host was not asked about.
TEST(Inventory, ListsTheRequestedImagePaths) {
  Inventory inventory;
  Report report = report_of(1);
  report.images = {{"/srv/a.qcow2", "d"}};
  report.images_asked = {"/srv/a.qcow2", "/srv/b.qcow2"};
  inventory.store_report(report, 0s);
  const HostView view = inventory.views({host(1, HostState::online)})[0];
  EXPECT_EQ(view.images, report.images);
  EXPECT_EQ(view.images_asked, report.images_asked);
}

TEST(Inventory, BelievesAHostOnlyAboutItself) {
  Inventory inventory;
  Report report = report_of(1);
  report.instances[0].host = HostId{7};
  inventory.store_report(report, 0s);
  EXPECT_EQ(inventory.observed({host(1, HostState::online)})[0].host, HostId{1});
}

TEST(Inventory, KnowsNothingOfAHostThatItForgot) {
  Inventory inventory;
  inventory.store_report(report_of(1), 0s);
  inventory.forget(HostId{1});
  EXPECT_EQ(inventory.report_of(HostId{1}), nullptr);
  EXPECT_EQ(inventory.digest(HostId{1}), "");
}

}  // namespace
}  // namespace cierzo::inventory_test
