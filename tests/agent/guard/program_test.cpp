// cierzo-guard as it is installed: what it does about its surroundings, and what becomes of a host
// whose guard an administrator stops.
#include <fcntl.h>
#include <gtest/gtest.h>
#include <linux/capability.h>
#include <sched.h>
#include <sys/prctl.h>
#include <sys/resource.h>

#include <csignal>
#include <fstream>
#include <string>

#include "tests/agent/guard/fixture.hpp"

namespace cierzo::test {
namespace {

enum class Rights { inherited, none };

void give_up_rights() {
  const rlimit nothing{};
  setrlimit(RLIMIT_RTPRIO, &nothing);
  setrlimit(RLIMIT_MEMLOCK, &nothing);
  prctl(PR_CAPBSET_DROP, CAP_SYS_NICE);
  prctl(PR_CAPBSET_DROP, CAP_IPC_LOCK);
}

long locked_kib(pid_t pid) {
  std::ifstream status("/proc/" + std::to_string(pid) + "/status");
  long kib = 0;
  for (std::string word; status >> word;) {
    if (word == "VmLck:") status >> kib;
  }
  return kib;
}

// The program, with standard error where the test wants it.
class Program {
 public:
  Program(const std::string& shm, int standard_error, Rights rights = Rights::inherited) {
    pid_ = fork();
    if (pid_ == 0) {
      dup2(standard_error, STDERR_FILENO);
      close_range(3, ~0U, 0);
      if (rights == Rights::none) give_up_rights();
      execl(CIERZO_GUARD, CIERZO_GUARD, "--shared-memory", shm.c_str(), nullptr);
      _exit(127);
    }
  }
  Program(const Program&) = delete;
  Program& operator=(const Program&) = delete;
  ~Program() { end(SIGKILL); }
  [[nodiscard]] pid_t pid() const { return pid_; }
  // Returns its exit status; -1: a signal ended it, or it has ended before.
  int end(int number) {
    if (pid_ == 0) return -1;
    ::kill(pid_, number);
    int status = 0;
    waitpid(pid_, &status, 0);
    pid_ = 0;
    return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
  }

 private:
  pid_t pid_ = 0;
};

class GuardProgram : public GuardProcess {
 protected:
  GuardProgram() {
    EXPECT_EQ(pipe2(pipe_, O_CLOEXEC), 0);
    fcntl(pipe_[1], F_SETFL, O_NONBLOCK);
    const std::string rest(4096, 'x');
    while (write(pipe_[1], rest.data(), rest.size()) > 0) {
    }
    fcntl(pipe_[1], F_SETFL, 0);  // As whoever starts programs hands it over.
  }
  ~GuardProgram() override {
    close(pipe_[0]);
    close(pipe_[1]);
  }
  // The agent's link, once the program has made its page.
  void connect_when_it_looks() {
    ASSERT_TRUE(within(10s, [&] {
      connect();
      return link_->alive(clock_.now());
    })) << link_->error(clock_.now());
  }
  // All that is in the pipe.
  std::string read_log() {
    fcntl(pipe_[0], F_SETFL, O_NONBLOCK);
    std::string said;
    char some[4096];
    for (ssize_t length = 0; (length = read(pipe_[0], some, sizeof some)) > 0;)
      said.append(some, static_cast<std::size_t>(length));
    return said;
  }
  // What the program says until it is at work.
  std::string first_words() {
    std::string said;
    EXPECT_TRUE(within(10s, [&] {
      said += read_log();
      return said.find("is guarding this host's VMs\n") != said.npos;
    })) << said;
    return said;
  }
  int pipe_[2] = {};  // Full, and nobody reads it.
};

TEST_F(GuardProgram, waits_for_nobody_who_does_not_read_its_log) {
  Program program(shm_, pipe_[1]);
  connect_when_it_looks();
  const Child child;
  host_lease(300ms);
  EXPECT_TRUE(manage("a", child).ok());
  EXPECT_TRUE(becomes(child, 'T'));
  // It has said so, and goes on looking.
  const Time began = clock_.now();
  ASSERT_TRUE(within(10s, [&] { return clock_.now() > began + several_looks; }));
  EXPECT_TRUE(link_->alive(clock_.now()));
  EXPECT_EQ(fcntl(pipe_[1], F_GETFL) & O_NONBLOCK, 0) << "others write there, too";
}

TEST_F(GuardProgram, is_locked_in_memory_and_runs_in_real_time_unless_it_says_otherwise) {
  (void)read_log();
  const Program program(shm_, pipe_[1]);
  const std::string said = first_words();
  const int policy = sched_getscheduler(program.pid());
  EXPECT_EQ(policy == (SCHED_FIFO | SCHED_RESET_ON_FORK),
            said.find("cannot get real-time") == said.npos)
      << said;
  EXPECT_EQ(locked_kib(program.pid()) > 0, said.find("cannot lock memory") == said.npos) << said;
}

TEST_F(GuardProgram, without_rights_says_what_to_allow_and_pauses_all_the_same) {
  (void)read_log();
  const Program program(shm_, pipe_[1], Rights::none);
  const std::string said = first_words();
  EXPECT_NE(said.find("grant CAP_IPC_LOCK"), said.npos) << said;
  EXPECT_NE(said.find("grant CAP_SYS_NICE"), said.npos) << said;
  connect_when_it_looks();
  const Child child;
  host_lease(300ms);
  EXPECT_TRUE(manage("a", child).ok());
  EXPECT_TRUE(becomes(child, 'T'));
}

// `guard.program`, for hosts without systemd.
TEST_F(GuardProgram, is_started_by_the_agent_and_again_when_it_dies) {
  GuardClientConfig config = link_config();
  config.program = CIERZO_GUARD;
  link_ = std::make_unique<GuardClient>(config);
  pid_t killed = 0;
  for (int round = 0; round < 2; ++round) {
    pid_t looks = 0;
    ASSERT_TRUE(within(10s, [&] {
      link_->beat(clock_.now());
      guard::MappedMemory shm;
      if (!link_->alive(clock_.now()) || !open_shm(shm).empty()) return false;
      looks = static_cast<pid_t>(shm.get()->guard.pid);
      return looks > 0 && looks != killed;
    })) << link_->error(clock_.now());
    ASSERT_EQ(::kill(looks, SIGKILL), 0);
    killed = looks;
  }
  EXPECT_EQ(waitpid(killed, nullptr, 0), killed);
}

// `systemctl stop cierzo-guard` while the host holds a permit: nothing is paused, so nothing is
// killed. No stamps leave any more, and when the permit ends the agent stops what the guard held.
TEST_F(GuardProgram, when_it_is_stopped_while_armed_the_agent_pauses_at_the_permits_end) {
  Program program(shm_, STDERR_FILENO);
  connect_when_it_looks();
  const Child child, ignored;
  host_lease(5min);
  EXPECT_TRUE(manage("a", child).ok());
  EXPECT_TRUE(manage("b", ignored, true).ok());
  EXPECT_EQ(program.end(SIGTERM), 0);
  EXPECT_TRUE(within(10s, [&] {
    link_->beat(clock_.now());
    return !link_->alive(clock_.now());
  })) << "no stamp without a guard";
  EXPECT_NE(link_->error(clock_.now()).find("systemctl start cierzo-guard"), std::string::npos);
  const Time gone = clock_.now();
  EXPECT_TRUE(within(10s, [&] {
    link_->beat(clock_.now());
    EXPECT_NE(child.state(), 'T') << "before its permit has ended";
    return clock_.now() > gone + several_looks;
  }));
  host_lease(0ms);
  EXPECT_TRUE(within(10s, [&] {
    link_->beat(clock_.now());
    return child.state() == 'T';
  }));
  EXPECT_NE(ignored.state(), 'T');
  // The next guard takes it for paused: a command resumes it.
  Program next(shm_, STDERR_FILENO);
  EXPECT_TRUE(within(10s, [&] { return link_->alive(clock_.now()); }));
  EXPECT_TRUE(within(10s, [&] { return link_->stopped_under({"a"}) != 0; }));
  host_lease(5min);
  EXPECT_TRUE(link_->resume({"a"}, link_->stopped_under({"a"})).ok());
  EXPECT_TRUE(becomes(child, 'S'));
}

// By then others may have them: so it must be where nobody starts the guard again.
TEST_F(GuardProgram, when_it_is_gone_for_good_the_agent_lets_go_of_shared_disks) {
  Program program(shm_, STDERR_FILENO);
  connect_when_it_looks();
  link_->set_durations(10min, 500ms);
  const Child own, shared;
  host_lease(5min);
  EXPECT_TRUE(manage("a", own).ok());
  EXPECT_TRUE(manage("b", shared, false, true).ok());
  EXPECT_EQ(program.end(SIGTERM), 0);
  host_lease(0ms);
  EXPECT_TRUE(within(10s, [&] {
    link_->beat(clock_.now());
    return shared.state() == 'Z';
  }));
  EXPECT_EQ(own.state(), 'T');
}

// Zero in the page is no time at which a permit ended.
TEST_F(GuardProgram, when_it_is_gone_before_the_first_permit_the_agent_kills_nothing) {
  Program program(shm_, STDERR_FILENO);
  connect_when_it_looks();
  const Child shared;
  EXPECT_TRUE(manage("a", shared, false, true).ok());
  EXPECT_TRUE(becomes(shared, 'T'));
  (void)program.end(SIGKILL);
  const Time gone = clock_.now();
  EXPECT_TRUE(within(10s, [&] {
    link_->beat(clock_.now());
    return clock_.now() > gone + 5 * several_looks;
  }));
  EXPECT_EQ(shared.state(), 'T');
}

}  // namespace
}  // namespace cierzo::test
