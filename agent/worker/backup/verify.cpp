// Verifies a backup: boots all VMs of its resource in a sandbox from the repository alone, starts
// their roles in the order of the type, and runs their health checks.
#include <algorithm>
#include <set>

#include "agent/runtime/clock.hpp"
#include "agent/worker/backup/tasks.hpp"
#include "agent/worker/checks/socket_probe.hpp"
#include "manifests/join.hpp"
#include "resources/backup/groups.hpp"
#include "resources/common/text.hpp"
#include "resources/common/units.hpp"
#include "resources/desired/desired.hpp"
#include "resources/desired/guest_needs.hpp"
#include "resources/domain_xml/templates/allowlist.hpp"
#include "resources/guest/exec.hpp"
#include "resources/guest/scripts.hpp"
#include "resources/os/files.hpp"

namespace cierzo {
namespace {

// cloud-init may wait minutes for a network that the sandbox does not have.
constexpr Duration test_vm_boot_limit = std::chrono::minutes(5);
constexpr Duration test_vm_setup_limit = std::chrono::minutes(10);
constexpr Duration test_vm_ping_interval = std::chrono::milliseconds(250);
// A role without `start` has at least this long to pass its first health check, as in production.
constexpr Duration test_vm_first_check_limit = std::chrono::minutes(2);
// How long the leader may still count the memory of test VMs that have ended.
constexpr Duration test_vm_release_limit = std::chrono::minutes(1);
constexpr int start_passes_max =
    3;  // The outputs of a role can change the inputs of an earlier one.

// Runs the test VMs of a resource as the planner would run the VMs, but repairs nothing.
class Verifier {
 public:
  // The instances that are not `booted` look like members that are down.
  Verifier(const DesiredResource& desired, const std::set<InstanceName>& booted, Sandbox& sandbox,
           TaskControl& control)
      : desired_(make_desired(desired.resource, desired.type)),
        booted_(booted),
        sandbox_(sandbox),
        control_(control) {}

  // Returns the number of health checks that passed.
  int run() {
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
    return passed;
  }

 private:
  // The recursion ends because types have no cycles.
  void add_in_order(const RoleType& role, std::vector<RoleName>& order) const {
    if (std::ranges::count(order, role.name) > 0) return;
    for (const RoleName& before : role.after) add_in_order(*desired_.type->role(before), order);
    order.push_back(role.name);
  }

  static std::string error_of(const GuestProgress& end) {
    if (!end.outcome.ok()) return end.outcome.text;
    if (end.exit_code == 0) return {};
    return "exit status " + std::to_string(end.exit_code) + ": " +
           (end.last_lines.empty() ? "no output" : brief(end.last_lines));
  }

  std::string require(const InstanceName& name, const std::string& what,
                      const GuestCommand& command) {
    const GuestProgress end = sandbox_.run(name, command);
    const std::string error = error_of(end);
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
    const bool needs_commands = needs_guest(desired_, instance);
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
      refuse(what + " in the test VM of " + name.value + " did not " +
             (sign.from_host && role ? "pass" : "respond") + " within " + format_duration(limit) +
             (error.empty() ? "" : ": " + error) +
             "; its console ends with: " + brief(strip_control_characters(sandbox_.console(name))));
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
    // The script waits only a minute for cloud-init.
    for (int tries = 0; instance.network == NetworkBy::cloud_init && tries < 4; ++tries) {
      if (error_of(sandbox_.run(name, setup)).empty()) return;
    }
    require(name, "the setup of the network and the volumes", setup);
  }

  void run_script(const Instance& instance, const RunScript& script) {
    const std::string kind(to_string(script.kind));
    require(instance.name, "the " + kind + " script of " + script.role.value,
            {role_script(script, mounted_volumes(instance.volumes)),
             reveal(script.input.environment), script.role.value + "-" + kind, script.timeout});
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
                        position_in(instance, role.name)};
    for (const Edge& edge : role.member_of) {
      for (const Instance* target : members(desired_.instances, edge.on)) {
        if (!edge.join || !inputs_.contains({target->name, edge.on})) continue;
        run_script(*target, make_member_hook(desired_, *target, edge.on, ScriptKind::join, member,
                                             {}, "verification"));
      }
    }
  }

  std::string run_check(const Instance& instance, const RoleCheck& one) {
    if (!one.from_host) {
      return error_of(sandbox_.run(instance.name, {check_script(one), reveal(one.input.environment),
                                                   one.role.value + "-check", one.timeout}));
    }
    (void)sandbox_.answers(instance.name);  // It throws if the VM has ended.
    return send_check(instance, *one.from_host, one.timeout);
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

  DesiredResource desired_;
  const std::set<InstanceName>& booted_;
  Sandbox& sandbox_;
  TaskControl& control_;
  Clock clock_;
  std::map<RoleKey, std::string> inputs_;  // The digest with which each role was started.
};

void require_memory(const std::vector<Instance>& instances, const TaskContext& context,
                    Duration timeout = {}) {
  std::uint64_t needed = 0;
  for (const Instance& instance : instances) needed += instance.memory_kib;
  for (; needed > context.free_memory_kib && timeout > Duration{}; timeout -= test_vm_ping_interval)
    context.control.pause(test_vm_ping_interval);
  const std::uint64_t free_kib = context.free_memory_kib;
  if (needed <= free_kib) return;
  refuse(FailureKind::no_capacity, "the test VMs need " + print_memory(needed) +
                                       " of memory on one host, but no host has more than " +
                                       print_memory(free_kib) + " free");
}

// Whoever can write to the repository has chosen the template, and nobody is asked to accept it.
Instance with_safe_template(Instance instance, const TaskContext& context) {
  instance.grants.clear();
  if (check_template(instance, {}).unlisted.empty()) return instance;
  std::string error;
  const auto current = from_declaration(context.task.declaration(), error);
  const Instance* declared = current ? find_instance(*current, instance.name.value) : nullptr;
  const std::string trusted = declared != nullptr ? declared->domain_template : "";
  if (declared != nullptr) instance.grants = declared->grants;
  if (std::exchange(instance.domain_template, trusted) != trusted) {
    context.control.warn("the backup's template for " + instance.name.value +
                         " uses the host's files or devices, so its test VM has the " +
                         (trusted.empty() ? "built-in" : "current") + " one");
  }
  return instance;
}

// `has_booted` is set once the hypervisor runs all test VMs of the group. The groups share
// `images`.
int check_group(const TaskContext& context, OpenBackup& opened, const DesiredResource& desired,
                const std::set<InstanceName>& booted, const std::string& image_directory,
                std::map<std::string, Image>& images, bool& has_booted) {
  has_booted = false;
  const Duration memory_timeout = images.empty() ? Duration{} : test_vm_release_limit;
  std::vector<Instance> instances = desired.instances;
  std::erase_if(instances, [&](const Instance& one) { return !booted.contains(one.name); });
  require_memory(instances, context, memory_timeout);
  const WorkDirectory directory(context.driver, context.task.id() + ".vms");
  std::map<InstanceName, FetchedDisks> disks;
  for (const Instance& instance : instances) {
    const std::string& name = instance.name.value;
    const std::string prefix = "/" + name + ".";
    if (opened.has_disks(name)) {
      disks[instance.name] = opened.fetch_disks(name, directory.path + prefix);
    } else if (!storage_traits(instance.disk).managed) {
      refuse(name + " has a shared disk that is not in the backup; add its role to `backup.roles`");
    } else if (instance.stateful && !opened.stored().only_instance.empty()) {
      context.control.warn(name + " is not in the backup, so its test VM has empty disks");
    }
    std::uint32_t mode = 0;
    if (!images.contains(instance.image))
      images[instance.image] = opened.fetch_image(instance.image, image_directory + prefix, mode);
  }
  require_memory(instances, context, memory_timeout);  // The fetch may have taken hours.
  const auto sandbox = context.driver.make_sandbox(directory.path, context.control);
  for (const Instance& instance : instances) {
    context.control.begin_step("booting the test VM of " + instance.name.value);
    sandbox->start(with_safe_template(instance, context), images.at(instance.image),
                   disks[instance.name]);
  }
  has_booted = true;
  return Verifier(desired, booted, *sandbox, context.control).run();
}

// `is_whole` is cleared if the result will say nothing about some of the backup's disks.
int boot_and_check(const TaskContext& context, OpenBackup& opened, const std::string& directory,
                   bool& has_booted, bool& is_whole) {
  std::map<std::string, Image> images;
  int passed = 0;
  const DesiredResource desired = read_saved_desired(opened.declaration());
  require_valid_record(desired);
  std::set<std::string> left_out;
  const StoredBackup& stored = opened.stored();
  const std::string& asked = context.task.only_instance();
  const InstanceName only{asked.empty() ? stored.only_instance : asked};
  if (!only.value.empty() && !opened.has_disks(only.value))
    refuse("backup " + stored.id + " has no disks of " + only.value);
  for (const Instance& instance : desired.instances) {
    if (only.value.empty() || instance.name == only) left_out.insert(instance.name.value);
  }
  for (const DesiredResource& group : verification_groups(desired)) {
    const std::set<InstanceName> booted = find_booted_instances(group, only);
    if (booted.empty()) continue;
    is_whole = only.value.empty() || std::ranges::all_of(stored.parts, [&](const auto& part) {
                 return part.second.instance.empty() || booted.contains({part.second.instance});
               });
    passed += check_group(context, opened, group, booted, directory, images, has_booted);
    for (const InstanceName& name : booted) left_out.erase(name.value);
  }
  if (!left_out.empty()) {
    context.control.warn(
        "not verified, for lack of a cloud's image: " + manifests::join(left_out, ", ") +
        ". Give each cloud-only role an `image` for the hosts");
  }
  return passed;
}

// The result is stored with the backup, so that retention and a new cluster know it.
void record_result(const TaskContext& context, const StoredBackup& stored, const Outcome& outcome,
                   const std::string& directory) {
  context.control.begin_step("recording the result");
  const std::string path = directory + "/verification.txt";
  write_whole_file(path, (outcome.ok() ? "passed" : outcome.text) + "\n");
  const std::int64_t at = std::max({wall_seconds(), stored.verified_at + 1, stored.failed_at + 1});
  context.repository.store_files({path}, verification_tags(stored, outcome.ok(), at));
}

}  // namespace

void verify_backup(const TaskContext& context) {
  const WorkDirectory directory(context.driver, context.task.id());
  OpenBackup opened(context);
  *context.result.add_backups() = to_listed(opened.stored());
  int checks = 0;
  bool has_booted = false, is_whole = true;
  const Outcome outcome = guarded(
      [&] { checks = boot_and_check(context, opened, directory.path, has_booted, is_whole); });
  context.control.check();
  // A failure of the host or of the repository's server says nothing about the backup.
  const bool is_damaged = outcome.kind == FailureKind::damaged;
  if (outcome.kind == FailureKind::no_capacity || !(has_booted || is_damaged))
    throw Refused{outcome};
  // Retention keeps the newest verified backup, which must not be one that is verified in part.
  if (!is_whole && !is_damaged) {
    if (!outcome.ok()) throw Refused{outcome};
    return context.control.warn(
        "the backup has further instances, so it does not count as verified");
  }
  context.result.mutable_backups(0)->set_verification_failed(!outcome.ok());
  const Outcome recorded =
      guarded([&] { record_result(context, opened.stored(), outcome, directory.path); });
  if (!outcome.ok()) throw Refused{outcome};
  if (!recorded.ok())
    refuse("the test VMs were healthy, but that cannot be recorded: " + recorded.text);
  if (checks == 0)
    context.control.warn(
        "no role has a health check, so only the boot and the start were verified");
}

}  // namespace cierzo
