#include "tests/scenarios/scenario.hpp"

#include <cstdio>
#include <fstream>
#include <map>
#include <regex>
#include <set>
#include <sstream>
#include <stdexcept>
#include <utility>

#include "agent/ctl/output/format.hpp"
#include "agent/leader/jobs/coordinator.hpp"
#include "agent/proto/api.pb.h"
#include "agent/proto/json.hpp"
#include "manifests/join.hpp"
#include "monitor/notifications/target.hpp"
#include "resources/common/base64.hpp"
#include "resources/schema/type_fields.hpp"
#include "tests/support/drivers/replication.hpp"
#include "tests/support/source_path.hpp"

namespace cierzo::simulation {
namespace {

// Protocol Buffers print the entries of a map in a random order.
std::string with_sorted_metrics(const std::string& json) {
  const std::size_t begin = json.rfind('{') + 1, end = json.find('}');
  if (end == json.npos) return json;
  std::istringstream in(json.substr(begin, end - begin));
  std::set<std::string> entries;
  for (std::string entry; std::getline(in, entry, ',');) entries.insert(entry);
  return json.substr(0, begin) + manifests::join(entries, ",") + json.substr(end);
}

using namespace std::chrono_literals;

constexpr Duration answer_limit = 35s;  // agentctl waits for 30 s.
constexpr Duration settle_limit = 120s;
constexpr Duration reaction_time = 1s;  // For the cluster to notice a change.

Duration parse_duration(const std::string& text) {
  std::size_t digits = 0;
  const long long count = std::stoll(text, &digits);
  const std::string unit = text.substr(digits);
  if (unit == "ms") return std::chrono::milliseconds(count);
  if (unit == "s") return std::chrono::seconds(count);
  if (unit == "min") return std::chrono::minutes(count);
  if (unit == "d") return std::chrono::days(count);
  throw std::runtime_error("expected a duration such as 20ms, 5s or 3min, got " + text);
}

std::string in_seconds(Duration time) {
  char text[32];
  std::snprintf(text, sizeof text, "%.1f s", std::chrono::duration<double>(time).count());
  return text;
}

unsigned number(const test::Command& command, const std::string& name,
                const std::string& otherwise) {
  return static_cast<unsigned>(std::stoul(command.option(name, otherwise)));
}

std::string file(const std::string& name) {
  std::ifstream in(source_path("tests/scenarios/manifests/") + name);
  if (!in) throw std::runtime_error("cannot read tests/scenarios/manifests/" + name);
  std::ostringstream text;
  text << in.rdbuf();
  return text.str();
}

// Indents by two columns and drops empty lines, which would end a block of the transcript.
std::string indented(const std::string& text) {
  std::istringstream lines(text);
  std::string out;
  for (std::string line; std::getline(lines, line);) {
    if (!line.empty()) out += "  " + line + "\n";
  }
  return out;
}

// Parses "node2,node3".
std::set<HostId> hosts_of(const std::string& names) {
  std::set<HostId> hosts;
  std::istringstream in(names);
  for (std::string name; std::getline(in, name, ',');) {
    hosts.insert(HostId{static_cast<std::uint32_t>(std::stoul(name.substr(4)))});
  }
  return hosts;
}

// Changes the fake cloud; see README.md.
std::string disturb_cloud(FakeCloud& cloud, const test::Command& command) {
  const std::string& what = command.words.at(0);
  const std::set<std::string> rest(command.words.begin() + 1, command.words.end());
  const bool is_nova = command.option("in") == "uni";
  CloudFaults& faults = is_nova ? cloud.nova.faults : cloud.faults;
  const bool is_ours = command.option("ours") == "yes";
  const std::map<std::string, std::function<void()>> changes = {
      {"heals", [&] { faults = {}; }},
      {"unreachable", [&] { faults.unreachable = true; }},
      {"loses-replies", [&] { faults.lost_replies = 1; }},
      {"throttles", [&] { faults.throttling = 1; }},
      {"hides", [&] { faults.invisible = parse_duration(command.option("for")); }},
      {"lacks", [&] { faults.full = rest; }},
      {"denies", [&] { faults.denied = rest; }},
      {"blocks-tunnel", [&] { faults.tunnel_blocked = true; }},
      {"interrupts", [&] { cloud.interrupt({command.words.at(1)}); }},
      {"readdresses", [&] { cloud.readdress({command.words.at(1)}); }},
      {"has-stray",
       [&] { is_nova ? cloud.nova.add_stray(is_ours) : (void)cloud.add_stray(is_ours); }},
      {"delays",
       [&] {
         faults.late_calls = 1;
         faults.lateness = parse_duration(command.option("for"));
       }},
      {"loses-requests", [&] { faults.lost_requests = 1; }},
      {"loses-ports", [&] { faults.lost_ports = 1; }},
      {"repeats-requests", [&] { faults.repeated_calls = 1; }},
      {"fails-builds", [&] { faults.failed_builds = 1; }},
      {"fails-deletions", [&] { faults.failed_deletions = 1; }},
      {"stalls-builds", [&] { faults.stuck_builds = true; }},
      {"announces-interruption", [&] { cloud.announce_interruption({command.words.at(1)}); }},
      {"powers-off", [&] { cloud.power_off({command.words.at(1)}); }},
      {"lacks-wireguard", [&] { cloud.without_wireguard = hosts_of(command.option("on")); }},
  };
  changes.at(what)();
  return {};
}

FakeUpgradeProgram upgrade_program_of(const test::Command& command) {
  return {.is_installed = command.option("installed") != "no",
          .needs_reboot = command.option("needs-reboot") != "no",
          .restarts_agent = command.option("restarts-agent") == "yes",
          .returns = command.option("returns") != "no",
          .exit_status = std::stoi(command.option("exit", "0")),
          .takes = parse_duration(command.option("takes", "10s"))};
}

std::string describe_upgrade(const api::UpgradeView& view) {
  if (view.has_job()) return "job " + api::word(view.job().state()) + "\n";
  std::string text;
  for (const api::UpgradeRow& row : view.hosts()) {
    text += row.host() + ": " + std::to_string(row.vm_count()) + " to move\n";
    for (const std::string& obstacle : row.obstacles()) text += "  error: " + obstacle + "\n";
    for (const std::string& warning : row.warnings()) text += "  warning: " + warning + "\n";
  }
  return text;
}

// Returns options without random faults or delays, so that the transcript is reproducible.
ClusterOptions options_of(const test::Command& command) {
  ClusterOptions options;
  options.hosts = number(command, "hosts", "3");
  options.voters = number(command, "voters", command.option("hosts", "3"));
  if (command.option("timing") == "fast") options.timing = election::fast_timing();
  if (command.option("timing") == "default") options.timing = election::default_timing();
  options.network = {200us, 200us};
  options.sync = {2ms, 2ms};
  options.hypervisor_call = {5ms, 5ms};
  options.skewed_clocks = false;
  options.fences = hosts_of(command.option("fences"));
  options.fences_failing = hosts_of(command.option("failing"));
  if (const Duration delay = parse_duration(command.option("forward-delay", "0s"));
      delay > Duration::zero()) {
    options.takes_longer = [delay](const PeerMessage& message) {
      return std::holds_alternative<Forward>(message) ? delay : Duration::zero();
    };
  }
  options.retention.period = parse_duration(command.option("retention", "7d"));
  options.migrates = command.option("migrates") == "yes";
  options.hypervisor.migration = parse_duration(command.option("migration", "4s"));
  options.replicates = command.option("replicates") == "yes";
  options.hypervisor.replica_sync = parse_duration(command.option("sync", "2s"));
  if (const std::string time = command.option("catch-up"); !time.empty())
    options.hypervisor.catch_up = parse_duration(time);
  options.hypervisor.memory_total_kib = number(command, "memory", "16") * 1024ULL * 1024;
  return options;
}

}  // namespace

std::string Scenario::operator()(const test::Command& command) {
  if (command.keyword == "cluster") return begin(command);
  if (!cluster_) throw std::runtime_error("the first command must be `cluster`");
  std::string printed = do_command(command);
  all_output_ += printed;
  return printed;
}

std::string Scenario::do_command(const test::Command& command) {
  if (command.keyword == "run") {
    cluster_->run_for(parse_duration(command.words.at(0)));
    return take_log();
  }
  if (command.keyword == "settle") {
    return settle(command.words.empty() ? settle_limit : parse_duration(command.words.at(0)));
  }
  if (command.keyword == "run-until") return run_until(command);
  if (command.keyword == "agentctl") return agentctl(command);
  if (command.keyword == "shut-down") return shut_down(command);
  if (command.keyword == "show-vms") return take_log() + show_vms();
  if (command.keyword == "script") return script(command);
  if (command.keyword == "metrics") return metrics(command);
  if (command.keyword == "cloud") return take_log() + disturb_cloud(cluster_->cloud(), command);
  if (command.keyword == "upgrade-program") {
    for (const std::string& name : command.words)
      upgrades_.programs[host(name)] = upgrade_program_of(command);
    return take_log();
  }
  if (command.keyword == "install") {
    for (const std::string& name : command.words) {
      releases_[host(name)] = {static_cast<std::uint32_t>(number(command, "lowest", "1")),
                               static_cast<std::uint32_t>(number(command, "highest", "1"))};
    }
    return take_log();
  }
  if (command.keyword == "show-levels") return take_log() + show_levels();
  if (command.keyword == "bugs") {
    std::vector<std::string> scopes = command.words;
    for (std::string& scope : scopes) std::ranges::replace(scope, '_', ' ');
    bugs_.set(std::move(scopes));
    return take_log();
  }
  if (command.keyword == "mail-server") {
    mail_servers_[command.words.at(0)] = command.words.at(1);
    return take_log();
  }
  if (command.keyword == "program-prints") {
    program_prints_ = command.words.at(0);
    return take_log();
  }
  if (command.keyword == "show-program-input")
    return take_log() + with_sorted_metrics(program_input_);
  if (command.keyword == "expect-start") {
    for (const std::string& name : command.words) cluster_->checker().may_be_replaced({name});
    return take_log();
  }
  if (command.keyword == "take-name" || command.keyword == "free-name") {
    const InstanceName name{command.words.at(1)};
    cluster_->provider(host(command.words.at(0)))
        .set_name_taken(name, command.keyword == "take-name");
    return take_log();
  }
  if (command.keyword == "images") {
    std::map<std::string, std::string> images;
    std::istringstream names(command.words.at(1));
    for (std::string name; std::getline(names, name, ',');) {
      images[name] = command.option("content", "1");
    }
    cluster_->provider(host(command.words.at(0))).image_store().set(images);
    return take_log();
  }
  if (command.keyword == "corrupt-images" || command.keyword == "repair-images") {
    const bool corrupt = command.keyword == "corrupt-images";
    cluster_->provider(host(command.words.at(0))).image_store().set_corrupt(corrupt);
    return take_log();
  }
  if (command.keyword == "hang-guest" || command.keyword == "check-reply") {
    const std::map<std::string, CheckReply> replies = {
        {"passes", {CheckReply::Kind::passed}},
        {"refused", {CheckReply::Kind::failed, "the port is closed"}},
        {"dropped", {CheckReply::Kind::no_reply, "no reply"}},
        {"no-route", {CheckReply::Kind::not_sent, "its host has no route"}}};
    for (std::uint32_t id = 1; id <= cluster_->hosts(); ++id) {
      FakeProvider& provider = cluster_->provider(HostId{id});
      if (command.keyword == "hang-guest") provider.hang_guest({command.words.at(0)});
      for (std::size_t i = 1; i < command.words.size(); ++i)
        provider.set_check_reply({command.words[i]}, replies.at(command.words[0]));
    }
    return take_log();
  }
  if (command.keyword == "leave-frozen") {
    for (std::uint32_t id = 1; id <= cluster_->hosts(); ++id) {
      cluster_->provider(HostId{id})
          .leave_frozen({command.words.at(0)}, command.option("writes", "no") == "yes");
    }
    return take_log();
  }
  if (command.keyword == "ignore-power-button") {
    for (std::uint32_t id = 1; id <= cluster_->hosts(); ++id) {
      cluster_->provider(HostId{id}).set_ignores_shutdown({command.words.at(0)}, true);
    }
    return take_log();
  }
  if (command.keyword == "fail-disk" || command.keyword == "repair-disk") {
    for (std::uint32_t id = 1; id <= cluster_->hosts(); ++id) {
      cluster_->provider(HostId{id})
          .set_disk_fails({command.words.at(0)}, command.keyword == "fail-disk");
    }
    return take_log();
  }
  if (command.keyword == "move-disk-away" || command.keyword == "put-disk-back") {
    FakeDisks& disks = cluster_->provider(host(command.words.at(0))).disks();
    disks.overlays.at({command.words.at(1)}).is_moved_away = command.keyword == "move-disk-away";
    return take_log();
  }
  if (command.keyword == "roll-back-disk") {
    cluster_->provider(host(command.words.at(0))).roll_back_disk({command.words.at(1)});
    return take_log();
  }
  if (command.keyword == "storage") {
    cluster_->provider(host(command.words.at(0)))
        .set_storage(command.words.at(1), command.option("is"));
    return take_log();
  }
  if (command.keyword == "cut-ceph" || command.keyword == "connect-ceph") {
    for (const std::string& name : command.words)
      cluster_->provider(host(name)).set_ceph_answers(command.keyword == "connect-ceph");
    return take_log();
  }
  if (command.keyword == "set-clock") {
    const std::int64_t error = parse_duration(command.option("ahead")) / 1s;
    for (const std::string& name : command.words)
      cluster_->provider(host(name)).set_clock_error(clock_errors_[host(name)] = error);
    return take_log();
  }
  if (command.keyword == "free-space") {
    cluster_->provider(host(command.words.at(0)))
        .set_free_space(std::stoull(command.words.at(1)) << 30);
    return take_log();
  }
  if (command.keyword == "crash-standbys" || command.keyword == "hang-standbys") {
    using How = fault::FailStandbys::How;
    cluster_->inject(fault::FailStandbys{
        host(command.words.at(0)), command.keyword == "hang-standbys" ? How::hang : How::crash});
    return take_log();
  }
  if (command.keyword == "fail-calls") {
    cluster_->provider(host(command.words.at(0)))
        .fail_next(command.words.at(1), {FailureKind::not_found, "injected failure"},
                   static_cast<int>(number(command, "times", "1")));
    return take_log();
  }
  if (command.keyword == "never-prints") return never_prints(command.words.at(0));
  return inject_fault(command);
}

// ---- The cluster and its time

std::string Scenario::manifest(const std::string& name) const {
  if (stateful_) return file(name);
  return std::regex_replace(file(name), std::regex(R"((database|head): \{)"),
                            "$&stateful: false, ");
}

std::string Scenario::begin(const test::Command& command) {
  stateful_ = command.option("stateful") != "no";
  ClusterOptions options = options_of(command);
  options.on_event = [this](Time now, const Event& event) { log_event(now, event); };
  options.clock_error = [this](HostId id) { return clock_errors_[id]; };
  election::FormatLevels first = supported_format_levels;
  first.highest =
      static_cast<std::uint32_t>(number(command, "level", std::to_string(first.highest)));
  options.format_levels = [this, first](HostId id) {
    return releases_.try_emplace(id, first).first->second;
  };
  options.scaling_program = [this](const std::string& json) {
    program_input_ = json;
    const auto count = parse_small_number(program_prints_);
    return ProgramCount{count, count ? "" : "the program printed " + program_prints_};
  };
  options.receive_notification = std::bind_front(&Scenario::receive_notification, this);
  options.upgrade = [this](auto&&... given) { upgrades_.perform(*cluster_, given...); };
  only_ = command.option("events");
  cluster_ = std::make_unique<Simulator>(std::move(options));
  if (const std::string small = command.option("small"); !small.empty()) {
    cluster_->provider(host(small)).add_foreign_vm(1ULL << 40, 0);
  }
  if (!cluster_->run_until([this] { return cluster_->leader().has_value(); }, 20s)) {
    return "no leader\n";
  }
  // The outputs of the `farm` type's head.
  for (std::uint32_t id = 1; id <= cluster_->hosts(); ++id) {
    cluster_->provider(HostId{id})
        .set_script({}, ScriptPurpose::Kind::start, {"head"}, {0, "url=http://head/\nticket=t"});
  }
  if (const std::string timeout = command.option("cloud"); !timeout.empty()) {
    (void)await_response(cluster_->add_cloud(HostId{1}, parse_duration(timeout)), "cloud add");
    if (command.option("openstack") == "yes")
      (void)await_response(cluster_->add_cloud(HostId{1}, parse_duration(timeout), "uni"),
                           "cloud add");
    has_cloud_ = true;
  }
  std::istringstream resources(command.option("resources"));
  for (std::string name; std::getline(resources, name, ',');) {
    const std::string answer =
        await_response(cluster_->apply(HostId{1}, manifest(name + ".yaml")), "apply");
    if (answer.find("created") == answer.npos) return answer;
  }
  const std::string settled = settle(settle_limit);
  cluster_->run_for(reaction_time);  // Collect the last events.
  log_.clear();
  began_ = cluster_->now();
  const std::string leads = "node" + std::to_string(cluster_->leader().value_or(HostId{}).value);
  if (settled.find("settled") == settled.npos) return settled;
  return "leader: " + leads + "\n" + (resources.str().empty() ? "" : show_vms());
}

std::string Scenario::settle(Duration limit) {
  const Time began = cluster_->now();
  cluster_->run_for(reaction_time);
  const bool settled_in_time =
      cluster_->run_until([this] { return cluster_->open_plan().empty(); }, limit - reaction_time);
  const std::string took = in_seconds(cluster_->now() - began);
  return take_log() + (settled_in_time
                           ? "settled after " + took + "\n"
                           : "not settled after " + took + ": " + cluster_->open_plan() + "\n");
}

std::string Scenario::run_until(const test::Command& command) {
  std::string text;
  for (const std::string& word : command.words) text += (text.empty() ? "" : " ") + word;
  const Time give_up = cluster_->now() + settle_limit;
  while (log_.find(text) == log_.npos) {
    if (cluster_->now() >= give_up) return take_log() + "no event contains: " + text + "\n";
    cluster_->run_for(1ms);
  }
  return take_log();
}

// Logs an event. Every host reports a new leader, but only the leader's own event is printed.
void Scenario::log_event(Time now, const Event& event) {
  all_output_ += event.message + "\n";
  if (event.kind == "leader" && event.subject != event.host) return;
  if (!only_.empty() && ("," + only_ + ",").find("," + event.kind + ",") == only_.npos) return;
  char prefix[64];
  std::snprintf(prefix, sizeof prefix, "%7.1f s  %-6s ",
                std::chrono::duration<double>(now - began_).count(), event.host.c_str());
  log_ += prefix + event.message + "\n";
}

std::string Scenario::take_log() { return std::exchange(log_, ""); }

// ---- Faults

HostId Scenario::host(const std::string& name) const {
  if (name == "leader") return current_leader;
  if (name.rfind("node", 0) != 0) throw std::runtime_error("not a host: " + name);
  return HostId{static_cast<std::uint32_t>(std::stoul(name.substr(4)))};
}

std::string Scenario::inject_fault(const test::Command& command) {
  const auto word = [&](std::size_t index) { return command.words.at(index); };
  const auto on = [&] { return host(word(0)); };
  const auto instance = [&] { return InstanceName{word(0)}; };
  using Make = std::function<Fault()>;
  const std::map<std::string, Make> faults = {
      {"kill-agent", [&] { return fault::KillAgent{on()}; }},
      {"start-agent", [&] { return fault::StartAgent{on()}; }},
      {"restart-agent",
       [&] {
         return fault::RestartAgent{on(), parse_duration(command.option("after", "5ms"))};
       }},
      {"stop-agent", [&] { return fault::StopAgent{on()}; }},
      {"kill-guard", [&] { return fault::KillGuard{on()}; }},
      {"start-guard", [&] { return fault::StartGuard{on()}; }},
      {"cut-power", [&] { return fault::PowerCut{on()}; }},
      {"boot", [&] { return fault::Boot{on()}; }},
      {"lose-disks", [&] { return fault::LoseDisks{on()}; }},
      {"freeze-agent", [&] { return fault::Freeze{on()}; }},
      {"thaw-agent", [&] { return fault::Thaw{on()}; }},
      {"freeze-host", [&] { return fault::FreezeHost{on()}; }},
      {"thaw-host", [&] { return fault::ThawHost{on()}; }},
      {"isolate", [&] { return fault::Isolate{on()}; }},
      {"cut",
       [&] {
         return fault::Cut{on(), host(word(1))};
       }},
      {"impair-port",
       [&] {
         const auto ms = [&](const char* key) {
           return std::chrono::milliseconds(number(command, key, "0"));
         };
         return fault::ImpairPort{on(), static_cast<double>(number(command, "loss", "0")) / 100,
                                  number(command, "mtu", "0"), ms("silent-ms"), ms("period-ms")};
       }},
      {"fail-switch", [&] { return fault::Switch{}; }},
      {"heal-network", [&] { return fault::Heal{}; }},
      {"lose-messages", [&] { return fault::Lose{std::stod(word(0)) / 100}; }},
      {"hang-libvirtd",
       [&] {
         return fault::HangHypervisor{on(), parse_duration(command.option("for"))};
       }},
      {"stop-libvirtd", [&] { return fault::StopHypervisor{on()}; }},
      {"start-libvirtd", [&] { return fault::StartHypervisor{on()}; }},
      {"fail-starts",
       [&] {
         return fault::FailStarts{on(), static_cast<int>(number(command, "times", "1")),
                                  command.option("timeout") == "yes",
                                  command.option("locked") == "yes"};
       }},
      {"fail-migrations",
       [&] {
         return fault::FailMigrations{on(), static_cast<int>(number(command, "times", "1")),
                                      command.option("unacknowledged") == "yes"};
       }},
      {"stall-planning", [&] { return fault::StallPlanning{on()}; }},
      {"fill-disk", [&] { return fault::FillDisk{on()}; }},
      {"free-disk", [&] { return fault::FreeDisk{on()}; }},
      {"slow-disk",
       [&] {
         return fault::SlowDisk{on(), parse_duration(command.option("write"))};
       }},
      {"slow-vm-disks",
       [&] {
         return fault::SlowVmDisks{on(), parse_duration(command.option("write"))};
       }},
      {"kill-replica-servers", [&] { return fault::KillReplicaServers{on()}; }},
      {"break-links", [&] { return fault::BreakLinks{on()}; }},
      {"hang-links",
       [&] {
         return fault::HangLinks{on(), true};
       }},
      {"heal-links",
       [&] {
         return fault::HangLinks{on(), false};
       }},
      {"leave-space",
       [&] {
         return fault::LeaveSpace{on(), std::stoull(command.words.at(1)) << 20};
       }},
      {"restore-space", [&] { return fault::LeaveSpace{on()}; }},
      {"fill-replicas",
       [&] {
         return fault::FillReplicas{on(), true};
       }},
      {"free-replicas",
       [&] {
         return fault::FillReplicas{on(), false};
       }},
      {"fail-primary-disk",
       [&] {
         return fault::FailDisk{instance(), true};
       }},
      {"interrupt-replication",
       [&] {
         return fault::InterruptReplication{on(), parse_duration(command.option("after", "5ms"))};
       }},
      {"crash", [&] { return fault::CrashGuest{instance()}; }},
      {"reboot-guest", [&] { return fault::RebootGuest{instance()}; }},
      {"silence-guest-agent",
       [&] {
         return fault::SilenceGuest{instance(), true};
       }},
      {"restore-guest-agent",
       [&] {
         return fault::SilenceGuest{instance(), false};
       }},
  };
  const auto found = faults.find(command.keyword);
  if (found == faults.end()) throw std::runtime_error("unknown command: " + command.text);
  cluster_->inject(found->second());
  return take_log();
}

// script fails|works|hangs start|stop|check|drain|join|leave ROLE [in=INSTANCE]
// [output=WORDS_WITH_UNDERSCORES] [status=EXIT_STATUS]
std::string Scenario::script(const test::Command& command) {
  using Kind = ScriptPurpose::Kind;
  const std::map<std::string, Kind> kinds = {{"start", Kind::start},
                                             {"stop", Kind::stop},
                                             {"check", Kind::check},
                                             {"drain", Kind::drain},
                                             {"join", Kind::join},
                                             {"leave", Kind::leave},
                                             {"prepare_standby", Kind::prepare_standby}};
  ScriptResult result;
  if (command.words.at(0) == "fails") result.exit_code = 1;
  if (!command.option("status").empty()) result.exit_code = std::stoi(command.option("status"));
  if (command.words.at(0) == "hangs") result.takes = 24h;
  if (command.words.at(0) != "works" && command.words.at(1) == "check") {
    cluster_->checker().may_be_replaced({command.option("in")});
  }
  result.output = command.option("output");
  for (char& c : result.output) c = c == '_' ? ' ' : c;
  for (std::uint32_t id = 1; id <= cluster_->hosts(); ++id) {
    cluster_->provider(HostId{id})
        .set_script({command.option("in")}, kinds.at(command.words.at(1)), {command.words.at(2)},
                    result);
  }
  cluster_->cloud().guests().set_script({command.option("in")}, kinds.at(command.words.at(1)),
                                        {command.words.at(2)}, result);
  return take_log();
}

std::string Scenario::describe_replica(HostId on, const Replica& replica) const {
  const auto data = cluster_->hypervisor(on).replication().flushed_data(replica);
  const bool lacks_writes = cluster_->data().missing(replica.instance, data) > 0;
  return std::string(!replica.complete ? "incomplete"
                     : lacks_writes    ? "outdated"
                                       : "current") +
         " replica " + std::to_string(replica.generation) + " of " + replica.instance.value;
}

// metrics ROLE NAME=VALUE... [in=INSTANCE]
std::string Scenario::metrics(const test::Command& command) {
  ScriptResult result;
  for (const auto& [name, value] : command.options) {
    if (name == "in") continue;
    if (value.ends_with("/s")) {
      result.counters[name] = std::stod(value);
    } else {
      result.output += name + "=" + value + "\n";
    }
  }
  for (std::uint32_t id = 1; id <= cluster_->hosts(); ++id) {
    cluster_->provider(HostId{id})
        .set_script({command.option("in")}, ScriptPurpose::Kind::metrics, {command.words.at(0)},
                    result);
  }
  cluster_->cloud().guests().set_script({command.option("in")}, ScriptPurpose::Kind::metrics,
                                        {command.words.at(0)}, result);
  return take_log();
}

std::string Scenario::show_vms() const {
  std::string text;
  for (std::uint32_t id = 1; id <= cluster_->hosts(); ++id) {
    std::string line = "  node" + std::to_string(id) + ":";
    if (!cluster_->is_up(HostId{id})) line += " powered off;";
    auto disks = cluster_->hypervisor(HostId{id}).overlays();
    for (const auto& [name, vm] : cluster_->hypervisor(HostId{id}).vms()) {
      line += " " + name.value + (!vm.runs ? " (paused)" : vm.stalled ? " (stalled)" : "");
      disks.erase(name);
    }
    for (const auto& [name, disk] : disks) line += " disk of " + name.value + ";";
    for (const Replica& replica : cluster_->hypervisor(HostId{id}).replication().replicas()) {
      line += " " + describe_replica(HostId{id}, replica) + ";";
    }
    for (const Standby& standby : cluster_->hypervisor(HostId{id}).standbys()) {
      line += std::string(standby.state == Standby::State::failed ? " dead" : "") + " standby of " +
              standby.instance.value + ";";
    }
    if (line.back() == ':') line += " nothing";
    if (line.back() == ';') line.pop_back();
    text += line + "\n";
  }
  return has_cloud_ ? text + cluster_->cloud().describe() : text;
}

std::string Scenario::never_prints(const std::string& text) const {
  const bool printed = all_output_.find(text) != all_output_.npos;
  return printed ? "was printed: " + text + "\n" : "never printed\n";
}

std::string Scenario::show_levels() const {
  std::string text;
  for (std::uint32_t id = 1; id <= cluster_->hosts(); ++id) {
    const Agent* agent = cluster_->agent(HostId{id});
    const std::string& exclusion = cluster_->exclusion(HostId{id});
    text += "  node" + std::to_string(id) + ": " +
            (agent != nullptr    ? "level " + std::to_string(agent->node().record().format_level)
             : exclusion.empty() ? "no agent"
                                 : "refused: " + exclusion) +
            "\n";
  }
  return text;
}

// ---- Requests

HostId Scenario::target_host(const test::Command& command) const {
  if (const std::string at = command.option("at"); !at.empty()) return host(at);
  for (std::uint32_t id = 1; id <= cluster_->hosts(); ++id) {
    if (cluster_->agent(HostId{id}) != nullptr) return HostId{id};
  }
  throw std::runtime_error("no agent is running");
}

std::string Scenario::await_response(const Simulator::Reply& reply, const std::string& subcommand) {
  const bool answered = cluster_->run_until([&] { return reply->has_value(); }, answer_limit);
  const std::string log = take_log();
  if (!answered) return log + "  " + subcommand + " failed: no answer\n";
  const api::ApiResponse& answer = **reply;
  if (answer.status == 200) return log + indented(format_response(subcommand, answer.body));
  const auto error = api::from_json<api::ErrorView>(answer.body);
  const auto* view = std::get_if<api::ErrorView>(&error);
  if (view == nullptr) return log + "  " + subcommand + " failed: " + answer.body + "\n";
  std::string text = subcommand + " failed: " + view->error() + "\n";
  for (const std::string& problem : view->errors()) text += problem + "\n";
  return log + indented(text + view->hint() + "\n");
}

std::string Scenario::format_response(const std::string& subcommand,
                                      const std::string& body) const {
  if (subcommand == "status" || subcommand == "hosts") {
    const auto view = api::from_json<api::StatusView>(body);
    const auto& status = std::get<api::StatusView>(view);
    return subcommand == "hosts" ? ctl::show_hosts(status, false) : ctl::show_status(status, {});
  }
  if (subcommand == "job") {
    const auto job = std::get<api::JobRow>(api::from_json<api::JobRow>(body));
    return job.kind() + " of " + job.subject() + ": " + api::word(job.state()) + "\n";
  }
  if (subcommand == "upgrade")
    return describe_upgrade(std::get<api::UpgradeView>(api::from_json<api::UpgradeView>(body)));
  if (subcommand == "cluster upgrade") {
    const auto view = std::get<api::FormatLevelView>(api::from_json<api::FormatLevelView>(body));
    return "format level " + std::to_string(view.previous_format_level()) + " => " +
           std::to_string(view.format_level()) + "\n";
  }
  if (subcommand == "images")
    return ctl::show_images(std::get<api::ImagesView>(api::from_json<api::ImagesView>(body)));
  if (subcommand == "disk list")
    return ctl::show_disks(std::get<api::DisksView>(api::from_json<api::DisksView>(body)));
  if (subcommand == "plan")
    return ctl::show_plan(std::get<api::PlanView>(api::from_json<api::PlanView>(body)));
  if (subcommand == "confirm-lost")
    return ctl::show_confirmed(std::get<api::ConfirmView>(api::from_json<api::ConfirmView>(body)));
  if (subcommand == "recover")
    return ctl::show_recovery(std::get<api::RecoverView>(api::from_json<api::RecoverView>(body)));
  if (subcommand == "drain")
    return ctl::show_drain(std::get<api::DrainView>(api::from_json<api::DrainView>(body)));
  if (subcommand == "rebalance") {
    return ctl::show_rebalance(
        std::get<api::RebalanceView>(api::from_json<api::RebalanceView>(body)));
  }
  const auto view = api::from_json<api::ApplyAnswer>(body);
  return ctl::show_changes(std::get<api::ApplyAnswer>(view));
}

// Returns the spec of every instance that the leader's catalog declares.
std::map<InstanceName, VmSpec> Scenario::declared_specs() const {
  std::map<InstanceName, VmSpec> specs;
  const auto leader = cluster_->leader();
  if (!leader) return specs;
  for (const auto& [name, desired] : cluster_->agent(*leader)->leader()->desired().resources()) {
    if (desired.resource->ensure == Ensure::absent) continue;
    for (const Instance& instance : desired.instances) specs[instance.name] = instance.spec;
  }
  return specs;
}

// Allows one more start of each instance that its change since `before` restarts.
void Scenario::expect_starts(const std::map<InstanceName, VmSpec>& before) {
  for (const auto& [name, spec] : declared_specs()) {
    const auto old = before.find(name);
    if (old != before.end() && needs_restart(old->second, spec))
      cluster_->checker().may_be_replaced(name);
  }
}

std::string Scenario::agentctl(const test::Command& command) {
  const HostId at = target_host(command);
  const std::string& subcommand = command.words.at(0);
  const auto name = [&] { return "/v1/resources/" + command.words.at(1); };
  if (subcommand == "cluster" && command.words.at(1) == "upgrade") {
    api::FormatLevelRequest body;
    body.set_dry_run(command.option("dry-run") == "yes");
    const auto reply = cluster_->request(at, "POST", "/v1/cluster/upgrade", api::to_json(body));
    if (const std::string isolated = command.option("isolate"); !isolated.empty()) {
      cluster_->run_for(parse_duration(command.option("after")));
      cluster_->inject(fault::Isolate{host(isolated)});
    }
    return await_response(reply, "cluster upgrade");
  }
  if (subcommand == "apply") {
    const auto before = declared_specs();
    simulation::Applied asked = simulation::applied(manifest(command.words.at(1)));
    if (const auto leader = cluster_->leader())
      asked = with_stored_names(asked, cluster_->agent(*leader)->leader()->cluster());
    const Simulator::Reply reply = cluster_->apply(at, asked);
    std::string text = await_response(reply, subcommand);
    expect_starts(before);
    return text;
  }
  if (subcommand == "set") {
    const auto before = declared_specs();
    api::SettingsRequest body;
    body.mutable_values()->insert(command.options.begin(), command.options.end());
    const bool defers = command.words.back() == "--defer-restart";
    const std::string target =
        name() + "/settings?confirm=true" + (defers ? "&defer_restart=true" : "");
    std::string text =
        await_response(cluster_->request(at, "POST", target, api::to_json(body)), subcommand);
    if (!defers) expect_starts(before);
    return text;
  }
  const bool is_power = subcommand == "stop" || subcommand == "start";
  if (subcommand == "restart" || subcommand == "reset" || subcommand == "migrate" ||
      (is_power && declared_specs().contains({command.words.at(1)}))) {
    const std::string& instance = command.words.at(1);
    api::InstanceJobRequest body;
    body.set_host(command.option("to"));
    body.set_force(command.option("force") == "yes");
    body.set_request_id(command.option("id"));
    body.set_rescue_cd(command.option("rescue"));
    if (subcommand == "start" || subcommand == "restart")
      cluster_->checker().may_be_replaced({instance});
    const std::string target = "/v1/instances/" + instance + "/" + subcommand;
    return await_response(cluster_->request(at, "POST", target, api::to_json(body)), "job");
  }
  if (is_power) {
    for (const auto& [instance, spec] : declared_specs()) {
      const bool starts = subcommand == "start" && instance.value.starts_with(command.words.at(1));
      if (starts) cluster_->checker().may_be_replaced(instance);
    }
    return await_response(cluster_->request(at, "POST", name() + "/" + subcommand), subcommand);
  }
  if (subcommand == "scale") {
    api::ScaleRequest scaled;
    for (const auto& [role, number] : command.options) {
      if (role != "at") (*scaled.mutable_roles())[role] = std::stoi(number);
    }
    return await_response(cluster_->scale(at, command.words.at(1), scaled), subcommand);
  }
  if (subcommand == "drain" || subcommand == "undrain") {
    api::DrainRequest body;
    body.set_host(command.words.at(1));
    body.set_undo(subcommand == "undrain");
    body.set_force(command.option("force") == "yes");
    body.set_for_reboot(command.option("for-reboot") == "yes");
    body.set_leave_vms(command.option("leave-vms") == "yes");
    body.set_dry_run(command.option("dry-run") == "yes");
    for (const auto& [running, vm] : cluster_->hypervisor(host(command.words.at(1))).vms()) {
      if (!body.undo() && !body.dry_run()) cluster_->checker().may_be_replaced(running);
    }
    return await_response(cluster_->request(at, "POST", "/v1/hosts/drain", api::to_json(body)),
                          "drain");
  }
  if (subcommand == "rebalance") {
    api::RebalanceRequest body;
    if (const std::string instance = command.option("begin"); !instance.empty()) {
      body.set_begin(true);
      body.add_instances(instance);
      cluster_->checker().may_be_replaced({instance});
    }
    return await_response(cluster_->request(at, "POST", "/v1/rebalance", api::to_json(body)),
                          subcommand);
  }
  if (subcommand == "maintenance") {
    api::MaintenanceRequest body;
    body.set_network(command.option("network", "no") == "yes");
    body.set_on(command.words.at(1) == "on");
    if (command.words.size() > 2) body.set_host(command.words.at(2));
    const Duration time = parse_duration(command.option("for", "0s"));
    body.set_duration_seconds(
        static_cast<double>(std::chrono::duration_cast<std::chrono::seconds>(time).count()));
    return await_response(cluster_->request(at, "POST", "/v1/maintenance", api::to_json(body)),
                          subcommand);
  }
  if (subcommand == "leader") {  // leader handover [HOST]
    api::LeaderHandoverRequest body;
    if (command.words.size() > 2) body.set_host(command.words.at(2));
    return await_response(cluster_->request(at, "POST", "/v1/leader/handover", api::to_json(body)),
                          subcommand);
  }
  if (subcommand == "retry") {
    const std::string& what = command.words.at(1);
    const std::size_t slash = what.find('/');
    api::RetryRequest reset;
    reset.set_freeze(command.option("freeze", "no") == "yes");
    if (slash != what.npos) reset.set_instance(what.substr(slash + 1));
    const std::string target = "/v1/resources/" + what.substr(0, slash) + "/retry";
    return await_response(cluster_->request(at, "POST", target, api::to_json(reset)), subcommand);
  }
  if (subcommand == "lab") {  // lab reimage LAB SEAT
    api::ReimageRequest reset;
    reset.add_seats(command.words.at(3));
    const std::string target = "/v1/resources/" + command.words.at(2) + "/reimage";
    return await_response(cluster_->request(at, "POST", target, api::to_json(reset)),
                          "lab reimage");
  }
  if (subcommand == "delete") {
    const std::string query = command.option("purge") == "yes" ? "&purge=true" : "";
    return await_response(cluster_->request(at, "DELETE", name() + "?undeclared=true" + query),
                          subcommand);
  }
  if (subcommand == "undelete") {
    api::UndeleteRequest body;
    body.set_partial(command.option("partial") == "yes");
    return await_response(cluster_->request(at, "POST", name() + "/undelete", api::to_json(body)),
                          "apply");
  }
  if (subcommand == "plan" && command.words.size() > 1) {
    return await_response(cluster_->apply(at, manifest(command.words.at(1)), "/v1/plan"),
                          subcommand);
  }
  if (subcommand == "plan") {
    return await_response(
        cluster_->request(at, "POST", "/v1/plan", api::to_json(api::ApplyRequest{})), subcommand);
  }
  if (subcommand == "status" || subcommand == "hosts" || subcommand == "images") {
    return await_response(cluster_->request(at, "GET", "/v1/" + subcommand), subcommand);
  }
  if (subcommand == "metrics") {  // The samples of /metrics that contain a word.
    const Simulator::Reply reply = cluster_->request(cluster_->leader().value(), "GET", "/metrics");
    cluster_->run_until([&] { return reply->has_value(); }, answer_limit);
    std::istringstream lines(reply->value().body);
    std::string text = take_log();
    for (std::string line; std::getline(lines, line);) {
      if (line[0] != '#' && line.find(command.words.at(1)) != line.npos) text += "  " + line + "\n";
    }
    return text;
  }
  if (subcommand == "confirm-lost") {
    const std::vector<std::string> hosts(command.words.begin() + 1, command.words.end());
    api::ConfirmRequest confirmed;
    api::append(*confirmed.mutable_hosts(), hosts);
    return await_response(
        cluster_->request(at, "POST", "/v1/hosts/confirm-lost", api::to_json(confirmed)),
        subcommand);
  }
  if (subcommand == "cloud" && command.words.at(1) == "add") {  // cloud add NAME gateway=HOST
    return await_response(cluster_->add_cloud(at, cloud_timeout_default, command.words.at(2),
                                              command.option("gateway")),
                          subcommand);
  }
  if (subcommand == "cloud") {  // cloud remove NAME [force=yes]
    const std::string cloud = "/v1/clouds/" + command.words.at(2);
    return await_response(command.option("force") == "yes"
                              ? cluster_->request(at, "DELETE", cloud + "?force=true")
                              : cluster_->request(at, "DELETE", cloud),
                          subcommand);
  }
  if (subcommand == "cluster") {  // cluster shutdown [cancel=yes]
    api::ClusterShutdownRequest body;
    body.set_cancel(command.option("cancel") == "yes");
    for (const auto& [instance, spec] : declared_specs())
      cluster_->checker().may_be_replaced(instance);
    return await_response(cluster_->request(at, "POST", "/v1/cluster/shutdown", api::to_json(body)),
                          "cluster shutdown");
  }
  if (subcommand == "job" && command.words.at(1) == "wait")
    return await_job(parse_duration(command.option("for", "10min")));
  if (subcommand == "job") {  // job cancel
    const Leader& leader = *cluster_->agent(cluster_->leader().value())->leader();
    for (const auto& [id, job] : leader.jobs().records()) {
      if (has_ended(job.state())) continue;
      return await_response(cluster_->request(at, "POST", "/v1/jobs/" + id + "/cancel"), "job");
    }
    return take_log() + "  no job is open\n";
  }
  if (subcommand == "notify") return notify_command(command);
  if (subcommand == "host" && command.words.at(1) == "upgrade") return host_upgrade(command);
  if (subcommand == "host") return host_change(command);
  if (subcommand == "disk") return disk(command);
  if (subcommand == "cluster-set") {
    api::ClusterSettingsRequest body;
    for (const auto& [key, value] : command.options) {
      if (key != "at") (*body.mutable_settings())[key] = value;
    }
    return await_response(cluster_->request(at, "POST", "/v1/cluster/settings", api::to_json(body)),
                          subcommand);
  }
  if (subcommand == "recover") {
    api::RecoverRequest request;
    std::istringstream lost(command.option("lost"));
    for (std::string lost_host; std::getline(lost, lost_host, ',');) request.add_lost(lost_host);
    return await_response(
        cluster_->request(at, "POST", "/v1/cluster/recover", api::to_json(request)), subcommand);
  }
  throw std::runtime_error("unknown command: " + command.text);
}

// agentctl disk list, or disk restore|purge|abandon INSTANCE with its newest retained disk
std::string Scenario::disk(const test::Command& command) {
  const std::string& what = command.words.at(1);
  const Simulator::Reply listed = cluster_->request(target_host(command), "GET", "/v1/disks");
  if (what == "list") return await_response(listed, "disk list");
  cluster_->run_until([&] { return listed->has_value(); }, answer_limit);
  const auto view = std::get<api::DisksView>(api::from_json<api::DisksView>(listed->value().body));
  api::DiskRequest request;
  request.set_instance(command.words.at(2));
  request.set_force(command.option("force") == "yes");
  for (const api::DiskRow& row : view.disks()) {
    if (what == "restore" && row.reason_code() == api::DiskReason::outdated_replica) continue;
    if (row.instance() == request.instance() && request.id().empty()) request.set_id(row.id());
  }
  if (what == "purge") {
    const std::string target = api::encode_request("DELETE", "/v1/disks/{id}", request).target;
    return await_response(cluster_->request(target_host(command), "DELETE", target), "disk purge");
  }
  return await_response(
      cluster_->request(target_host(command), "POST", "/v1/disks/" + what, api::to_json(request)),
      "disk " + what);
}

// shut-down HOST... [migrate-for=5min] [give-up=10min]: does for each host what `agentctl host
// shutdown` and systemd do, all at the same time.
std::string Scenario::shut_down(const test::Command& command) {
  const Duration migrate_for = parse_duration(command.option("migrate-for", "5min"));
  const Time give_up = cluster_->now() + parse_duration(command.option("give-up", "10min"));
  for (const auto& [instance, spec] : declared_specs())
    cluster_->checker().may_be_replaced(instance);
  std::set<std::string> waiting(command.words.begin(), command.words.end());
  while (!waiting.empty()) {
    std::map<std::string, Simulator::Reply> replies;
    for (const std::string& name : waiting) {
      api::HostHandoverRequest body;
      body.set_host(name);
      body.set_migration_seconds(std::chrono::duration<double>(migrate_for).count());
      replies[name] =
          cluster_->request(host(name), "POST", "/v1/hosts/handover", api::to_json(body));
    }
    cluster_->run_for(500ms);
    for (const auto& [name, reply] : replies) {
      const auto view = api::from_json<api::HostHandoverView>(
          reply->has_value() && (*reply)->status == 200 ? (*reply)->body : "{}");
      if (!std::get<api::HostHandoverView>(view).done() && cluster_->now() < give_up) continue;
      cluster_->inject(fault::StopAgent{host(name)});
      cluster_->run_until([&, id = host(name)] { return cluster_->agent(id) == nullptr; }, 5s);
      cluster_->inject(fault::PowerCut{host(name)});
      waiting.erase(name);
    }
  }
  return take_log();
}

// agentctl notify add NAME [after=1min], or notify remove NAME
std::string Scenario::notify_command(const test::Command& command) {
  const HostId at = target_host(command);
  const std::string& name = command.words.at(2);
  if (command.words.at(1) == "remove")
    return await_response(cluster_->request(at, "DELETE", "/v1/notifications/" + name), "notify");
  api::NotifyTargetRequest body;
  body.set_name(name);
  body.set_url("smtp://mail.example.org");
  body.set_user("cierzo");
  body.set_password("mail-password");
  body.set_from("ha@example.org");
  body.add_to("ops@example.org");
  body.set_after_seconds(
      static_cast<std::uint32_t>(parse_duration(command.option("after", "1min")) / 1s));
  return await_response(cluster_->request(at, "POST", "/v1/notifications", api::to_json(body)),
                        "notify");
}

// Prints the subject and the text of a mail among the events.
Outcome Scenario::receive_notification(HostId from, const notify::Target& target,
                                       const std::string& mail) {
  const std::string state = mail_servers_[target.name];
  if (state == "down")
    return {FailureKind::other, "login with " + target.password.reveal() + " denied"};
  const std::size_t subject = mail.find("Subject: ") + 9;
  std::string body = mail.substr(mail.find("\r\n\r\n"));
  std::erase_if(body, [](char c) { return c == '\r' || c == '\n'; });
  body = decode_base64(body).value();
  std::erase(body, '\r');
  char prefix[64];
  std::snprintf(prefix, sizeof prefix, "%7.1f s  node%u  mail to ",
                std::chrono::duration<double>(cluster_->now() - began_).count(), from.value);
  const std::string text = prefix + target.name + ": " +
                           mail.substr(subject, mail.find('\r', subject) - subject) + "\n" +
                           indented(indented(indented(body.substr(0, body.rfind("Sent by")))));
  log_ += text;
  all_output_ += text;
  return {};
}

// agentctl host upgrade [HOST...] [dry-run=yes] [reboot=never] [new-disks=yes]
std::string Scenario::host_upgrade(const test::Command& command) {
  api::UpgradeRequest body;
  body.mutable_hosts()->Assign(command.words.begin() + 2, command.words.end());
  body.set_dry_run(command.option("dry-run") == "yes");
  body.set_reboot(command.option("reboot"));
  body.set_new_disks(command.option("new-disks") == "yes");
  body.set_program_seconds(120);
  body.set_reboot_seconds(120);
  const auto send = [&] {
    return cluster_->request(target_host(command), "POST", "/v1/hosts/upgrade", api::to_json(body));
  };
  if (body.dry_run()) {  // The first answer is pending.
    send();
    cluster_->run_for(500ms);
  }
  return await_response(send(), "upgrade");
}

// Prints the details of the user's last job, or its step if it has not ended within the limit.
std::string Scenario::await_job(Duration limit) {
  std::string text;
  const auto has_result = [&] {
    const auto leader = cluster_->leader();
    if (!leader) return false;
    const JobCoordinator& all = cluster_->agent(*leader)->leader()->jobs();
    for (const std::string& id : all.ordered_ids()) {
      const jobs::Job& job = all.records().at(id);
      if (job.user().empty()) continue;
      if (!has_ended(job.state())) {
        text = all.progress(job).message() + ": " + all.progress(job).progress();
        return false;
      }
      text = manifests::join(job.errors(), "\n") + "\n" + job.hint() + "\n";
      for (const std::string& warning : job.warnings()) text += "warning: " + warning + "\n";
    }
    return true;
  };
  cluster_->run_until(has_result, limit);
  cluster_->run_for(reaction_time);
  return take_log() + indented(text);
}

// agentctl host set|remove HOST [voter=yes|no] [witness=yes] [zone=NAME]
std::string Scenario::host_change(const test::Command& command) {
  api::HostChange change;
  change.set_action(command.words.at(1));
  change.set_name(command.words.at(2));
  change.set_voter(command.option("voter"));
  change.set_witness(command.option("witness") == "yes");
  change.set_zone(command.option("zone"));
  return await_response(
      cluster_->request(target_host(command), "POST", "/v1/hosts/change", api::to_json(change)),
      "host");
}

}  // namespace cierzo::simulation
