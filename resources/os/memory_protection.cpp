#include "resources/os/memory_protection.hpp"

#include <sys/mman.h>

#include <fstream>

namespace cierzo {
namespace {

// With -1000, a leak in the agent would kill every VM, and then hang the host.
constexpr int protected_oom_score = -900;

}  // namespace

std::string protect_own_memory() {
  std::string problem;
  if (!(std::ofstream("/proc/self/oom_score_adj") << protected_oom_score << std::flush))
    problem = "the OOM killer (grant CAP_SYS_RESOURCE)";
  if (::mlockall(MCL_CURRENT | MCL_ONFAULT) != 0)
    problem += std::string(problem.empty() ? "" : " or ") + "paging (grant CAP_IPC_LOCK)";
  return problem.empty() ? problem : "the agent is not protected from " + problem;
}

void drop_inherited_protection(pid_t child) {
  const std::string path = "/proc/" + std::to_string(child) + "/oom_score_adj";
  int score = 0;
  std::ifstream(path) >> score;
  if (score == protected_oom_score) std::ofstream(path) << 0;  // Some programs set their own.
}

}  // namespace cierzo
