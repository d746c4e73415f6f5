#include "agent/worker/backup/test_vms.hpp"

#include <algorithm>
#include <utility>

#include "agent/runtime/clock.hpp"
#include "agent/worker/checks/socket_probe.hpp"
#include "resources/common/script_output.hpp"
#include "resources/common/text.hpp"
#include "resources/desired/desired.hpp"
#include "resources/desired/guest_needs.hpp"
#include "resources/desired/script_input.hpp"
#include "resources/guest/boot_secrets.hpp"
#include "resources/guest/scripts.hpp"

namespace cierzo {
namespace {

// cloud-init may wait minutes for a network that the sandbox does not have.
constexpr Duration test_vm_boot_limit = std::chrono::minutes(5);
constexpr Duration test_vm_setup_limit = std::chrono::minutes(10);
constexpr Duration test_vm_ping_interval = std::chrono::milliseconds(250);
// A role without `start` has at least this long to pass its first health check, as in production.
constexpr Duration test_vm_first_check_limit = std::chrono::minutes(2);
constexpr Duration final_check_limit = std::chrono::hours(1);
constexpr int start_passes_max =
    3;  // The outputs of a role can change the inputs of an earlier one.

class Verifier {
 public:
  Verifier(const DesiredResource& desired, const std::set<InstanceName>& booted, Sandbox& sandbox,
           TaskControl& control, std::string& output)
      : desired_(make_desired(desired.resource, desired.type)),
        booted_(booted),
        sandbox_(sandbox),
        control_(control),
        output_(output) {}

  int run(const FinalCheck& last) {
    for (const Instance& instance : desired_.instances) {
      if (booted_.contains(instance.name)) configure(instance);
    }
    std::vector<RoleName> order;
    for (const RoleType& role : desired_.type->roles) add_in_order(role, order);
    for (int pass = 0; pass < start_passes_max; ++pass) {
      for (const RoleName& role : order) start_role(*desired_.type->role(role));
    }
    int passed = 0;
    for (std::size_t which = 0; which < desired_.instances.size(); ++which) {
      if (!booted_.contains(desired_.instances[which].name)) continue;
      for (const RoleName& role : desired_.instances[which].roles) passed += check(which, role);
    }
    if (last.command.empty()) return passed;
    run_final_check(last, order);
    return passed + 1;
  }

 private:
  // The recursion ends because types have no cycles.
  void add_in_order(const RoleType& role, std::vector<RoleName>& order) const {
    if (std::ranges::count(order, role.name) > 0) return;
    for (const RoleName& before : role.after) add_in_order(*desired_.type->role(before), order);
    order.push_back(role.name);
  }

  std::string record_error(const GuestProgress& end) {
    output_ = end.exit_code == 0 ? "" : end.last_lines;
    if (!end.outcome.ok()) return end.outcome.text;
    if (end.exit_code == 0) return {};
    return "exit status " + std::to_string(end.exit_code) + ": " +
           (end.last_lines.empty() ? "no output" : quote_output(brief(end.last_lines)));
  }

  std::string require(const InstanceName& name, const std::string& what,
                      const GuestCommand& command) {
    const GuestProgress end = sandbox_.run(name, command);
    const std::string error = record_error(end);
    if (!error.empty()) refuse(what + " failed in the test VM of " + name.value + ": " + error);
    return end.last_lines;
  }

  // Returns why the check did not pass, or an empty string.
  std::string send_check(const Instance& instance, const HostCheck& check, Duration timeout) {
    CheckReply reply;
    const Outcome outcome = guarded([&] {
      sandbox_.run_in_network(instance, [&](const std::string& address) {
        reply = send_check_and_wait({instance.name, check, address, timeout});
      });
    });
    if (reply.kind != CheckReply::Kind::not_sent) return reply.text;
    // This says nothing about the backup.
    refuse(FailureKind::no_capacity, "the test VM of " + instance.name.value +
                                         " cannot be checked: " + outcome.text + reply.text);
  }

  // Returns whether the guest runs commands. One that need not has booted when its guest agent
  // answers, or its check from the host passes. With `channel: none`, a ping will do for a check.
  bool await_boot(const Instance& instance) {
    const InstanceName& name = instance.name;
    control_.begin_step("booting the test VM of " + name.value);
    const bool needs_commands = needs_guest_commands(desired_, instance);
    const bool is_closed = instance.access == GuestAccess::none;
    const RoleType* role = find_host_checked_role(*desired_.type, instance);
    Check sign = role && !needs_commands ? *role->check : Check{};
    if (is_closed && !role && can_have_address(instance))
      sign.from_host = HostCheck{HostCheck::Kind::ping};
    const Duration limit = sign.from_host ? instance.timeouts.boot
                                          : std::max(instance.timeouts.boot, test_vm_boot_limit);
    for (const Time until = clock_.now() + limit; !sandbox_.answers(name);) {
      const std::string error =
          sign.from_host ? send_check(instance, *sign.from_host, sign.timeout) : "";
      if (sign.from_host && error.empty()) return false;
      control_.pause(test_vm_ping_interval);
      if (clock_.now() < until) continue;
      const std::string what = sign.from_host && role
                                   ? "the health check of " + role->name.value
                                   : std::string(is_closed ? "the guest" : "the guest agent");
      // cloud-init cannot install the guest agent on an empty disk here, whatever the backup has.
      const bool may_lack_agent =
          !instance.stateful && instance.network == NetworkBy::cloud_init && !is_closed;
      const std::string console =
          redact_user_data(sandbox_.console(name), instance.cloud_init.user_data.reveal());
      refuse(
          may_lack_agent ? FailureKind::no_capacity : FailureKind::other,
          what + " in the test VM of " + name.value + " did not " +
              (sign.from_host && role ? "pass" : "respond") + " within " + format_duration(limit) +
              (error.empty() ? "" : ": " + error) +
              (may_lack_agent
                   ? "; a test VM has no package mirror, so its image needs qemu-guest-agent"
                   : "") +
              "; its console ends with: " +
              quote_output(brief(remove_generated_passwords(strip_control_characters(console)))));
    }
    if (needs_commands || is_closed) return needs_commands;
    return sandbox_.run(name, {"true", {}, {}, test_vm_boot_limit}).outcome.ok();
  }

  void configure(const Instance& instance) {
    if (!await_boot(instance)) return;
    const InstanceName& name = instance.name;
    const GuestCommand setup{
        configure_script(make_configure(desired_, instance, {}), sandbox_.network_of(instance),
                         {instance.disk_bytes != 0, mounted_volumes(instance.volumes)}),
        {},
        "configure",
        test_vm_setup_limit};
    // The script waits only a minute for cloud-init, which may also reboot the guest.
    for (int tries = 0; instance.network == NetworkBy::cloud_init && tries < 4; ++tries) {
      if (record_error(sandbox_.run(name, setup)).empty() || !await_boot(instance)) return;
    }
    require(name, "the setup of the network and the volumes", setup);
  }

  void run_script(const Instance& instance, const RunScript& script) {
    const std::string kind(to_string(script.kind));
    require(instance.name, "the " + kind + " script of " + script.role.value,
            make_role_command(role_script(script, mounted_volumes(instance.volumes)), script.input,
                              script.role.value + "-" + kind, script.timeout));
  }

  // Starts the role wherever its inputs have changed, and waits until it is healthy.
  void start_role(const RoleType& role) {
    std::vector<std::size_t> started;
    for (std::size_t which = 0; which < desired_.instances.size(); ++which) {
      const Instance instance = desired_.instances[which];  // `desired_` changes below.
      const auto at = std::ranges::find(instance.roles, role.name);
      if (at == instance.roles.end() || !booted_.contains(instance.name)) continue;
      const std::string inputs =
          desired_.wanted[which]
              .start_digests[static_cast<std::size_t>(at - instance.roles.begin())];
      if (std::exchange(inputs_[{instance.name, role.name}], inputs) == inputs) continue;
      started.push_back(which);
      if (!role.start) continue;
      control_.begin_step("starting " + role.name.value + " in the test VM of " +
                          instance.name.value);
      run_script(instance, make_run_script(desired_, instance, role.name, ScriptKind::start, {}));
      if (!role.outputs.empty()) collect_outputs(instance.name, role.name);
    }
    for (const std::size_t which : started) join(desired_.instances[which], role);
    for (const std::size_t which : started) check(which, role.name);
  }

  void collect_outputs(const InstanceName& name, const RoleName& role) {
    const std::string printed =
        require(name, "reading the outputs", {probe_script(), {}, {}, test_vm_setup_limit});
    std::map<RoleKey, Outputs> outputs = desired_.outputs;
    outputs[{name, role}] = read_probe(printed).outputs[role];
    desired_ = make_desired(desired_.resource, desired_.type, std::move(outputs));
  }

  void join(const Instance& instance, const RoleType& role) {
    const Member member{instance.name, role.name, instance.address,
                        position_in_role(instance, role.name)};
    for (const Edge& edge : role.member_of) {
      for (const Instance* target : members(desired_.instances, edge.on)) {
        if (!edge.join || !inputs_.contains({target->name, edge.on})) continue;
        run_script(*target, make_member_hook(desired_, *target, edge.on, ScriptKind::join, member,
                                             {}, "verification"));
      }
    }
  }

  std::string run_check(const Instance& instance, const RoleCheck& check) {
    if (!check.from_host) {
      return record_error(sandbox_.run(
          instance.name, make_role_command(check_script(check), check.input,
                                           check.role.value + "-check", check.timeout)));
    }
    (void)sandbox_.answers(instance.name);  // The call throws if the VM has ended.
    return send_check(instance, *check.from_host, check.timeout);
  }

  // Throws unless the check passes before it would count as failing. Returns 0 if there is none.
  int check(std::size_t which, const RoleName& role) {
    const InstanceName& name = desired_.instances[which].name;
    const std::vector<RoleCheck> checks = make_set_health_checks(desired_, which, {}).checks;
    const auto found = std::ranges::find(checks, role, &RoleCheck::role);
    if (found == checks.end()) return 0;
    control_.begin_step("checking " + role.value + " in the test VM of " + name.value);
    const Duration first_limit =
        found->from_host
            ? found->timeouts.boot
            : std::max(desired_.instances[which].timeouts.boot, test_vm_first_check_limit);
    const Time grace = clock_.now() + (found->without_start ? first_limit : Duration{});
    for (int failures = 1;; ++failures) {
      const std::string error = run_check(desired_.instances[which], *found);
      if (error.empty()) return 1;
      if (failures > found->failures && clock_.now() >= grace) {
        refuse("the health check of " + role.value + " failed in the test VM of " + name.value +
               ": " + error);
      }
      control_.pause(found->every);
    }
  }

  void run_final_check(const FinalCheck& last, const std::vector<RoleName>& order) {
    for (auto role = order.rbegin(); role != order.rend(); ++role) {
      for (const Instance* vm : members(desired_.instances, *role)) {
        if (!last.instance.value.empty() && vm->name != last.instance) continue;
        control_.begin_step("running the check command in the test VM of " + vm->name.value);
        const RoleCheck script{*role, last.command, script_input(desired_, *vm, *role)};
        const GuestProgress end =
            sandbox_.run(vm->name, make_role_command(check_script(script), script.input,
                                                     "final-check", final_check_limit));
        // The output may show the data, so it stays out of the error, which every reader sees.
        output_ = end.last_lines;
        if (end.outcome.ok() && end.exit_code == 0) return;
        refuse(
            "the check command failed in the test VM of " + vm->name.value + ": " +
            (end.outcome.ok() ? "exit status " + std::to_string(end.exit_code) : end.outcome.text));
      }
    }
    refuse("there is no test VM for the check command");
  }

  DesiredResource desired_;
  const std::set<InstanceName>& booted_;
  Sandbox& sandbox_;
  TaskControl& control_;
  std::string& output_;
  Clock clock_;
  std::map<RoleKey, std::string> inputs_;  // The digest with which each role was started.
};

}  // namespace

int run_test_vms(const DesiredResource& desired, const std::set<InstanceName>& booted,
                 Sandbox& sandbox, TaskControl& control, std::string& output,
                 const FinalCheck& last) {
  return Verifier(desired, booted, sandbox, control, output).run(last);
}

void start_previous_services(const DesiredResource& previous, const DesiredResource& changed,
                             Sandbox& sandbox, TaskControl& control) {
  std::set<InstanceName> alike;
  bool has_transition = false;
  for (std::size_t which = 0; which < previous.instances.size(); ++which) {
    const Instance& was = previous.instances[which];
    const auto now = std::ranges::find(changed.instances, was.name, &Instance::name);
    // A VM that is restarted never runs both versions.
    if (now == changed.instances.end() || needs_restart(was.spec, now->spec) ||
        was.address != now->address)
      continue;
    alike.insert(was.name);
    const DesiredDigests& wanted =
        changed.wanted[static_cast<std::size_t>(now - changed.instances.begin())];
    has_transition = has_transition || previous.wanted[which].start_digests != wanted.start_digests;
  }
  if (!has_transition) return;
  std::string output;
  const Outcome outcome = guarded([&] { run_test_vms(previous, alike, sandbox, control, output); });
  control.check();
  if (!outcome.ok()) control.warn("with the settings from before the change, " + outcome.text);
}

}  // namespace cierzo
