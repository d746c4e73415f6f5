#include "tests/simulation/cluster/crowd.hpp"

#include <chrono>
#include <cstdio>
#include <functional>
#include <set>
#include <utility>

#include "tests/simulation/cluster/declared.hpp"

namespace cierzo::simulation {
namespace {

using namespace std::chrono_literals;

constexpr Duration crowd_converge_limit = 300s;

ClusterOptions crowd_options(const Crowd& crowd) {
  ClusterOptions options;
  options.seed = crowd.seed;
  options.hosts = crowd.hosts;
  options.voters = crowd.voters;
  options.trace = crowd.trace;
  return options;
}

class CrowdRun {
 public:
  explicit CrowdRun(const Crowd& crowd) : crowd_(crowd), cluster_(crowd_options(crowd)) {}

  CrowdEnd execute() {
    chapter("the cluster elects a leader", [] {});
    chapter("apply, until all instances serve", [this] { apply(); });
    chapter("a tenth of the hosts lose power", [this] { lose_hosts(crowd_.hosts / 10); });
    chapter("the leader's host loses power",
            [this] { cluster_.inject(fault::PowerCut{current_leader}); });
    chapter("every tenth guest crashes", [this] { crash_guests(); });
    chapter("all hosts are back", [this] { cluster_.heal(); });
    end_.failures.insert(end_.failures.end(), cluster_.checker().failures().begin(),
                         cluster_.checker().failures().end());
    const std::string repeated = cluster_.checker().started_too_often();
    if (!repeated.empty()) end_.failures.push_back(repeated);
    end_.events = cluster_.events();
    return std::move(end_);
  }

 private:
  void chapter(const std::string& what, const std::function<void()>& happens) {
    if (!end_.failures.empty()) return;
    const auto wall = std::chrono::steady_clock::now();
    const Time began = cluster_.now();
    happens();
    cluster_.run_for(100ms);  // Until the leader notices the fault, its plan is still empty.
    const auto converged = [this] {
      return cluster_.leader() && cluster_.difference(names_, {}).empty() &&
             cluster_.open_plan().empty();
    };
    if (!cluster_.run_until(converged, crowd_converge_limit)) {
      end_.failures.push_back(what + ": not converged: " + cluster_.difference(names_, {}) +
                              "plan: " + cluster_.open_plan());
    }
    const std::chrono::duration<double> took = std::chrono::steady_clock::now() - wall;
    end_.chapters.push_back({what, cluster_.now() - began, took.count()});
  }

  void apply() {
    for (unsigned number = 1; number <= crowd_.resources; ++number) {
      const Declared resource{number, crowd_.each, false, true};
      names_.merge(instances_of(resource));
      const auto reply = cluster_.apply(HostId{crowd_.hosts}, manifest(resource));
      const bool answered = cluster_.run_until([&] { return reply->has_value(); }, 5s);
      if (!answered || (**reply).status != 200) {
        end_.failures.push_back("apply: " + (answered ? (**reply).body : std::string("no answer")));
      }
    }
  }

  void lose_hosts(unsigned count) {
    for (unsigned i = 0; i < count; ++i) {
      const unsigned spread = (crowd_.hosts - crowd_.voters) / count;
      cluster_.inject(fault::PowerCut{HostId{crowd_.voters + 1 + i * spread}});
    }
  }

  void crash_guests() {
    unsigned number = 0;
    for (std::uint32_t id = 1; id <= crowd_.hosts; ++id) {
      if (!cluster_.is_up(HostId{id})) continue;
      for (const auto& [name, vm] : cluster_.hypervisor(HostId{id}).vms()) {
        if (number++ % 10 == 0) cluster_.inject(fault::CrashGuest{name});
      }
    }
  }

  const Crowd crowd_;
  Simulator cluster_;
  std::set<InstanceName> names_;
  CrowdEnd end_;
};

}  // namespace

CrowdEnd run(const Crowd& crowd) { return CrowdRun(crowd).execute(); }

std::string to_string(const CrowdEnd& end) {
  std::string text;
  char line[160];
  for (const Chapter& chapter : end.chapters) {
    std::snprintf(line, sizeof line, "%-40s %8.2f s virtual %8.2f s wall\n", chapter.what.c_str(),
                  std::chrono::duration<double>(chapter.virtual_time).count(),
                  chapter.wall_seconds);
    text += line;
  }
  return text + std::to_string(end.events) + " events\n";
}

}  // namespace cierzo::simulation
