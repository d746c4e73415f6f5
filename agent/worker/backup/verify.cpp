// Verifies a backup: boots all VMs of its resource in a sandbox from the repository alone, starts
// their roles in the order of the type, and runs their health checks.
#include <algorithm>
#include <set>

#include "agent/runtime/clock.hpp"
#include "agent/worker/backup/tasks.hpp"
#include "agent/worker/backup/test_vms.hpp"
#include "manifests/join.hpp"
#include "resources/backup/groups.hpp"
#include "resources/common/units.hpp"
#include "resources/domain_xml/templates/allowlist.hpp"
#include "resources/os/files.hpp"

namespace cierzo {
namespace {

// How long the leader may still count the memory of test VMs that have ended.
constexpr Duration test_vm_release_limit = std::chrono::minutes(1);
constexpr Duration memory_poll_interval = std::chrono::milliseconds(250);

void require_memory(const std::vector<Instance>& instances, const TaskContext& context,
                    Duration timeout = {}) {
  std::uint64_t needed = 0;
  for (const Instance& instance : instances) needed += instance.memory_kib;
  for (; needed > context.free_memory_kib && timeout > Duration{}; timeout -= memory_poll_interval)
    context.control.pause(memory_poll_interval);
  const std::uint64_t free_kib = context.free_memory_kib;
  if (needed <= free_kib) return;
  refuse(FailureKind::no_capacity, "the test VMs need " + print_memory(needed) +
                                       " of memory on one host, but no host has more than " +
                                       print_memory(free_kib) + " free");
}

// The template is untrusted: anyone who can write to the repository may have chosen it, and nobody
// is asked to accept it.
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
  std::erase_if(instances, [&](const Instance& vm) { return !booted.contains(vm.name); });
  require_memory(instances, context, memory_timeout);
  const WorkDirectory directory(context.driver, context.task.id() + ".vms");
  std::map<InstanceName, FetchedDisks> disks;
  const bool lacks_vms = lacks_vm(opened.stored().missing);
  for (const Instance& instance : instances) {
    const std::string& name = instance.name.value;
    const std::string prefix = "/" + name + ".";
    if (opened.has_disks(name)) {
      disks[instance.name] = opened.fetch_disks(name, directory.path + prefix);
    } else if (!storage_traits(instance.disk).managed) {
      refuse(name + " has a shared disk that is not in the backup" +
             (lacks_vms ? "" : "; add its role to `backup.roles`"));
    } else if (instance.stateful && (lacks_vms || !opened.stored().only_instance.empty())) {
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
  std::string output;
  return run_test_vms(desired, booted, *sandbox, context.control, output);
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
  // The empty disks of a missing VM may be the cause.
  if (!outcome.ok() && !is_damaged && lacks_vm(opened.stored().missing)) throw Refused{outcome};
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
