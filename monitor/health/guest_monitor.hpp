// Monitors the guest of one running VM: whether it responds, its configuration, and the health of
// its services. Main loop only; blocking calls go through the executor.
#pragma once
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "monitor/health/checks.hpp"
#include "monitor/health/host_stalls.hpp"
#include "resources/common/executor.hpp"
#include "resources/guest/channel.hpp"
#include "resources/guest/scripts.hpp"
#include "resources/model/action.hpp"
#include "resources/model/cluster_state.hpp"

namespace cierzo {

class GuestMonitor : public std::enable_shared_from_this<GuestMonitor> {
 public:
  // Sends a check from the host, and calls its last argument once.
  using SendCheck = std::function<void(const InstanceName&, const RoleCheck&,
                                       std::function<void(const Checks::Result&)>)>;
  struct Vm {
    InstanceName name;
    GuestAccess access = GuestAccess::qemu_agent;
    bool booted = false;  // VmMetadata::booted
    ResourceName resource{};
  };

  // `changed` is called when any reported value changes.
  GuestMonitor(Executor& executor, GuestChannel& channel, SendCheck send_check, Vm vm,
               std::function<void()> changed);

  void start() { run_next_step(); }
  void stop() { stopped_ = true; }  // The VM is gone. Pending results are discarded.

  // Probes the guest at once, because its agent has connected or disconnected.
  void note_agent_connection(bool is_open);

  // Runs a command in the guest to its end. Health checks wait meanwhile, so that a starting
  // service is not found dead. A failed outcome means that the guest did not respond.
  void run(GuestCommand command, std::function<void(GuestProgress)> done);

  // Runs an administrator's command, which does not delay or invalidate health checks.
  void ask(GuestCommand command, std::function<void(GuestProgress)> done) {
    start_command(std::move(command), std::move(done));
  }

  void set_checks(const SetHealthChecks& action);
  [[nodiscard]] HostStalls& stalls() { return stalls_; }  // The worker feeds them.

  // These functions record the effects of commands, so that no probe is needed.
  void note_guest_configured(const std::string& network_digest);
  void note_role_started(const RoleName& role, const std::string& digest, bool ok);
  void note_role_stopped(const RoleName& role, const std::string& digest);
  // Probes at once for the result of cloud-init, which the guest's first Configure has recorded.
  void await_cloud_init_result();
  void refresh_outputs();  // Probes at once for the outputs of a `start`.
  void note_role_drained(const RoleName& role, bool done);
  void note_member_script_result(const RunScript& run, bool ok);  // For `join` and `leave`.
  // Notes that the guest is booting again. A guest that keeps rebooting `by_itself` gets no new
  // boot grace period.
  void note_vm_reset(bool by_itself = false);
  // Clears the failed health checks. The new boot counts only from the moment when the guest
  // reboots.
  void note_reboot_requested();
  void forget_restarts(const RoleName& role) { checks_.forget_restarts(role); }

  [[nodiscard]] Readiness readiness() const;
  [[nodiscard]] GuestAccess access() const { return access_; }
  // True when the guest runs commands.
  [[nodiscard]] bool answers() const { return answers_; }
  // True also for a guest agent that answers but runs no commands, as on Windows.
  [[nodiscard]] bool agent_answers() const { return answers_ || answers_without_shell_; }
  [[nodiscard]] bool has_booted() const { return booted_; }  // As VmMetadata::booted.
  // Returns when agent_answers() last changed.
  [[nodiscard]] Time answers_since() const { return answers_since_; }
  // True when the agent shows that the guest is alive, as a refusal does too. It shows nothing
  // during a freeze, in which the guest may crash.
  [[nodiscard]] bool agent_shows_life() const {
    return !is_freezing() && (agent_answers() || !error_.empty());
  }
  // Returns when the last request that the guest answered was sent.
  [[nodiscard]] std::optional<Time> last_answer() const { return last_answer_; }
  // True while the guest has not yet answered in this boot, for at most `usual_boot_time`.
  [[nodiscard]] bool is_booting() const;
  // True once the volumes and the network are set up in this boot of the guest.
  [[nodiscard]] bool has_network_and_volumes_set_up() const {
    return !knowledge_.network_digest.empty();
  }
  // True while a former standby has yet to set up its volumes and its network.
  [[nodiscard]] bool is_standby_taking_over() const {
    return knowledge_.was_standby && !has_network_and_volumes_set_up();
  }
  [[nodiscard]] bool is_role_failing(const RoleName& role) const;
  // Fills in what is known of the guest, its roles and their checks.
  void describe(Observed& observed) const;
  [[nodiscard]] bool are_all_roles_stably_healthy() const;

 private:
  // Wraps a callback so that it does nothing once the monitor is stopped or destroyed.
  template <class Call>
  auto while_running(Call call);
  void run_next_step();
  void schedule_next_step(Duration delay);
  void ping();
  void probe();
  void handle_probe_result(const GuestProgress& progress, unsigned changes);
  void handle_check_result(const RoleName& role, const GuestProgress& progress, Time sent);
  void run_check(const RoleCheck& check);
  void run_metrics(const RoleCheck& metrics);
  void handle_metrics_result(const RoleCheck& metrics, const GuestProgress& progress);
  void forget_results(const std::set<RoleName>& kept);
  void send_host_checks();
  void handle_host_check_result(const RoleCheck& check, Checks::Result result);
  [[nodiscard]] std::string explain_intended_downtime(const RoleCheck& check) const;
  void finish_check(const RoleName& role, const Checks::Result& result);
  void probe_now();
  [[nodiscard]] bool lacks_shell() const;
  [[nodiscard]] bool is_cloud_init_pending() const;
  void set_agent_answers_without_shell(bool answers);
  // A running command and its polling schedule.
  struct Asking {
    GuestHandle handle;
    Time give_up{};
    Time started{};
    Duration pause{};        // The delay of the next poll.
    bool first = true;       // The next poll is the first.
    std::string log;         // The command's log name, which identifies repeated commands.
    bool is_action = false;  // The command comes from run().
  };
  [[nodiscard]] Strand strand(bool is_action) const;
  void start_command(GuestCommand command, std::function<void(GuestProgress)> done,
                     bool is_action = false, Duration waited = {});
  void poll(Asking asking, std::function<void(GuestProgress)> done);
  void poll_after_freeze(Asking asking, std::function<void(GuestProgress)> done);
  // While this host freezes or thaws the guest, its commands wait and its last results stand.
  [[nodiscard]] bool is_freezing() const { return channel_.is_freezing(name_); }
  void adapt_first_poll_delay(const std::string& log, Duration took, bool at_first_question);
  void set_guest_answers(bool answers);
  [[nodiscard]] std::set<RoleName> configured_roles() const;
  [[nodiscard]] std::set<RoleName> checked_roles(bool from_host) const;

  Executor& executor_;
  GuestChannel& channel_;
  const SendCheck send_check_;
  InstanceName name_;
  const ResourceName resource_;
  const GuestAccess access_;
  bool booted_;
  std::function<void()> changed_;
  Checks checks_;
  HostStalls stalls_;
  Checks metrics_;  // Only schedules the metrics scripts. Their results are in `samples_`.
  // The last output of a role's metrics script.
  struct Sample {
    std::optional<int> load;
    MetricValues values;
    Time at{};
  };
  std::map<RoleName, Sample> samples_;
  ProbeResult knowledge_;
  Time known_at_{};  // When `knowledge_` and its uptime were read.
  bool answers_ = false, answers_without_shell_ = false;
  bool had_agent_without_shell_ = false;  // In this boot.
  int refused_probes_ = 0;  // Consecutive ones, in a boot in which no command has run.
  bool is_frozen_ = false;
  bool awaits_cloud_init_result_ = false;
  // The guest agent has closed its channel, as it does during a shutdown.
  bool agent_has_ended_ = false;
  bool outlives_agent_ = false;  // A check has passed well after the agent's last answer.
  bool stopped_ = false;
  bool asking_ = false;  // A ping or probe is in progress.
  std::string error_;    // Why the guest refuses the login. (Observed::guest_error)
  bool slow_ = false;    // The last ping was slow, so the next must not delay other guests.
  int commands_ = 0;     // The worker's running commands, for which health checks wait.
  // Counts changes of the guest. A probe or check that began before the latest one is discarded.
  unsigned changes_ = 0;
  Time answers_since_{}, probe_due_{};
  std::optional<Time> last_answer_;
  unsigned turns_ = 0, host_turns_ = 0;  // Number the timers, so that only the newest ones count.
  unsigned check_sets_ = 0;              // Counts set_checks(), which discards pending results.
  // The recent durations of probes and checks. They avoid polling a command before it can have
  // ended.
  std::map<std::string, Duration> usual_;
};

}  // namespace cierzo
