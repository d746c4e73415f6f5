#include "agent/api/jobs/restore_decision.hpp"

#include <algorithm>

#include "agent/api/deletion/review.hpp"
#include "agent/api/handlers/cost.hpp"
#include "agent/leader/jobs/assignment.hpp"
#include "manifests/join.hpp"
#include "resources/backup/inventory.hpp"
#include "resources/backup/rename.hpp"
#include "resources/backup/restore_plan.hpp"
#include "resources/common/digest.hpp"
#include "resources/common/lookup.hpp"
#include "resources/desired/desired.hpp"
#include "resources/lab/expiry.hpp"
#include "resources/schema/new_vm/copy_addresses.hpp"

namespace cierzo::api {
namespace {

// Returns the instances whose disks the backup has, under the names of the restored resource.
std::vector<InstanceName> saved_instances(const backup::Listed& listed,
                                          const RestoredNames& restored) {
  std::vector<InstanceName> names;
  for (const std::string& instance : listed.instances())
    names.push_back(value_or(restored, {instance}, {instance}));
  return names;
}

// Instances with empty disks could overwrite the restored one, or the backups that they still need.
std::string describe_partial_restore(const std::string& resource) {
  return resource + " stays stopped; restore its other instances, and then run: agentctl start " +
         resource;
}

bool lacks_instances(const backup::Listed& listed) {
  return !listed.only_instance().empty() || lacks_vm(listed.missing());
}

// True if no instance of the resource has run, or is about to.
bool is_stopped_and_empty(const ClusterState& cluster, const DesiredResource& desired) {
  const StateIndex index(cluster);
  return std::ranges::none_of(desired.instances, [&](const Instance& instance) {
    const Copies copies = index.copies(instance);
    const auto record = cluster.disk_records.find(instance.name);
    return cluster.desired_state_of(desired, instance.name) != Ensure::stopped ||
           !copies.live.empty() || !copies.disks.empty() ||
           (record != cluster.disk_records.end() && record->second.host != HostId{});
  });
}

Verdict restore_verdict(const BackupAnswer& answer, std::string next) {
  Verdict verdict(ApiResponse{200, to_json(answer)});
  verdict.next = std::move(next);
  return verdict;
}

Verdict declare_restored(const RestoreInput& input, const DesiredResource& source,
                         BackupAnswer answer) {
  Resource resource = *source.resource;
  resource.ensure = Ensure::stopped;
  if (resource.backup && !input.repositories.contains(resource.backup->repository))
    resource.backup->repository = answer.backups(0).repository();
  Declarations declarations;
  declarations.types[resource.type_digest] = source.type->files;
  declarations.resources.push_back(std::move(resource));
  answer.set_pending(true);
  return restore_verdict(answer, to_request_json(to_request(declarations)));
}

// Anyone who can write to the repository may have chosen the declaration, so even an admin must
// accept what it takes from the hosts. The digest ties the consent to what was listed.
std::optional<ApiResponse> refuse_host_access(const RestoreInput& input,
                                              const DesiredResource& source,
                                              const std::string& id) {
  const HostAccess access = find_host_access(source, nullptr, input.allowed);
  std::string keys;
  std::vector<std::string> uses;
  for (const auto& [key, text] : access) {
    append_part(keys, key);
    uses.push_back("the backup uses " + text);
  }
  const std::string digest = sha256(keys).substr(0, 16);
  const bool is_admin = input.role == Role::admin;
  if (access.empty() || (is_admin && input.request.accept() == digest)) return std::nullopt;
  const bool is_import = has_only_import_accesses(access);
  const std::string what = is_import ? " is of an imported VM, which needs an admin's consent"
                                     : " uses files, devices or programs of the hosts";
  const std::string condition = is_import ? "if that import belongs to this resource"
                                          : "if you trust all of that as you trust root";
  return failure(is_admin ? 409 : 403, "backup " + id + what + "; nothing was changed",
                 is_admin ? condition + ", add: --accept " + digest : "ask an admin to restore it",
                 uses);
}

Verdict restore_into(const RestoreInput& input, const DesiredResource& source,
                     const DesiredResource& target, const backup::Listed& listed,
                     const RestoredNames& names, BackupAnswer answer) {
  const BackupRequest& request = input.request;
  const std::string& name = target.resource->name.value;
  const bool is_copy = name != request.resource();
  const bool moves = !request.addresses().empty() || !request.first_address().empty();
  // The advice names the backup, because following it may make a newer one.
  const std::string& only = request.instance();
  const std::string restore = "agentctl backup restore ";
  const std::string which = " --repo " + answer.backups(0).repository() + " --id " + listed.id();
  const std::string command = restore + (only.empty() ? request.resource() : only) + which;
  const std::string elsewhere = "to restore a copy: " + restore + request.resource() + which +
                                " --as NAME --first-address ADDRESS";
  jobs::Job job = input.job;
  if (target.resource->ensure == Ensure::absent) {
    return refused(name + " is still being deleted", {},
                   "repeat the command when it is gone; see: agentctl status " + name);
  }
  const bool is_new = is_stopped_and_empty(input.cluster, target);
  if (request.name() == request.resource() && !is_new) {
    return refused("resource " + name + " already exists", {},
                   "choose another name for the copy, or leave out --as to replace its disks");
  }
  if (is_copy && !is_new) {
    return refused("resource " + name + " already exists", {},
                   "choose another name, or delete it first: agentctl delete " + name);
  }
  if (auto refusal = refuse_if_protected(*target.resource); refusal && !is_new) return *refusal;
  if (auto refusal = refuse_end_of_only_copy(input.cluster, target, {only})) return *refusal;
  const auto is_in_target = [&](const Instance& vm) {
    const Instance* same = find_instance_or_surplus(target, vm.name);
    return same && choose_address(interfaces_of(*same)) == choose_address(interfaces_of(vm));
  };
  if (moves && !std::ranges::all_of(source.instances, is_in_target))
    return refused(name + " exists with other addresses", {}, elsewhere);
  // This comes before the plan, whose remedies replace disks for the sake of this backup.
  if (answer.backups(0).other_cluster() && !is_new && request.id().empty()) {
    return refused("this cluster has no backup of " + name + ", but another one has: " +
                       describe_cluster(listed.cluster(), listed.origin()),
                   {}, "to restore that, use --id " + listed.id());
  }
  std::vector<InstanceName> saved = saved_instances(listed, names);
  if (!only.empty() && std::ranges::count(saved, only, &InstanceName::value) == 0) {
    return not_found("backup " + listed.id() + " has no disks of " + only + ", only of " +
                         manifests::join(saved, ", ", &InstanceName::value),
                     "see: agentctl backup list " + only);
  }
  if (!only.empty()) saved = {InstanceName{only}};
  const bool stays_stopped = is_new && (!only.empty() || lacks_instances(listed));
  const RestorePlan plan =
      plan_restore(source, target, saved, is_new, !only.empty() || stays_stopped);
  if (!plan.refusal.empty()) {
    const bool has_remedy = !plan.remedy.empty() && !is_copy;
    return refused(
        plan.refusal, {},
        (has_remedy ? plan.remedy + ", and then run `" + command + "`. Or, " : "") + elsewhere);
  }
  job.set_resource(name);
  job.mutable_backup()->set_source(request.resource());
  job.mutable_backup()->set_id(listed.id());
  if (stays_stopped) answer.add_warnings(describe_partial_restore(name));
  job.mutable_backup()->set_start(is_new && !stays_stopped &&
                                  describe_expiry(*target.resource, input.now).empty());
  for (const std::string& instance_name : listed.instances()) {
    const std::string instance = value_or(names, {instance_name}, {instance_name}).value;
    if (!includes_instance(job, instance)) continue;
    backup::Part& part = *job.add_parts();
    part.set_source(instance_name);
    part.set_instance(instance);
    part.set_disk_id(sha256_of({input.seed, instance}).substr(0, 8));
    part.set_volumes_only(plan.volumes_only.contains({part.instance()}));
    part.set_keeps_volumes(plan.kept_volumes.contains({part.instance()}));
  }
  append(*answer.mutable_warnings(), plan.left_out);
  answer.set_created(is_new);
  answer.set_message(answer.message() + " will replace the disks of " +
                     manifests::join(job.parts(), ", ", &backup::Part::instance) +
                     (target.resource->ensure == Ensure::running ? ", which will restart" : "") +
                     "; the current disks will be retained");
  const DataReview data(input.cluster, input.backups, input.now);
  for (const backup::Part& part : job.parts()) {
    const Instance& instance = *find_instance(target, part.instance());
    DiskNames replaced = list_disks_of(instance);
    if (part.volumes_only()) replaced.erase("");
    for (const std::string& kept : value_or(plan.kept_volumes, instance.name)) replaced.erase(kept);
    if (!is_new) *answer.mutable_message() += "\n" + data.describe(instance, replaced);
  }
  return restore_verdict(answer, job.SerializeAsString());
}

}  // namespace

Verdict decide_restore(const RestoreInput& input) {
  const BackupRequest& request = input.request;
  std::string error;
  const auto stored = from_declaration(input.found.declaration(), error);
  if (!stored || input.found.backups().empty())
    return refused("the declaration in the backup cannot be read: " + error, {});
  const backup::Listed& listed = input.found.backups(0);
  Resource resource = *stored->resource;
  // The resource may have been renamed since the backup.
  if (resource.name.value != listed.resource())
    resource.former_names.push_back(std::exchange(resource.name, {listed.resource()}));
  const Renaming renaming{request.name(),
                          {request.addresses().begin(), request.addresses().end()},
                          request.first_address()};
  const DesiredResource* target =
      input.cluster.find_desired({request.name().empty() ? listed.resource() : request.name()});
  error = target ? rename_resource(resource, *stored->type, renaming)
                 : rename_to_free_addresses(resource, *stored->type, renaming, input.addresses,
                                            input.cluster);
  if (!error.empty()) return invalid_fields({{"first_address", error}}, copy_address_advice, 409);
  if (target != nullptr) {
    match_vm_names_to_target(resource, *target->resource, !input.rows.backups(0).other_cluster());
  }
  const DesiredResource source =
      make_desired(std::make_shared<const Resource>(resource), stored->type);
  const RestoredNames names = restored_names(*stored, source);

  BackupAnswer answer = input.rows;
  answer.set_message("backup " + listed.id() + " of " + answer.backups(0).created_at());
  if (listed.verification_failed()) answer.add_warnings("this backup failed its last verification");
  if (answer.backups(0).other_cluster()) {
    answer.add_warnings(
        "another cluster made this backup: " + describe_cluster(listed.cluster(), listed.origin()) +
        "; make sure that its VMs no longer run with the same addresses");
  }
  if (input.has_job) return restore_verdict(answer, input.job.SerializeAsString());
  if (target != nullptr) return restore_into(input, source, *target, listed, names, answer);
  if (const std::string why = why_unusable(input.cluster.unreadable, resource.name.value);
      !why.empty())
    return refused(why, {}, "see: agentctl status");
  if (const std::string warning = describe_link_down_warning(source); !warning.empty())
    answer.add_warnings(warning);
  if (auto refusal = refuse_host_access(input, source, listed.id())) return *refusal;
  const std::string expired = describe_expiry(resource, input.now);
  if (!expired.empty())
    answer.add_warnings("the lab " + expired + ", so it stays stopped; to run it, change expires");
  append(*answer.mutable_warnings(),
         plan_restore(source, source, saved_instances(listed, names), true, lacks_instances(listed))
             .left_out);
  if (lacks_instances(listed)) answer.add_warnings(describe_partial_restore(resource.name.value));
  answer.set_created(true);
  answer.set_message(answer.message() + " will be restored as the new resource " +
                     resource.name.value + " with the addresses " +
                     manifests::join(source.instances, ", ", [](const Instance& instance) {
                       if (!instance.address.empty()) return instance.address;
                       return std::string(can_have_address(instance) ? "dhcp" : "unmanaged");
                     }));
  return declare_restored(input, source, answer);
}

Verdict declare_and_restore(RestoreInput input, const std::string& declaration,
                            const AdmissionState& state, const JudgeDeclarations& judge) {
  auto parsed = read_declarations(declaration);
  if (const auto* error = std::get_if<JsonError>(&parsed))
    return refused("the declaration in the backup cannot be read: " + error->text, {});
  auto& declarations = std::get<Declarations>(parsed);
  // The declaration must not replace one that was stored meanwhile. The client asks again.
  if (state.cluster.find_desired(declarations.resources.front().name) != nullptr) {
    BackupAnswer pending;
    pending.set_pending(true);
    return ApiResponse{200, to_json(pending)};
  }
  Verdict verdict = judge(std::move(declarations));
  if (verdict.response.status != 200) return verdict;
  input.cluster = with_resources(state.cluster, state.admitted);
  const Verdict restore = decide_restore(input);
  if (restore.response.status != 200) return restore.response;
  verdict.response = restore.response;
  verdict.changes.push_back({.key = job_key(input.job.id()), .value = restore.next});
  return verdict;
}

}  // namespace cierzo::api
