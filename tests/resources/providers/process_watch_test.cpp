// Tests the parsing of QEMU's command line, with shell processes that imitate it.
#include "resources/providers/libvirt/process_watch.hpp"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <spawn.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <chrono>
#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <semaphore>
#include <thread>

#include "resources/os/host_info.hpp"

namespace cierzo::process_watch_test {
namespace {

const ProcessName name{"a", "00000000-0000-4000-8000-000000000001"};

class ProcessWatchTest : public ::testing::Test {
 protected:
  ProcessWatchTest() {
    char made[] = "/tmp/cierzo-watch-XXXXXX";  // A template for mkdtemp().
    directory_ = mkdtemp(made);
  }
  ~ProcessWatchTest() override {
    end();
    std::filesystem::remove_all(directory_);
  }
  // Starts a process with the arguments that libvirt gives QEMU, followed by `more`.
  void start(std::vector<std::string> more) {
    end();
    // The process blocks on its standard input.
    std::vector<std::string> words = {"sh",    "-c",     "echo; read nothing",
                                      "qemu",  "-name",  "guest=a,debug-threads=on",
                                      "-uuid", name.uuid};
    words.insert(words.end(), more.begin(), more.end());
    std::vector<char*> arguments;
    for (std::string& word : words) arguments.push_back(word.data());
    arguments.push_back(nullptr);
    int input[2], begun[2];
    ASSERT_EQ(pipe2(input, O_CLOEXEC), 0);
    ASSERT_EQ(pipe2(begun, O_CLOEXEC), 0);
    pid_ = fork();
    if (pid_ == 0) {
      dup2(input[0], STDIN_FILENO);
      dup2(begun[1], STDOUT_FILENO);
      execv("/bin/sh", arguments.data());
      _exit(127);
    }
    close(begun[1]);
    // Only the shell's output proves that its command line is set: exec closes files before that.
    char newline = 0;
    ASSERT_EQ(read(begun[0], &newline, 1), 1);
    close(begun[0]);
    close(input[0]);
    input_ = input[1];
    std::ofstream(directory_ + "/a.pid") << pid_;
  }
  void end() {
    if (pid_ == 0) return;
    ::kill(pid_, SIGKILL);
    waitpid(pid_, nullptr, 0);
    close(input_);
    pid_ = 0;
  }
  HypervisorProcess seen() {
    ProcessWatch watch(directory_, [](const std::string&, const Incarnation&) {});
    EXPECT_TRUE(watch.follow(name, {}));
    return watch.process(name);
  }
  std::string directory_;
  pid_t pid_ = 0;
  int input_ = -1;
};

// Rule 14 (lost and stopped hosts): the guard must kill such a VM, because a pause does not stop
// its devices.
TEST_F(ProcessWatchTest, NoticesADeviceThatIsPassedThrough) {
  start({"-device", "virtio-net-pci,netdev=n0"});
  EXPECT_EQ(seen().pid, pid_);
  EXPECT_FALSE(seen().dma);
  start({"-device", "vfio-pci,host=0000:03:00.0,id=hostdev0"});
  EXPECT_TRUE(seen().dma);
  start({"-device", R"({"driver":"vfio-pci","host":"0000:03:00.0","id":"hostdev0"})"});
  EXPECT_TRUE(seen().dma);
  start({"-smbios", "vfio-pci"});
  EXPECT_FALSE(seen().dma) << "not a device";
}

// Two starts on one disk have the same name and UUID.
TEST_F(ProcessWatchTest, IgnoresTheProcessOfAnotherStart) {
  start({"-object", R"({"file":"/var/lib/libvirt/qemu/domain-12-a/master-key.aes"})"});
  ProcessWatch watch(directory_, [](const std::string&, const Incarnation&) {});
  EXPECT_FALSE(watch.follow({"a", name.uuid, 1}, {}));
  EXPECT_TRUE(watch.follow({"a", name.uuid, 12}, {}));
}

TEST_F(ProcessWatchTest, ReportsAnExitOnceWhileAChildHasItsDescriptors) {
  std::counting_semaphore<> exits(0);
  ProcessWatch watch(directory_, [&](const std::string&, const Incarnation&) { exits.release(); });
  start({});
  ASSERT_TRUE(watch.follow(name, {}));
  const pid_t child = fork();
  if (child == 0) _exit(static_cast<int>(sleep(60)));
  start({});  // This ends the first process.
  EXPECT_TRUE(exits.try_acquire_for(std::chrono::seconds(30)));
  EXPECT_TRUE(watch.follow(name, {}));
  end();
  EXPECT_TRUE(exits.try_acquire_for(std::chrono::seconds(30)));
  EXPECT_FALSE(exits.try_acquire());
  ::kill(child, SIGKILL);
  waitpid(child, nullptr, 0);
}

TEST_F(ProcessWatchTest, IgnoresAPidOfAnotherProcess) {
  start({});
  ProcessWatch watch(directory_, [](const std::string&, const Incarnation&) {});
  EXPECT_FALSE(watch.follow({"a", "00000000-0000-4000-8000-000000000002"}, {}));
  EXPECT_FALSE(watch.follow({"b", name.uuid}, {}));
}

// posix_spawn() sleeps uninterruptibly until its child runs the program. This child first waits for
// a writer of the FIFO.
TEST(BlockedThread, IsOneThatStaysInAnUninterruptibleSleep) {
  EXPECT_FALSE(has_blocked_thread(::getpid()));
  const std::string fifo = testing::TempDir() + "cierzo-blocked-" + std::to_string(::getpid());
  ASSERT_EQ(::mkfifo(fifo.c_str(), 0600), 0);
  std::thread blocked([&] {
    posix_spawn_file_actions_t actions;
    ::posix_spawn_file_actions_init(&actions);
    ::posix_spawn_file_actions_addopen(&actions, 0, fifo.c_str(), O_RDONLY, 0);
    std::string program = "true";
    char* const words[] = {program.data(), nullptr};
    pid_t child = 0;
    if (::posix_spawnp(&child, words[0], &actions, nullptr, words, environ) == 0)
      ::waitpid(child, nullptr, 0);
    ::posix_spawn_file_actions_destroy(&actions);
  });
  const auto until = std::chrono::steady_clock::now() + std::chrono::seconds(20);
  bool is_found = false;
  while (!is_found && std::chrono::steady_clock::now() < until)
    is_found = has_blocked_thread(::getpid());
  EXPECT_TRUE(is_found);
  std::ofstream(fifo).close();
  blocked.join();
  ::unlink(fifo.c_str());
}

}  // namespace
}  // namespace cierzo::process_watch_test
