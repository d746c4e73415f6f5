#include "monitor/health/boot_watch.hpp"

#include <gtest/gtest.h>

namespace cierzo::boot_watch_test {
namespace {

using namespace std::chrono_literals;
using enum GuestBoot::Stage;
using Address = BootWatch::Address;

constexpr Time began = 1h;
constexpr const char* cloud_init_begins =
    "[   9.1] cloud-init[301]: Cloud-init v. 25.1.4 running 'init-local' at Sun. Up 9 seconds.\r\n";
constexpr const char* cloud_init_ends =
    "[  99.0] cloud-init[502]: Cloud-init v. 25.1.4 finished at Sun. Up 99 seconds\r\n";
constexpr const char* agent_script_fails =
    "[  98.1] cloud-init[502]: cannot install the QEMU guest agent\r\n"
    "[\x1b[0;32m  OK  \x1b[0m] Started cron.service\r\n"
    "[  98.2] cloud-init[502]: 2027-01-10 01:02:03,456 - log_util.py[WARNING]: Running module "
    "scripts_vendor (<module 'cloudinit.config.cc_scripts_vendor' from '/usr/lib'>) failed\r\n";

GuestBoot::Stage stage(const BootWatch::Signs& signs, Duration age, BootWatch watch = {}) {
  return watch.observe(signs, began + age).stage;
}

TEST(BootWatch, AGuestIsAwaitedUntilItsAgentOrItsAddressAnswers) {
  for (const Address address : {Address::not_probed_yet, Address::silent}) {
    EXPECT_EQ(stage({.boot_began = began, .address = address}, 1h), silent);
    EXPECT_EQ(stage({.boot_began = began, .readiness = Readiness::up, .address = address}, 1s), up);
  }
  EXPECT_EQ(stage({.boot_began = began, .address = Address::answers}, 1s), up);
}

TEST(BootWatch, AGuestWithoutAProbeIsAwaitedOnlyWhileItsAgentMayStillAnswer) {
  EXPECT_EQ(stage({.boot_began = began}, 1min), silent);
  EXPECT_EQ(stage({.boot_began = began}, 2min), unobserved);
  EXPECT_EQ(stage({.boot_began = began, .has_channel = false}, 1s), unobserved);
}

TEST(BootWatch, AGuestThatHasComeUpIsAwaitedAgainOnlyInItsNextBoot) {
  BootWatch watch;
  EXPECT_EQ(watch.observe({.boot_began = began, .readiness = Readiness::ready}, began).stage, up);
  EXPECT_EQ(stage({.boot_began = began, .address = Address::silent}, 1min, watch), up);
  EXPECT_EQ(stage({.boot_began = began + 1min, .address = Address::silent}, 1min, watch), silent);
}

TEST(BootWatch, AMigrationOrARestartOfTheAgentIsNoBoot) {
  for (const bool uses_cloud_init : {false, true}) {
    const auto found = [&](Address address) {
      return stage({.address = address, .uses_cloud_init = uses_cloud_init}, 1s);
    };
    EXPECT_EQ(found(Address::not_probed_yet), up);
    EXPECT_EQ(found(Address::answers), up);
    EXPECT_EQ(found(Address::silent), silent);
    EXPECT_EQ(found(Address::cannot_be_probed), unobserved);
  }
}

TEST(BootWatch, OnlyAnAwaitedGuestShowsItsConsoleAndOnlyAsText) {
  BootWatch watch;
  watch.take_console("one\r\ntwo\r\n\x1b[2J\x1b[1;1Hthree\r\n\r\n  Booting \xff\a\r\n");
  EXPECT_EQ(watch.observe({.boot_began = began}, began).console, "two | three |   Booting ?");
  EXPECT_EQ(watch.observe({.boot_began = began, .readiness = Readiness::up}, began), GuestBoot{});
}

TEST(BootWatch, TheConsoleShowsTheResultOfCloudInitInAGuestWithoutItsAgent) {
  const BootWatch::Signs signs{
      .boot_began = began, .address = Address::answers, .uses_cloud_init = true};
  BootWatch watch;
  std::string log = std::string(cloud_init_begins) + agent_script_fails;
  watch.take_console(log);
  EXPECT_EQ(stage(signs, 1h, watch), cloud_init);
  watch.take_console(log += cloud_init_ends);
  EXPECT_EQ(watch.observe(signs, began),
            (GuestBoot{
                up, "cannot install the QEMU guest agent | Running module scripts_vendor failed"}));
  watch.take_console(log.append(cloud_init_begins).append(cloud_init_ends));
  EXPECT_EQ(watch.observe(signs, began), GuestBoot{}) << "that was the failure of an earlier boot";
}

TEST(BootWatch, TheConsoleShowsThatCloudInitHasDiscardedItsConfiguration) {
  BootWatch watch;
  watch.take_console(std::string(cloud_init_begins) +
                     "cloud-init[4]: 2027-01-10 - util.py[WARNING]: Failed loading yaml blob.\r\n" +
                     cloud_init_ends);
  EXPECT_EQ(watch.observe(
                {.boot_began = began, .address = Address::answers, .uses_cloud_init = true}, began),
            (GuestBoot{up, "Failed loading yaml blob."}));
}

TEST(BootWatch, AnAgentWithoutCommandsOrAPassedCheckDoesNotEndTheWaitForCloudInit) {
  const BootWatch::Signs signs{
      .boot_began = began, .readiness = Readiness::up, .uses_cloud_init = true};
  BootWatch watch;
  watch.take_console(cloud_init_begins);
  EXPECT_EQ(watch.observe(signs, began).stage, cloud_init);
  EXPECT_EQ(stage(signs, 1h, watch), cloud_init);
  watch.take_console(std::string(cloud_init_begins) +
                     "[  OK  ] Reached target cloud-init.target - Cloud-init target.\r\n");
  EXPECT_EQ(stage(signs, 1h, watch), up);
}

TEST(BootWatch, CloudInitIsUnobservedInAGuestThatAnswersButShowsNothingOfIt) {
  const BootWatch::Signs signs{
      .boot_began = began, .address = Address::answers, .uses_cloud_init = true};
  BootWatch watch;
  EXPECT_EQ(watch.observe(signs, began + 5min).stage, cloud_init);
  EXPECT_EQ(stage(signs, 6min, watch), cloud_init);
  EXPECT_EQ(stage(signs, 7min, watch), unobserved);
}

}  // namespace
}  // namespace cierzo::boot_watch_test
