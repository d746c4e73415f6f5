#include "tests/simulation/cluster/collisions/collision_run.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <list>
#include <utility>

#include "agent/leader/jobs/coordinator.hpp"
#include "agent/proto/json.hpp"
#include "tests/simulation/cluster/collisions/commands.hpp"
#include "tests/simulation/cluster/operator.hpp"
#include "tests/support/source_path.hpp"

namespace cierzo::simulation {
namespace colliding {
namespace {

using namespace std::chrono_literals;

constexpr Duration tick = 200ms;
constexpr Duration reply_limit = 10s, errand_limit = 90s;
constexpr Duration job_limit = 90s;  // An administrator then cancels the job.
constexpr Duration cancel_limit = 3min, silent_job_limit = 15s;
constexpr HostId survivor{3};

// The requests of one administrator. Like agentctl, it repeats each until there is a final answer.
struct Errand {
  std::vector<AdminRequest> requests;
  std::string resource;
  Time give_up{}, next_at{};
  Simulator::Reply reply{};
  bool is_drawn = false;
};

class Run {
 public:
  explicit Run(const CollisionRun& schedule)
      : schedule_(schedule), cluster_(with_tasks(schedule.cluster)) {}

  CollisionEnd execute() {
    prepare();
    for (unsigned round = 1; round <= schedule_.rounds && good(); ++round)
      play_round(round == schedule_.recovery_round);
    const Time began = cluster_.now();
    if (good()) start_everything();
    end_.healed_after = cluster_.now() - began;
    end_.failures = cluster_.checker().failures();
    end_.events = cluster_.events();
    end_.writes = model_.writes();
    return std::move(end_);
  }

 private:
  ClusterOptions with_tasks(ClusterOptions options) {
    options.run_task = [this](HostId at, HostId from, const JobMessage& message) {
      tasks_.received(at, from, message);
    };
    options.upgrade = [this](HostId at, const std::string& boot, const jobs::UpgradeOrder& order,
                             jobs::UpgradeReport& report) {
      if (order.action() == jobs::UpgradeOrder::RUN) upgraded_by_[at] = order.job();
      report.set_boot(boot);
      report.set_job(upgraded_by_[at]);
    };
    return options;
  }

  [[nodiscard]] bool good() { return cluster_.checker().failures().empty(); }
  void fail(const std::string& what) { cluster_.checker().fail(cluster_.now(), what); }

  [[nodiscard]] const Leader* leader() {
    const std::optional<HostId> leads = cluster_.leader();
    return leads ? cluster_.agent(*leads)->leader() : nullptr;
  }

  // ---- Time

  void pass(Duration length) {
    (void)pass_until([] { return false; }, length);
  }

  bool pass_until(const std::function<bool()>& condition, Duration limit) {
    for (const Time end = cluster_.now() + limit; good() && !condition();) {
      if (cluster_.now() >= end) return false;
      cluster_.run_for(tick);
      tasks_.advance();
      model_.advance();
      std::erase_if(errands_, [this](Errand& errand) { return advance(errand); });
      check_progress_notes();
    }
    return good();
  }

  // Calls `act` with the leader, once there is one that has the hosts' reports.
  void with_leader(const std::function<void(const Leader&)>& act) {
    if (pass_until([this] { return leader() != nullptr; }, lead_limit)) return act(*leader());
    if (good()) fail("L1: no leader");
  }

  // ---- Requests

  void begin(std::vector<AdminRequest> requests, const std::string& resource = {},
             bool is_drawn = false) {
    errands_.push_back({.requests = std::move(requests),
                        .resource = resource,
                        .give_up = cluster_.now() + errand_limit,
                        .is_drawn = is_drawn});
  }

  void await_errands() {
    (void)pass_until([this] { return errands_.empty(); }, 2 * errand_limit);
  }

  // Returns true once the errand is over.
  bool advance(Errand& errand) {
    if (errand.requests.empty()) return true;
    const AdminRequest& request = errand.requests.front();
    if (errand.reply && errand.reply->has_value()) {
      const api::ApiResponse response = **std::exchange(errand.reply, nullptr);
      errand.next_at = cluster_.now() + 300ms;
      const bool awaits_deletion = response.body.contains("is still being deleted");
      if (response.status == 500) fail(request.target + ": " + response.body);
      if (response.status < 500 && response.status != 429 && !awaits_deletion &&
          !response.body.contains(R"("pending":true)")) {
        judge(errand, response);
        errand.requests.erase(errand.requests.begin());
        return errand.requests.empty();
      }
      // A deletion rightly waits for the end of a maintenance.
      if (awaits_deletion && cluster_.now() >= errand.give_up - errand_limit / 2) return true;
    }
    if (cluster_.now() >= errand.give_up) {
      fail("no answer to " + request.method + " " + request.target);
      return true;
    }
    const std::optional<HostId> leads = cluster_.leader();
    if (cluster_.now() < errand.next_at || !leads) return false;
    if (request.announce) request.announce();
    errand.reply = cluster_.request(*leads, request.method, request.target, request.body);
    errand.next_at = cluster_.now() + reply_limit;
    return false;
  }

  void judge(const Errand& errand, const api::ApiResponse& response) {
    const AdminRequest& request = errand.requests.front();
    cluster_.trace(fmt::format("{} {} -> {} {}", request.method, request.target, response.status,
                               response.body.substr(0, 400)));
    if (!errand.is_drawn) return;
    ++(response.status == 200 ? end_.accepted : end_.refused);
    if (response.status == 400)
      fail("a malformed command: " + request.target + ": " + response.body);
    const DesiredResource* stored =
        leader() != nullptr ? leader()->desired().find({errand.resource}) : nullptr;
    if (response.body.contains("has not ended") && stored != nullptr &&
        stored->resource->revision == request.keeps_revision)
      fail("an apply that changes nothing was refused: " + response.body);
  }

  // ---- Jobs

  [[nodiscard]] std::vector<std::string> open_jobs() {
    std::vector<std::string> ids;
    if (leader() == nullptr) return {"no leader"};
    for (const auto& [id, job] : leader()->jobs().records()) {
      if (!has_ended(job.state())) ids.push_back(id);
    }
    return ids;
  }

  void check_progress_notes() {
    if (leader() == nullptr) return silent_since_.clear();
    const JobCoordinator& all = leader()->jobs();
    for (const auto& [id, job] : all.records()) {
      if (has_ended(job.state()) || !all.progress(job).message().empty()) {
        silent_since_.erase(id);
      } else if (cluster_.now() - silent_since_.try_emplace(id, cluster_.now()).first->second >
                 silent_job_limit) {
        fail("the " + kind_name(job.kind()) + " job " + id + " waits without a reason");
      }
    }
  }

  void await_jobs() {
    const auto are_over = [this] { return errands_.empty() && open_jobs().empty(); };
    if (pass_until(are_over, job_limit) || !good()) return;
    for (const std::string& id : open_jobs()) {
      if (leader() != nullptr) {
        cluster_.trace("job " + id + " is overdue: " +
                       leader()->jobs().progress(leader()->jobs().records().at(id)).message());
      }
      begin({{.method = "POST", .target = "/v1/jobs/" + id + "/cancel"}});
    }
    if (!pass_until(are_over, cancel_limit) && good())
      fail("job " + open_jobs().front() + " does not end although it was canceled");
  }

  // ---- The run

  void prepare() {
    with_leader([](const Leader&) {});
    for (std::uint32_t id = 1; id <= collision_voters; ++id) Operator(cluster_).make_witness({id});
    for (const std::string_view name : initial_resources()) {
      if (name != "class" || cluster_.random.chance(0.3)) subjects_.emplace_back(name);
    }
    with_leader([this](const Leader& now) {
      begin({add_repository({cluster_, now, model_, {}}, "nas")});
      for (const std::string& name : subjects_)
        begin({declare_initially({cluster_, now, model_, name})});
    });
    await_errands();
    await_convergence();
    with_leader([this](const Leader& now) {
      for (const std::string& name : subjects_)
        begin(save_initially({cluster_, now, model_, name}));
    });
    await_jobs();
  }

  [[nodiscard]] const AdminCommand& draw(bool needs_job) {
    std::vector<const AdminCommand*> lots;
    for (const AdminCommand& command : admin_commands()) {
      if (command.begins_job || !needs_job) lots.insert(lots.end(), command.weight, &command);
    }
    return *lots[cluster_.random.below(lots.size())];
  }

  // The subject is an initial resource, which may be deleted by now, or one that a command has
  // made.
  [[nodiscard]] std::string choose_subject(const Leader& now) {
    std::vector<std::string> names = subjects_;
    for (const auto& [name, desired] : now.desired().resources()) names.push_back(name.value);
    return names[cluster_.random.below(names.size())];
  }

  void play_round(bool recovers) {
    Random& random = cluster_.random;
    tasks_.set_longest_task(random.between(3s, 20s));
    std::string subject;
    with_leader([&](const Leader& now) { subject = choose_subject(now); });
    for (std::uint64_t i = 0, count = 2 + random.below(2); i < count && good(); ++i) {
      const AdminCommand& command = draw(i == 0 && random.chance(0.85));
      with_leader([&](const Leader& now) {
        // A command that copies may be followed by one on the copy.
        const bool is_on_copy = now.desired().find({"copy"}) != nullptr && random.chance(0.2);
        const std::string resource = i > 0 && is_on_copy ? "copy" : subject;
        cluster_.trace(fmt::format("== {}: {}", resource, command.name));
        end_.collisions += open_jobs().empty() ? 0U : 1U;
        begin(command.make({cluster_, now, model_, resource}), resource, true);
      });
      pass(random.between(0s, random.chance(0.5) ? 3s : 12s));
      if (!recovers && random.chance(0.15)) disturb();
      if (recovers && random.chance(0.5)) break;
    }
    await_errands();
    if (recovers) return recover();
    reopen();
    await_jobs();
    pass(random.between(0s, 8s));
  }

  void reopen() {
    with_leader([this](const Leader& now) { begin(reopen_cluster(now)); });
    await_errands();
  }

  void restart_agent(HostId host) {
    cluster_.trace("== the agent of " + node_name(host) + " restarts");
    cluster_.inject(fault::RestartAgent{host, cluster_.random.between(50ms, 900ms)});
  }

  void disturb() {
    const auto worker = cluster_.random.below(collision_hosts - collision_voters);
    const std::optional<HostId> leads = cluster_.leader();
    restart_agent(leads && cluster_.random.chance(0.7)
                      ? *leads
                      : HostId{collision_voters + 1 + static_cast<std::uint32_t>(worker)});
  }

  // One voter misses how the open jobs go on, and the cluster is then recovered from its catalog.
  void recover() {
    pass(1s);
    cluster_.trace("== " + node_name(survivor) + " goes offline");
    cluster_.inject(fault::PowerCut{survivor});
    if (cluster_.random.chance(0.8)) {
      (void)pass_until([this] { return open_jobs().empty(); }, job_limit);
      pass(cluster_.random.between(2s, 10s));
    }
    // A host forgets a finished task after ten minutes, or when its agent restarts.
    for (std::uint32_t id = collision_voters + 1; id <= collision_hosts; ++id) restart_agent({id});
    pass(3s);
    api::RecoverRequest request;
    for (std::uint32_t id = 1; id < survivor.value; ++id) {
      cluster_.inject(fault::PowerCut{HostId{id}});
      cluster_.scrap({id});
      request.add_lost(node_name({id}));
    }
    cluster_.inject(fault::Boot{survivor});
    cluster_.trace("== the cluster is recovered");
    for (int attempt = 0; attempt < 30 && good() && leader() == nullptr; ++attempt) {
      (void)cluster_.request(survivor, "POST", "/v1/cluster/recover", api::to_json(request));
      pass(2s);
    }
    pass(10s);
    reopen();
    await_jobs();
  }

  void await_convergence() {
    Time next_check{};
    const auto is_converged = [&] {
      if (cluster_.now() < next_check) return false;
      next_check = cluster_.now() + 2s;
      return cluster_.open_plan(ReasonCode::kept_after_recovery).empty();
    };
    if (!pass_until(is_converged, 5min) && good()) fail("not converged: " + cluster_.open_plan());
  }

  // The model sees a disk only when a VM starts on it.
  void start_everything() {
    with_leader([this](const Leader& now) {
      for (const auto& [name, desired] : now.desired().resources())
        begin({{.method = "POST", .target = "/v1/resources/" + name.value + "/start"}});
    });
    await_errands();
    await_convergence();
    with_leader([this](const Leader& now) {
      for (const auto& [name, desired] : now.desired().resources()) {
        for (const Instance& vm : desired.instances) {
          if (desired.resource->ensure != Ensure::absent && !cluster_.host_of_vm(vm.name))
            fail(vm.name.value + " does not run");
        }
      }
    });
  }

  const CollisionRun& schedule_;
  CollisionEnd end_;
  std::vector<std::string> subjects_;
  std::list<Errand> errands_;
  std::map<std::string, Time> silent_since_;  // By job.
  std::map<HostId, std::string> upgraded_by_;
  Simulator cluster_;
  SimulatedTasks tasks_{cluster_};
  WriteModel model_{cluster_, tasks_, schedule_.format_level > 1};
};

}  // namespace
}  // namespace colliding

CollisionRun collision_run_of(std::uint64_t seed) {
  using namespace std::chrono_literals;
  Random random(seed);
  CollisionRun made{.seed = seed, .cluster = {}, .rounds = 4};
  made.recovery_round = 1 + static_cast<unsigned>(random.below(12));
  made.format_level = random.chance(0.2) ? 1 : supported_format_levels.highest;
  ClusterOptions& cluster = made.cluster;
  cluster.seed = seed;
  cluster.hosts = collision_hosts;
  cluster.voters = collision_voters;
  // Heartbeats are most of a run's cost.
  cluster.timing.heartbeat *= 2;
  cluster.timing.leader_lease *= 2;
  cluster.timing.host_lease *= 2;
  cluster.migrates = cluster.replicates = true;
  cluster.checks_replicas = cluster.checks_disks = false;  // The WriteModel knows better.
  cluster.hypervisor.takes_snapshots = true;
  cluster.hypervisor.images["other.qcow2"] = "2";
  cluster.hypervisor.shutdown = random.between(1s, 8s);
  cluster.types = {source_path("resources/types")};
  cluster.format_levels = [level = made.format_level](HostId) {
    return election::FormatLevels{1, level};
  };
  return made;
}

std::string to_string(const CollisionRun& run) {
  return fmt::format("seed {}: {} rounds at format level {}{}", run.seed, run.rounds,
                     run.format_level,
                     run.recovery_round > run.rounds
                         ? ""
                         : fmt::format(", with a recovery in round {}", run.recovery_round));
}

CollisionEnd run(const CollisionRun& schedule) { return colliding::Run(schedule).execute(); }

}  // namespace cierzo::simulation
