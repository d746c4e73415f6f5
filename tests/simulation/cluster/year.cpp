#include "tests/simulation/cluster/year.hpp"

#include <fmt/core.h>
#include <malloc.h>

#include <utility>

#include "agent/cluster/backup_records.hpp"
#include "agent/proto/json.hpp"
#include "tests/simulation/cluster/simulator.hpp"

// It is null unless tcmalloc is linked, whose heap mallinfo2() does not see.
extern "C" int MallocExtension_GetNumericProperty(const char*, std::size_t*) __attribute__((weak));

namespace cierzo::simulation {
namespace year_run {
namespace {

using namespace std::chrono_literals;

constexpr Duration one_day = 1min;
constexpr HostId survivor{1};  // It leads and runs VMs all year, so no restart hides a leak.
constexpr unsigned vm_count = 8;

struct Size {
  std::string what;
  std::size_t value = 0;
  std::size_t tolerance = 0;  // For the 24 weeks between the two measurements.
};

std::size_t heap_bytes() {
  std::size_t bytes = mallinfo2().uordblks + mallinfo2().hblkhd;
  if (MallocExtension_GetNumericProperty != nullptr)
    MallocExtension_GetNumericProperty("generic.current_allocated_bytes", &bytes);
  return bytes;
}

std::size_t heap_bytes_of(const EventLog& original) {
  const std::size_t before = heap_bytes();
  EventLog twin("twin", "twin", [] { return Duration{}; });
  EventLog::Filter everything;
  everything.notes = true;
  for (const Event& event : original.list(everything)) twin.take(event);
  return heap_bytes() - before;
}

std::string manifest_of_week(unsigned week) {
  return fmt::format(R"(
web:
  shop:
    ensure: running
    pool: [node1]
    disk_mode: local
    vm_mem: {0} GiB
    balancer: {{ip: 10.1.0.10, image: mini.qcow2}}
    server: {{ips: 10.1.0.11-10.1.0.12, image: mini.qcow2}}
    database: {{ip: 10.1.0.20, image: mini.qcow2}}
    backup: {{repo: nas, every: 1m, keep: {{daily: 7}}, verify: 7m}}
generic:
  vault:
    ensure: running
    pool: [node2, node3]
    vm_mem: {0} GiB
    data: {{ips: 10.2.0.1-4, image: mini.qcow2, stateful: true, disk_mode: replicated}}
    backup: {{repo: nas, every: 1m, keep: {{daily: 7}}, verify: off}}
)",
                     1 + week % 2);
}

class Run {
 public:
  Run(std::uint64_t seed, bool trace) : cluster_(make_options(seed, trace)) {}

  // Returns the sizes at the end, or nothing after a failure.
  std::vector<Size> execute(unsigned weeks) {
    pass_until(cluster_.now() + lead_limit);
    add_repository();
    std::uint64_t steps_before = 0;
    for (unsigned week = 1; week <= weeks && failures().empty(); ++week) {
      const Time end = cluster_.now() + 7 * one_day;
      steps_before = cluster_.events();
      update(week);
      if (week % 4 == 2 && failures().empty()) fail_over();
      pass_until(end);
      if (cluster_.leader() != survivor) fail("node1 does not lead");
    }
    // Two resources have seven backups a week, but a backup waits for a VM that restarts.
    if (backups_ < 2 * 6 * weeks) fail(fmt::format("only {} backups were made", backups_));
    if (starts_ < vm_count * weeks) fail(fmt::format("only {} VMs were started", starts_));
    if (!failures().empty()) return {};
    return measure(cluster_.events() - steps_before);
  }

  const std::vector<std::string>& failures() { return cluster_.checker().failures(); }

 private:
  ClusterOptions make_options(std::uint64_t seed, bool trace) {
    ClusterOptions made;
    made.seed = seed;
    made.trace = trace;
    made.skewed_clocks = false;
    made.replicates = true;
    made.checks_replicas = false;
    made.retention.period = 7 * one_day;
    made.on_event = [this](Time, const Event& event) {
      if (event.message.find(" is complete in nas") != std::string::npos) ++backups_;
    };
    made.on_message = [this](HostId, HostId to, const PeerMessage& message) {
      const auto* command = std::get_if<Command>(&message);
      if (command && std::holds_alternative<StartVm>(command->action.work)) ++starts_;
      if (const auto* job = std::get_if<JobMessage>(&message)) answer_task(to, *job);
    };
    return made;
  }

  // Stands for the TaskRunner, which needs threads.
  void answer_task(HostId host, const JobMessage& sent) {
    jobs::Message asked, reply;
    if (!asked.ParseFromString(sent.bytes) || (!asked.has_start() && !asked.has_poll())) return;
    reply.mutable_status()->set_id(asked.has_start() ? asked.start().id() : asked.poll());
    if (asked.has_start()) reply.mutable_status()->set_state(jobs::SUCCEEDED);
    answers_.emplace_back(host, JobMessage{reply.SerializeAsString()});
  }

  void pass_until(Time end) {
    while (cluster_.now() < end) {
      cluster_.run_for(250ms);
      for (const auto& [host, reply] : std::exchange(answers_, {})) {
        if (cluster_.is_up(host)) cluster_.agent(survivor)->received(host, reply);
      }
    }
  }

  void fail(const std::string& what) { cluster_.checker().fail(cluster_.now(), what); }

  void await(const std::string& what, const std::function<std::string()>& obstacle) {
    for (const Time give_up = cluster_.now() + converge_limit; cluster_.now() < give_up;) {
      pass_until(cluster_.now() + 5s);
      if (obstacle().empty()) return;
    }
    fail(what + ": " + obstacle());
  }

  void add_repository() {
    api::RepositoryChange change;
    change.set_action("add");
    change.set_name("nas");
    change.set_request_id("first");
    change.set_url("/srv/backups");
    change.set_password("secret");
    change.set_allow_local(true);
    // A client repeats the request until all hosts have answered.
    await("adding the repository", [&]() -> std::string {
      const auto reply =
          cluster_.request(survivor, "POST", "/v1/backups/repositories", api::to_json(change));
      pass_until(cluster_.now() + 1s);
      if (cluster_.agent(survivor)->node().committed().entries.contains(repository_key("nas")))
        return "";
      return reply->has_value() ? (*reply)->body : "no answer";
    });
  }

  void update(unsigned week) {
    Applied asked = applied(manifest_of_week(week));
    asked.stateful.clear();  // The data checker would keep a year of writes.
    const auto reply = cluster_.apply(survivor, asked);
    pass_until(cluster_.now() + 2 * one_day);
    if (!reply->has_value()) return fail("apply: no answer");
    if ((*reply)->status != 200) return fail("apply: " + (*reply)->body);
    await("the update", [this] { return cluster_.open_work(); });
  }

  void fail_over() {
    const InstanceName vm{"vault-data-1"};
    const HostId lost = cluster_.host_of_vm(vm).value();
    cluster_.inject(fault::PowerCut{lost});
    await("the failover", [&]() -> std::string {
      if (cluster_.host_of_vm(vm).value_or(lost) != lost) return "";
      return "the VM is down; " + cluster_.open_plan();
    });
    pass_until(cluster_.now() + one_day / 2);
    cluster_.heal();
    pass_until(cluster_.now() + one_day / 2);
    await("the return of the host", [this] { return cluster_.open_work(); });
  }

  // The fakes and the checkers keep histories, so an agent's memory is what its end frees. A year
  // does not fill the event log, whose limit has a test of its own.
  std::vector<Size> measure(std::size_t steps) {
    const Agent& measured = *cluster_.agent(survivor);
    std::size_t keys = 0, bytes = 0, copies = 0;
    for (const auto& entry : measured.node().committed().entries) {
      ++keys;
      bytes += entry.first.size() + entry.second.size();
    }
    const ClusterState state = measured.leader()->cluster();
    for (const HostView& host : state.hosts) copies += host.retained.size() + host.replicas.size();
    const std::size_t logged = heap_bytes_of(measured.events()), with_agent = heap_bytes();
    cluster_.inject(fault::KillAgent{survivor});
    const std::size_t without_agent = heap_bytes();
    if (with_agent <= without_agent + logged) fail("the heap cannot be measured");
    // Up to three jobs may be open, and the audit log has grown by 24 entries.
    return {{"catalog keys", keys, 3},
            {"catalog bytes", bytes, 2048},
            {"replicas and retained disks", copies, 0},
            {"timers and messages in a week", steps, steps / 50},
            {"bytes of the leader's heap", with_agent - without_agent - logged, 48 * 1024}};
  }

  unsigned backups_ = 0, starts_ = 0;
  std::vector<std::pair<HostId, JobMessage>> answers_;
  Simulator cluster_;  // It is last, because its callbacks use the others.
};

}  // namespace
}  // namespace year_run

// A measurement ends the agent, so each has a run of its own, with the same seed.
std::vector<std::string> run_year(std::uint64_t seed, bool trace) {
  std::vector<std::vector<year_run::Size>> sizes;
  for (const unsigned weeks : {28U, 52U}) {
    year_run::Run run(seed, trace);
    sizes.push_back(run.execute(weeks));
    if (!run.failures().empty()) return run.failures();
  }
  std::vector<std::string> grown;
  for (std::size_t i = 0; i < sizes[0].size(); ++i) {
    const year_run::Size &early = sizes[0][i], &late = sizes[1][i];
    fmt::print("{}: {} after 28 weeks, {} after 52\n", early.what, early.value, late.value);
    if (late.value > early.value + early.tolerance) grown.push_back("growth of " + early.what);
  }
  return grown;
}

}  // namespace cierzo::simulation
