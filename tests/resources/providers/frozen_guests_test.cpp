// How long a host excuses a guest that it freezes.
#include "resources/providers/libvirt/backup/frozen_guests.hpp"

#include <gtest/gtest.h>

#include "resources/os/error.hpp"

namespace cierzo::frozen_guests_test {
namespace {

TEST(FrozenGuests, AFreezeEndsWithItsThawItsTimeOrARebootOfItsOwnGuest) {
  const InstanceName name{"db-vm-1"}, other{"web-vm-1"};
  const std::chrono::hours hour{1};
  libvirt::FrozenGuests guests("");
  guests.allow_freeze_for(name, hour);
  guests.note_reboot(other);
  EXPECT_EQ(guarded([&] { guests.require_no_freeze(name); }).kind, FailureKind::frozen);
  EXPECT_TRUE(guarded([&] { guests.require_no_freeze(other); }).ok());
  guests.note_thaw(name);
  EXPECT_FALSE(guests.is_freezing(name));

  guests.allow_freeze_for(name, -hour);
  EXPECT_FALSE(guests.is_freezing(name));

  guests.allow_freeze_for(name, hour);
  guests.note_reboot(name);
  EXPECT_FALSE(guests.is_freezing(name));
}

}  // namespace
}  // namespace cierzo::frozen_guests_test
