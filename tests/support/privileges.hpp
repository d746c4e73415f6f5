// Lets the tests that create namespaces, mount file systems or change their user be skipped.
#pragma once
#include <gtest/gtest.h>
#include <linux/capability.h>
#include <sys/prctl.h>
#include <unistd.h>

namespace cierzo::test {

// False for an ordinary user, and for root in an unprivileged container.
[[nodiscard]] inline bool has_root_privileges() {
  return ::geteuid() == 0 && ::prctl(PR_CAPBSET_READ, CAP_SYS_ADMIN) == 1 &&
         ::prctl(PR_CAPBSET_READ, CAP_NET_ADMIN) == 1;
}

}  // namespace cierzo::test

// Skips the current test without those privileges. Also list the test after ROOT in the
// cierzo_test() of its program, which gives it the CTest label `root`.
#define SKIP_WITHOUT_ROOT() \
  if (!::cierzo::test::has_root_privileges()) GTEST_SKIP() << "not run: it needs root"
