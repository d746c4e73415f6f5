// Tests the notifications for systemd with a real socket.
#include "agent/runtime/sd_notify.hpp"

#include <gtest/gtest.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cstdlib>
#include <string>

namespace cierzo::systemd::sd_notify_test {
namespace {

class Notify : public testing::Test {
 protected:
  ~Notify() override {
    for (const char* name : {"NOTIFY_SOCKET", "WATCHDOG_USEC", "WATCHDOG_PID"}) ::unsetenv(name);
  }
};

TEST_F(Notify, an_abstract_socket_receives_the_state) {
  const std::string name = "cierzo-notify-" + std::to_string(::getpid());
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  name.copy(address.sun_path + 1, name.size());
  const int receiver = ::socket(AF_UNIX, SOCK_DGRAM, 0);
  const auto size = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + 1 + name.size());
  ASSERT_EQ(::bind(receiver, reinterpret_cast<const sockaddr*>(&address), size), 0);
  ::setenv("NOTIFY_SOCKET", ("@" + name).c_str(), 1);
  notify("READY=1");
  char text[64] = {};
  EXPECT_EQ(::recv(receiver, text, sizeof text, MSG_DONTWAIT), 7);
  EXPECT_STREQ(text, "READY=1");
  ::close(receiver);
  notify("WATCHDOG=1");  // The socket is closed, which must be harmless.
}

TEST_F(Notify, the_watchdog_interval_is_half_the_timeout) {
  EXPECT_EQ(watchdog_every(), std::nullopt);
  ::setenv("WATCHDOG_USEC", "15000000", 1);
  EXPECT_EQ(watchdog_every(), Duration(std::chrono::milliseconds(7500)));
  ::setenv("WATCHDOG_PID", "1", 1);
  EXPECT_EQ(watchdog_every(), std::nullopt) << "the watchdog is for another process";
}

}  // namespace
}  // namespace cierzo::systemd::sd_notify_test
