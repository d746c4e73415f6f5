// cierzo-guard, the self-fencing watchdog. It pauses this host's VMs when the host lease expires,
// even if the agent or libvirtd hangs (rule 13). It is minimal, so that little can stop it.
#include <sched.h>
#include <sys/mman.h>
#include <sys/resource.h>

#include <cerrno>
#include <csignal>
#include <cstdio>
#include <cstring>
#include <exception>
#include <string>

#include "agent/guard/enforcer.hpp"
#include "agent/guard/stderr_log.hpp"

namespace {

constexpr int exit_usage = 1, exit_failed = 2;
constexpr int priority = 10;  // Real-time, but below the kernel's own threads.
constexpr const char* usage =
    "cierzo-guard [--shared-memory FILE] [-- AGENT ARGUMENT...]\n"
    "\n"
    "Pauses this host's VMs when the agent's permit to run them ends.\n"
    "\n"
    "  --shared-memory FILE  what it shares with the agent (guard.shared_memory of its "
    "configuration);\n"
    "               default: /run/cierzo/guard.shm\n"
    "  -- AGENT...  start the agent again by this command when it has died or hangs; without it\n"
    "               somebody else does (systemd)\n";

volatile std::sig_atomic_t stop_wanted = 0;

// Keeps the guard punctual on a host that is short of memory or CPU. Failures are only logged.
void claim_resources(const cierzo::guard::StderrLog& logger) {
  if (mlockall(MCL_CURRENT | MCL_FUTURE) != 0) {
    logger.write_line("its memory is not locked: ", std::strerror(errno),
                      "; allow it: CAP_IPC_LOCK, or LimitMEMLOCK=infinity");
  }
  sched_param wanted{};
  wanted.sched_priority = priority;
  // A restarted agent must not inherit the real-time priority.
  if (sched_setscheduler(0, SCHED_FIFO | SCHED_RESET_ON_FORK, &wanted) != 0) {
    logger.write_line("it has no real-time priority, so a busy host may pause its VMs late: ",
                      std::strerror(errno), "; allow it: CAP_SYS_NICE, or LimitRTPRIO=10");
    setpriority(PRIO_PROCESS, 0, -20);
  }
  if (FILE* const score = std::fopen("/proc/self/oom_score_adj", "we")) {
    std::fputs("-1000", score);
    if (std::fclose(score) != 0) {
      logger.write_line("it may be killed when memory runs out: ", std::strerror(errno),
                        "; allow it: OOMScoreAdjust=-1000");
    }
  }
}

}  // namespace

int main(int count, char** words) {
  cierzo::guard::EnforcerConfig config;
  for (int i = 1; i < count; ++i) {
    const std::string word = words[i];
    if (word == "--help") {
      std::fputs(usage, stdout);
      return 0;
    }
    if (word == "--version") {
      std::puts("cierzo-guard " CIERZO_VERSION);
      return 0;
    }
    if (word == "--") {
      config.agent.assign(words + i + 1, words + count);
      break;
    }
    if (word != "--shared-memory" || i + 1 == count) {
      std::fprintf(stderr, "cierzo-guard: %s: unknown, or its value is missing\n%s", words[i],
                   usage);
      return exit_usage;
    }
    config.shared_memory = words[++i];
  }
  struct sigaction action {};
  action.sa_handler = [](int) { stop_wanted = 1; };
  sigaction(SIGTERM, &action, nullptr);
  sigaction(SIGINT, &action, nullptr);
  std::signal(SIGPIPE, SIG_IGN);
  std::signal(SIGHUP, SIG_IGN);
  const cierzo::guard::StderrLog logger;
  try {
    cierzo::guard::Enforcer enforcer(std::move(config));
    claim_resources(logger);
    logger.write_line(CIERZO_VERSION " looks after this host's VMs");
    while (stop_wanted == 0) enforcer.run_once();
    enforcer.end();
  } catch (const std::exception& error) {
    logger.write_line(error.what());
    return exit_failed;
  }
  return 0;
}
