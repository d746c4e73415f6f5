// The sandbox of cierzo-front.
#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/socket.h>
#include <unistd.h>

#include <csignal>

#include "agent/front/confinement.hpp"

namespace cierzo::front_confinement_test {
namespace {

// Exits with the number of the first call that was not forbidden, or with 0.
[[noreturn]] void try_to_escape() {
  confine_front();
  auto expect_forbidden = [number = 0](long result) mutable {
    ++number;
    if (result != -1 || errno != EPERM) ::_exit(number);
  };
  expect_forbidden(::open("/etc/passwd", O_RDONLY));
  expect_forbidden(::socket(AF_UNIX, SOCK_STREAM, 0));
  expect_forbidden(::kill(0, 0));
  expect_forbidden(::setpgid(0, 0));         // The agent kills it by its process group.
  expect_forbidden(::shutdown(0, SHUT_RD));  // The port would stay closed for its successor.
  expect_forbidden(::fork());
  expect_forbidden(::execl("/bin/false", "false", nullptr));
  ::_exit(0);
}

TEST(FrontDeathTest, ReachesNoFileSocketOrProcess) {
  EXPECT_EXIT(try_to_escape(), testing::ExitedWithCode(0), "");
}

}  // namespace
}  // namespace cierzo::front_confinement_test
