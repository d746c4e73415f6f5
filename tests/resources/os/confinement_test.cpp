// What a parser can do once its input has taken it over.
#include "resources/os/confinement.hpp"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

#include <csignal>

#include "resources/os/subprocess.hpp"
#include "tests/support/privileges.hpp"

namespace cierzo::confinement_test {
namespace {

constexpr ChildLimits limits{std::chrono::seconds(20), 64 << 20, 1024};

TEST(ConfinedFork, CanOnlyCompute) {
  const pid_t parent = ::getpid();
  const auto attempt = [&] {
    std::string can = "compute";
    if (::geteuid() == 0) can += ", be root";
    if (::open("/etc/passwd", O_RDONLY) >= 0) can += ", open";
    if (::socket(AF_UNIX, SOCK_STREAM, 0) >= 0) can += ", connect";
    if (::kill(parent, 0) == 0) can += ", signal";
    if (::fork() >= 0) can += ", fork";
    return can;
  };
  EXPECT_EQ(compute_in_child(attempt, limits).output, "compute");
}

TEST(ConfinedFork, CannotWriteSharedMemoryAndHasNoCrashHandler) {
  auto* shared = static_cast<char*>(
      ::mmap(nullptr, 1, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0));
  (void)compute_in_child([&] { return std::string(1, *shared = 1); }, limits);
  EXPECT_EQ(*shared, 0);
  ::munmap(shared, 1);

  const auto before = std::signal(SIGABRT, [](int) { ::_exit(0); });
  EXPECT_EQ(compute_in_child([]() -> std::string { std::abort(); }, limits).end,
            ChildResult::End::failed);
  std::signal(SIGABRT, before);
}

std::string output_of(const Confinement& confinement, const std::string& script) {
  return run_program(confined_command(confinement, {"sh", "-c", "exec 2>&-;" + script}),
                     limits.time)
      .output;
}

TEST(ConfinedCommand, HasOnlyTheRightsOfItsKind) {
  SKIP_WITHOUT_ROOT();
  using Kind = Confinement::Kind;
  const std::string attempt =
      "echo $(id -u; true </etc/passwd && echo host; true </etc/shadow && echo read; true "
      ">>/etc/shadow && echo write)";
  EXPECT_EQ(output_of({.source = "/etc/passwd"}, attempt), "65533");
  EXPECT_EQ(output_of({Kind::reader, {{"/etc/shadow"}}}, attempt), "65533 host read");
  EXPECT_EQ(output_of({Kind::client}, attempt), "65533 host");
  EXPECT_EQ(output_of({Kind::server, {{"/etc/shadow"}}}, attempt), "65528 read");
  EXPECT_EQ(output_of({}, "echo $$"), "1") << "its children end with it";
  EXPECT_EQ(output_of({.source = "/etc/shadow"}, attempt), "0") << "as with a file on NFS";
}

TEST(ConfinedCommand, RunsForAnOrdinaryUser) {
  const auto run = [] {
    if (::geteuid() == 0 && ::setuid(65534) != 0) ::_exit(2);
    ::_exit(output_of({.input = "/etc/passwd", .source = "/etc/passwd"},
                      "cmp - /dev/fd/3 && echo same") != "same");
  };
  EXPECT_EXIT(run(), testing::ExitedWithCode(0), "");
}

}  // namespace
}  // namespace cierzo::confinement_test
