// Tests the connection to libvirtd.
#include "resources/providers/libvirt/connection.hpp"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <thread>

#include "resources/providers/libvirt/event_loop.hpp"

namespace cierzo::libvirt::connection_test {
namespace {

// Returns the URI of a socket in the abstract namespace that accepts connections and never answers.
std::string silent_daemon() {
  const std::string name = "cierzo-test-" + std::to_string(getpid());
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  name.copy(address.sun_path + 1, name.size());
  const int listener = socket(AF_UNIX, SOCK_STREAM, 0);
  if (bind(listener, reinterpret_cast<sockaddr*>(&address), sizeof address) != 0) std::abort();
  listen(listener, 8);
  return "qemu+unix:///system?socket=@" + name;
}

// Connects with one free descriptor, which is enough for the socket but not for GLib. Prints the
// error and exits.
[[noreturn]] void connect_with_one_free_descriptor() {
  const std::string uri = silent_daemon();
  const auto loop = event_loop();
  const int lowest_free = open("/dev/null", O_RDONLY);
  close(lowest_free);
  const rlimit limit{static_cast<rlim_t>(lowest_free) + 1, static_cast<rlim_t>(lowest_free) + 1};
  setrlimit(RLIMIT_NOFILE, &limit);
  const Link link(uri, std::make_shared<VmEventSink>());
  alarm(30);
  // The link has no notification for a failed attempt.
  for (;; std::this_thread::yield()) {
    try {
      (void)link.get();
    } catch (const Refused& refused) {
      if (refused.outcome.text.find("open files") == std::string::npos) continue;
      std::cerr << refused.outcome.text << "\n";
      std::_Exit(0);
    }
  }
}

TEST(LibvirtLink, reports_a_lack_of_descriptors_instead_of_aborting) {
  GTEST_FLAG_SET(death_test_style, "threadsafe");
  EXPECT_EXIT(connect_with_one_free_descriptor(), testing::ExitedWithCode(0),
              "too many open files; raise LimitNOFILE=");
}

TEST(LibvirtLink, shows_concurrent_callers_the_same_test_driver) {
  const std::string node = testing::TempDir() + "node-" + std::to_string(getpid()) + ".xml";
  std::ofstream(node) << "<node/>";
  const Link link("test://" + node, std::make_shared<VmEventSink>());
  const auto give_up = std::chrono::steady_clock::now() + std::chrono::seconds(30);
  while (link.connection_count() == 0 && std::chrono::steady_clock::now() < give_up)
    std::this_thread::yield();
  const Connection first = link.get(), second = link.get();
  std::filesystem::remove(node);
  const Domain made(virDomainCreateXML(
      first.get(),
      "<domain type='test'><name>a</name><memory>1024</memory><os><type>hvm</type></os></domain>",
      0));
  ASSERT_TRUE(made);
  EXPECT_EQ(virConnectNumOfDomains(second.get()), 1);
}

}  // namespace
}  // namespace cierzo::libvirt::connection_test
