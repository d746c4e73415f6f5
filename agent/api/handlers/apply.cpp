// Plans and applies declarations, and exports them.
#include <algorithm>
#include <functional>
#include <map>
#include <utility>

#include "agent/api/access/declarations.hpp"
#include "agent/api/access/scope.hpp"
#include "agent/api/child.hpp"
#include "agent/api/deletion/review.hpp"
#include "agent/api/deletion/undo.hpp"
#include "agent/api/handlers/admission.hpp"
#include "agent/api/handlers/changes.hpp"
#include "agent/api/handlers/composer.hpp"
#include "agent/api/handlers/cost.hpp"
#include "agent/api/handlers/host_loss.hpp"
#include "agent/api/handlers/labs.hpp"
#include "agent/api/jobs/collisions.hpp"
#include "agent/api/manifests/record.hpp"
#include "agent/api/renames.hpp"
#include "agent/api/route_table.hpp"
#include "agent/api/views/backups_view.hpp"
#include "agent/api/views/hosts_view.hpp"
#include "agent/api/views/status_view.hpp"
#include "agent/cluster/revisions.hpp"
#include "agent/cluster/settings.hpp"
#include "agent/leader/backup/assignment.hpp"
#include "agent/leader/backup/coordinator.hpp"
#include "agent/leader/jobs/coordinator.hpp"
#include "agent/leader/snapshots/recovered.hpp"
#include "agent/problems/problems.hpp"
#include "agent/proto/codec.hpp"
#include "agent/proto/resource_bounds.hpp"
#include "agent/runtime/clock.hpp"
#include "election/catalog/format_level.hpp"
#include "manifests/join.hpp"
#include "monitor/status/failover_capacity.hpp"
#include "resources/backup/groups.hpp"
#include "resources/common/digest.hpp"
#include "resources/common/units.hpp"
#include "resources/desired/bounds.hpp"
#include "resources/desired/closed_attributes.hpp"
#include "resources/desired/expand.hpp"
#include "resources/desired/quarantine.hpp"
#include "resources/desired/references.hpp"
#include "resources/desired/secrets.hpp"
#include "resources/lab/seats.hpp"
#include "resources/model/attribute_table.hpp"
#include "resources/model/cloud/view.hpp"
#include "resources/reconciler/deletion/deleted_disks.hpp"
#include "resources/reconciler/instances/size_changes.hpp"
#include "resources/reconciler/rebalance.hpp"
#include "resources/scheduler/check_routes.hpp"
#include "resources/schema/checks/host_checks.hpp"
#include "resources/storage/image_users.hpp"

namespace cierzo::api {
namespace {

// Returns the resource's backup history without its lineage if the change empties backed-up disks.
// Their backups must not displace the earlier ones.
std::optional<backup::History> end_lineage(const BackupRecords& records,
                                           const ClusterState& cluster,
                                           const DesiredResource& after, bool new_disks) {
  const backup::History* found = find_value(records.histories, after.resource->name.value);
  if (found == nullptr) return std::nullopt;
  const DesiredResource* before = cluster.find_desired(after.resource->name);
  if (before && !replaces_backed_up_disks(cluster, *before, after, new_disks)) return std::nullopt;
  backup::History history = *found;
  history.clear_lineage();
  return history;
}

// Returns whether one of its VMs needs an SSH key that the resource does not have.
bool lacks_ssh_key(const Resource& resource, const Type& type) {
  const auto all = expand(resource, type);
  return std::any_of(all.begin(), all.end(), [](const Instance& instance) {
    return instance.access == GuestAccess::ssh && instance.ssh.key.empty() &&
           instance.network != NetworkBy::cloud_init;
  });
}

// Adds the requested revisions to the declared resources, with the current secrets. Returns an
// error for each revision that cannot be restored. Sets `is_not_found` if the request names a
// resource or a revision that does not exist.
std::vector<std::string> add_rollbacks(Declarations& request, const election::Catalog& catalog,
                                       const Desired& desired, bool& is_not_found) {
  std::vector<std::string> errors;
  for (auto& [name, number] : request.rollback) {
    const DesiredResource* now = desired.find({name});
    const std::vector<Revision> all = history_of(catalog, ResourceName{name});
    if (!now && all.empty() && !desired.unreadable().contains({name})) {
      errors.push_back("there is no resource " + name + "; see: agentctl list");
      is_not_found = true;
      continue;
    }
    // The revisions since an unfinished update began may all be broken.
    if (number == 0 && now) number = now->resource->rollout.base_revision;
    const std::uint32_t current = now           ? now->resource->revision
                                  : all.empty() ? 0
                                                : all.front().number;
    const auto found = std::find_if(all.begin(), all.end(), [&](const Revision& revision) {
      if (number != 0) return revision.number == number;
      // A deletion is skipped, because restoring it would delete the resource and its disks again.
      return revision.number < current && revision.resource.ensure != Ensure::absent;
    });
    if (found == all.end()) {
      if (number != 0) is_not_found = true;
      errors.push_back(name + ": " +
                       (number == 0
                            ? "there is no earlier revision"
                            : "revision " + std::to_string(number) + " is not in the history") +
                       "; see: agentctl describe --history " + name);
      continue;
    }
    number = found->number;
    Resource resource = found->resource;
    if (now) {
      std::vector<std::string> ignored;  // admit_renames() reports them.
      const Rename rename = find_rename(*now->resource, resource, ignored);
      copy_secrets(*under_new_names(*now, rename).resource, resource);
    }
    const auto type = desired.type(resource.type_digest);
    if (type && lacks_ssh_key(resource, *type)) {
      errors.push_back(name +
                       ": the history does not store the ssh_key; apply the manifest instead");
      continue;
    }
    request.resources.push_back(std::move(resource));
  }
  return errors;
}

std::string revision_change(const Declarations& request, const ChangeRow& row) {
  if (request.undeletes) return "undeleted";
  const auto back = request.rollback.find(row.name());
  if (back == request.rollback.end()) return word(row.change());
  return "rolled back to " + std::to_string(back->second);
}

// Returns the warnings about placement rules and failover capacity. `cluster` includes the request.
std::vector<std::string> cluster_warnings(ClusterState cluster,
                                          const std::vector<DesiredResource>& requested,
                                          const std::vector<std::string>& about_backups) {
  std::vector<std::string> warnings;
  for (const std::string& broken : affinity_violations(cluster))
    warnings.push_back(broken + "; to fix it, run: agentctl rebalance");
  warnings.insert(warnings.end(), about_backups.begin(), about_backups.end());
  add_seat_warnings(cluster, requested, warnings);
  std::string lacking = missing_failover_capacity(std::move(cluster)).text;
  if (!lacking.empty()) warnings.push_back(std::move(lacking));
  return warnings;
}

// One attempt to admit a request. It runs in a child process, on copies of all that it reads.
struct Admission {
  Identity identity;
  OperatorAllowances allowed;
  Desired desired;
  ClusterState cluster;
  ClusterAddresses addresses;
  std::int64_t now = 0;
  std::function<std::string()> generate_secret;
  Incarnation upcoming;
  std::string cluster_id;
  std::shared_ptr<const ManifestSource> source;  // Null unless the request has manifest text.
  std::vector<HostFacts> hosts;
  std::set<HostId> with_fence_agent;
  JobRecords jobs;
  std::string user, time;          // For the history.
  backup::FormerName former_name;  // What a rename tells the backups, without the name.
  bool dry_run = false, measures_cost = false;
  Declarations requested{};

  // The results. `desired` and `cluster` get the new names of what the request renames.
  std::vector<Rename> renames{};
  Declared made{};
  std::vector<std::string> forbidden{};  // Why the client's role does not suffice.
  HostQuestions questions{};             // What the hosts must report on.
  std::vector<InstanceName> stops{};     // The instances in Declarations::stopped that are new.
  bool names_new_image = false;          // The verdict depends on the jobs that delete images.
  bool is_not_found = false;             // A rollback names an unknown resource or revision.
  std::optional<ApiResponse> data_refusal{};  // Why the request may not give up its data.
  // The records of deletions, of restores of volumes, and of snapshots that a recovery has found.
  std::vector<election::CatalogChange> undo_changes{};

  // Returns what the request does that an open job could mind.
  [[nodiscard]] std::vector<Intent> list_intents() const {
    std::vector<Intent> intents;
    for (const Rename& rename : renames) {
      if (rename.from != rename.to)
        intents.push_back({.uses = Use::renames, .resource = rename.from.value});
    }
    for (std::size_t i = 0; i < made.resources.size(); ++i) {
      const DesiredResource& after = made.resources[i];
      if (const DesiredResource* before = desired.find(after.resource->name))
        intents.append_range(
            intents_of_change(*before, after, cluster, made.changes[i].disruptive()));
    }
    return intents;
  }

  // A quarantined resource keeps its names, addresses and disks, so it is compared like any other.
  // It must not be part of the plans that follow.
  void run(const election::Catalog& catalog) {
    const std::map<ResourceName, Quarantined> quarantined = cluster.quarantined;
    for (const auto& [name, entry] : quarantined) {
      const bool is_named = find_by(requested.resources, &Resource::name, name) ||
                            find_by(requested.resources, &Resource::renamed_from, name) ||
                            requested.rollback.contains(name.value);
      if (is_named && identity.role != Role::admin && is_in_scope(identity, name.value))
        return forbidden.push_back(name.value +
                                   ": only an admin may change a quarantined resource");
    }
    desired.assume_no_quarantine(cluster);
    admit(catalog);
    for (std::size_t i = cluster.desired.size(); i-- > 0;) {
      const ResourceName name = cluster.desired[i].resource->name;
      if (!quarantined.contains(name)) continue;
      set_aside(cluster, i, i + 1);
      cluster.quarantined[name] = quarantined.at(name);
    }
  }

  void admit(const election::Catalog& catalog) {
    // This bounds the cost of the validation. The stored resources count after the renames.
    if (std::string problem = find_too_many_addresses(requested_resources()); !problem.empty())
      return made.errors.push_back(std::move(problem));
    made.errors = find_invalid_records(requested, desired);
    if (!made.errors.empty()) return;
    auto errors = add_rollbacks(requested, catalog, desired, is_not_found);
    std::vector<std::string> warnings;
    if (source) {
      errors = find_client_errors(requested, desired, source->keep_disks);
      warnings = source->warnings;
    }
    // Nothing proves that such a text declares its resource, and an admin may apply it later.
    if (identity.role != Role::admin && !std::exchange(requested.manifests, {}).empty())
      warnings.emplace_back(
          "the texts of the manifests are left out; only an admin may import them");
    // The answer must not depend on whether that resource exists.
    for (const Resource& resource : requested.resources) {
      const ResourceName& from = resource.renamed_from;
      const DesiredResource* stored = desired.find(resource.name);
      const bool is_done = stored && std::ranges::count(stored->resource->former_names, from) > 0;
      if (!from.value.empty() && !is_done && !is_in_scope(identity, from.value))
        forbidden.push_back(from.value + ": the token is limited to other resources");
    }
    renames = admit_renames(requested, desired, cluster, errors, warnings);
    for (const Resource& resource : requested.resources) {
      if (!is_in_scope(identity, resource.name.value))
        forbidden.push_back(resource.name.value + ": the token is limited to other resources");
    }
    if (const std::string problem = check_address_count(); !problem.empty())
      made.errors.push_back(problem);
    if (!forbidden.empty() || !made.errors.empty()) return;
    if (identity.role < Role::operating) ignore_secrets(warnings);
    admit_labs(requested, desired, now, errors, warnings);
    made = declared(requested, desired, addresses, cluster, generate_secret,
                    IdentityScope(cluster, upcoming, cluster_id));
    made.errors.insert(made.errors.begin(), errors.begin(), errors.end());
    made.warnings.insert(made.warnings.begin(), warnings.begin(), warnings.end());
    for (const DesiredResource& resource : made.resources) check_privileges(resource);
    if (!forbidden.empty()) return;
    check_room_for_questions();
    if (source && source->is_generated && made.errors.empty()) {
      check_new_images(made.resources[0]);
      check_new_memory(made.resources[0]);
    }
    record_grants(made, allowed);
    find_stops();
    review_data(catalog);
    if (source && !source->is_generated && made.errors.empty()) {
      const DesiredResource& only = made.resources.front();
      StoredManifest manifest = source->manifest;
      manifest.digest = declaration_digest(*only.resource, *only.type);
      requested.manifests[only.resource->name.value] = encode_manifest(manifest);
    }
    questions = storage_to_probe(requested, desired);
    for (const DesiredResource& resource : made.resources) {
      questions.requirements.merge(route_requirements_of(resource));
      if (!identity.resources.empty() && !questions.disks.empty())
        questions.sources.merge(list_files_read_by_vms(resource, allowed));
    }
  }

  // Gives each resource its stored secrets, so that no part of a plan can confirm a guessed one.
  void ignore_secrets(std::vector<std::string>& warnings) {
    for (Resource& resource : requested.resources) {
      const DesiredResource* stored = desired.find(resource.name);
      if (!stored) continue;
      if (hide_secrets(resource) != resource)
        warnings.push_back(resource.name.value + ": only an operator's plan compares secrets");
      copy_secrets(*stored->resource, resource);
      // The console passwords of templates remain.
      if (Resource hidden = hide_secrets(resource);
          restore_hidden_secrets(hidden, stored->resource.get()).empty())
        resource = std::move(hidden);
    }
  }

  // A request must not push another resource out of the hosts' reports. A limited token also leaves
  // room for the requests of others.
  void check_room_for_questions() {
    std::vector<const DesiredResource*> before, after;
    std::set<ResourceName> replaced;
    for (const DesiredResource& changed : made.resources) {
      after.push_back(&changed);
      replaced.insert(changed.resource->name);
    }
    for (const auto& [name, stored] : desired.resources()) {
      before.push_back(&stored);
      if (!replaced.contains(name)) after.push_back(&stored);
    }
    const std::size_t limit =
        cluster_questions_bytes_max / 8 * (identity.resources.empty() ? 7 : 4);
    const std::size_t bytes = question_bytes(collect_host_queries(after));
    if (bytes <= limit || bytes <= question_bytes(collect_host_queries(before))) return;
    made.errors.emplace_back(
        "the resources together would name more files, devices and networks than the hosts can "
        "report on; delete unused resources, or use shorter paths");
  }

  // A manifest may come before its images, but a setting that names a missing one is a typing
  // error.
  void check_new_images(const DesiredResource& changed) {
    const Resource& resource = *changed.resource;
    const DesiredResource* stored = desired.find(resource.name);
    std::set<std::string> images;
    for (const Instance& vm : changed.instances) {
      if (has_non_cloud_image(resource, vm)) images.insert(vm.image);
      images.insert(vm.cdroms.begin(), vm.cdroms.end());
    }
    for (const std::string& image : images) {
      if (image.starts_with('/') || !stored || names_image(*stored->resource, image)) continue;
      names_new_image = true;
      const auto may_have_it = [&](const HostView& host) {
        return host.images.contains(image) ||
               (host.state == cierzo::HostState::online && !host.inventory_known);
      };
      const auto deletes_it = [&](const auto& entry) {
        const auto& job = entry.second;
        return job.kind() == jobs::IMAGE_DELETE && !has_ended(job.state()) &&
               job.image().name() == image;
      };
      if (std::ranges::any_of(jobs, deletes_it)) {
        made.errors.push_back("the image " + image + " is being deleted");
      } else if (!cluster.hosts.empty() && std::ranges::none_of(cluster.hosts, may_have_it)) {
        made.errors.push_back("no host has the image " + image + "; see: agentctl image list");
      }
    }
  }

  // After such a typing error the VM would keep running, but could neither restart nor fail over.
  void check_new_memory(const DesiredResource& changed) {
    const DesiredResource* stored = desired.find(changed.resource->name);
    std::uint64_t most_kib = 0;
    for (const HostView& host : cluster.hosts)
      most_kib = std::max(most_kib, host.capacity.memory_total_kib);
    if (!stored || most_kib == 0) return;
    for (const Instance& vm : changed.instances) {
      if (vm.memory_kib <= most_kib || needs_cloud(*changed.resource, vm)) continue;
      const Instance* was = find_by(stored->instances, &Instance::name, vm.name);
      if (!was || vm.memory_kib <= was->memory_kib) continue;
      const Places places = value_or(requested.places, changed.resource->name.value);
      return made.errors.push_back(place_of_setting(places, vm, "vm_mem") + "no host has " +
                                   print_memory(vm.memory_kib) + " of memory for " + vm.name.value +
                                   "; see: agentctl host list");
    }
  }

  void review_data(const election::Catalog& catalog) {
    const BackupRecords backups = read_backup_records(catalog);
    const DataReview data(cluster, backups, now);
    for (std::size_t i = 0; i < made.resources.size() && !data_refusal; ++i) {
      const DesiredResource& after = made.resources[i];
      const DesiredResource* before = desired.find(after.resource->name);
      const bool deletes = after.resource->ensure == Ensure::absent;
      ChangeRow& row = made.changes[i];
      if (!deletes) review_recovered(after);
      if (!before || before->resource->ensure == Ensure::absent) {
        review_undeclared(*after.resource, row);
        continue;
      }
      data_refusal = data.review(*before, deletes ? nullptr : &after, identity, row);
      if (deletes) {
        if (!data_refusal) data_refusal = refuse_deletion_without_undo(cluster, *before);
        undo_changes.append_range(
            record_deletion(*before, {user, now, upcoming}, cluster, catalog, row));
      } else if (const std::uint32_t* revision = find_value(requested.rollback, row.name())) {
        const ReturningVolumes volumes =
            find_returning_volumes(*before, after, *revision, cluster, catalog);
        if (!volumes.wait_reason.empty() && !data_refusal)
          data_refusal = failure(429, volumes.wait_reason, "try again; see: agentctl status");
        for (const DiskRecord& record : volumes.records)
          undo_changes.push_back(store_disk_record(record));
        append(*row.mutable_effects(), volumes.effects);
        for (const std::string& problem : volumes.problems) report_empty_return(problem);
      }
    }
    if (!data_refusal && requested.unconfirmed && made.errors.empty())
      data_refusal = refuse_unconfirmed(made.changes);
  }

  // The first change after a recovery ends the protection of what the catalog has forgotten.
  void review_recovered(const DesiredResource& after) {
    const ResourceName& name = after.resource->name;
    std::ranges::move(adopt_recovered_snapshots(after, cluster, now),
                      std::back_inserter(undo_changes));
    if (!cluster.may_be_newer_than_catalog(name) || !has_data_to_undelete(after)) return;
    for (const HostView& host : cluster.hosts) {
      if (host.inventory_known && !host.may_have_unlisted_disks()) continue;
      made.warnings.push_back(host.name + " has not reported all of its disks, so " + name.value +
                              " does not get those disks there that the recovered catalog lacks");
    }
  }

  // Reviews a resource that the catalog does not have, or that is being deleted.
  void review_undeclared(const Resource& resource, ChangeRow& row) {
    if (resource.ensure == Ensure::absent) {
      // See rule 22 (bootstrap and recovery).
      if (!cluster.may_be_newer_than_catalog(resource.name) &&
          !cluster.unreadable.contains(resource.name))
        return;
      row.set_removes_disks(true);
      return row.add_effects("Any VMs and disks that the hosts have of it will be removed");
    }
    const auto deletions = find_deletions(cluster, resource.name);
    if (deletions.empty() || requested.undeletes || deletions.back()->disk_records.empty() ||
        !may_have_remains(cluster, *deletions.back()))
      return;
    const std::string text =
        resource.name.value +
        " does not get the data of the deleted resource of that name, which returns with: " +
        undelete_command(*deletions.back());
    if (requested.rollback.contains(row.name())) return report_empty_return(text);
    made.warnings.push_back(text);
  }

  // A user who rolls back expects the data too.
  void report_empty_return(const std::string& problem) {
    if (requested.new_disks) return made.warnings.push_back(problem);
    made.errors.push_back(problem + ". To accept empty disks, add --new-disks");
  }

  void find_stops() {
    for (std::size_t i = 0; i < made.resources.size(); ++i) {
      std::vector<std::string> names;
      for (const Instance& vm : made.resources[i].instances) {
        if (!requested.stopped.contains(vm.name.value) || cluster.stopped.contains(vm.name))
          continue;
        stops.push_back(vm.name);
        if (const DesiredResource* stored = desired.find(vm.resource); stored && !data_refusal)
          data_refusal = refuse_end_of_only_copy(cluster, *stored, vm.name);
        names.push_back(vm.name.value);
      }
      if (names.empty()) continue;
      ChangeRow& row = made.changes[i];
      if (row.change() == ChangeKind::unchanged) row.set_change(ChangeKind::changed);
      row.add_details("stopped instances: " + manifests::join(names, ", "));
    }
  }

  void check_privileges(const DesiredResource& resource) {
    const std::string title = value_or(requested.places, resource.resource->name.value).title;
    const std::string place = title.empty() ? "" : title + ": ";
    if (const std::string error = find_unsafe_name(resource); !error.empty())
      return made.errors.push_back(place + error);
    if (const std::string error = find_exceeded_bound(resource); !error.empty())
      return made.errors.push_back(place + error);
    if (identity.role == Role::admin) return;
    const ResourceName& name = resource.resource->name;
    if (!identity.resources.empty()) {
      const TokenScope scope{identity.resources, cluster, addresses, allowed};
      std::vector<std::string> texts = find_scope_violations(resource, scope);
      if (const Resource* declared = find_by(requested.resources, &Resource::name, name))
        std::ranges::move(find_closed_changes(*declared, scope), std::back_inserter(texts));
      for (const std::string& text : texts) forbidden.push_back(place + name.value + ": " + text);
    }
    for (const auto& [key, text] : find_host_access(resource, desired.find(name), allowed)) {
      forbidden.push_back(place + name.value + ": only an admin may use " + text);
    }
  }

  [[nodiscard]] std::vector<const Resource*> requested_resources() const {
    std::vector<const Resource*> all;
    for (const Resource& resource : requested.resources) all.push_back(&resource);
    return all;
  }

  [[nodiscard]] std::string check_address_count() const {
    std::vector<const Resource*> all = requested_resources();
    std::set<ResourceName> replaced;
    for (const Resource& resource : requested.resources) replaced.insert(resource.name);
    for (const auto& [name, stored] : desired.resources()) {
      if (!replaced.contains(name)) all.push_back(stored.resource.get());
    }
    return find_too_many_addresses(all);
  }
};

using CatalogValues = std::map<std::string, std::optional<std::string>>;

// Makes the renames in `catalog`, and returns their changes.
CatalogValues store_renames(const Admission& admission, election::Catalog& catalog) {
  CatalogValues values;
  for (const Rename& rename : admission.renames) {
    backup::FormerName backups = admission.former_name;
    backups.set_name(rename.from.value);
    auto changes = rename_in_catalog(catalog, rename, admission.cluster.desired, backups);
    for (auto& change : admission.desired.settlement_changes(rename.from))
      changes.push_back(std::move(change));
    for (const election::CatalogChange& change : changes) {
      values[change.key] = change.value;
      catalog.entries.erase(change.key);
      if (change.value) catalog.entries.emplace(change.key, *change.value);
    }
  }
  return values;
}

Verdict store_declared(const Admission& admission, const election::Catalog& committed,
                       const ApplyAnswer& accepted) {
  const Declarations& requested = admission.requested;
  const Declared& made = admission.made;
  std::optional<election::Catalog> renamed;
  CatalogValues values;
  if (!admission.renames.empty()) values = store_renames(admission, renamed.emplace(committed));
  const election::Catalog& catalog = renamed ? *renamed : committed;
  const BackupRecords backups = read_backup_records(catalog);
  std::vector<Revision> changed;
  for (std::size_t i = 0; i < made.resources.size(); ++i) {
    Resource resource = *made.resources[i].resource;
    const ResourceName old_name = std::exchange(resource.renamed_from, {});
    const ChangeRow& row = made.changes[i];
    for (auto& change : admission.desired.settlement_changes(resource.name)) {
      values[change.key] = std::move(change.value);
    }
    // The text of an earlier manifest may have secrets that are now obsolete.
    for (const std::string& key : {manifest_key(old_name), manifest_key(resource.name)}) {
      if (row.change() != ChangeKind::unchanged && catalog.entries.contains(key))
        values[key] = std::nullopt;
    }
    const std::string* text = find_value(requested.manifests, resource.name.value);
    if (const std::string key = manifest_key(resource.name);
        text && (values.contains(key) || value_or(catalog.entries, key) != *text)) {
      values[key] = *text;
    }
    if (row.change() == ChangeKind::unchanged) continue;
    if (resource.ensure == Ensure::running && !admission.desired.maintenance().drained.empty()) {
      const auto left = disks_on_drained_hosts(admission.cluster, resource.name);
      if (!left.empty()) return would_lose_disks(left);
    }
    if (const auto history =
            end_lineage(backups, admission.cluster, made.resources[i], requested.new_disks)) {
      values[backup_history_key(resource.name.value)] = history->SerializeAsString();
    }
    if (const auto files = made.type_files.find(resource.type_digest);
        files != made.type_files.end() && !admission.desired.type(resource.type_digest)) {
      values[type_key(resource.type_digest)] = encode_type_files(files->second);
    }
    changed.push_back({0,
                       admission.time,
                       admission.user,
                       revision_change(requested, row),
                       {row.details().begin(), row.details().end()},
                       std::move(resource),
                       {row.diff().begin(), row.diff().end()}});
  }
  if (!changed.empty()) {
    for (auto& change : revise(catalog, std::move(changed))) {
      values[change.key] = std::move(change.value);
    }
  }
  for (const election::CatalogChange& change : admission.undo_changes)
    values[change.key] = change.value;
  for (const InstanceName& name : admission.stops) values[instance_stop_key(name)] = admission.user;
  Verdict verdict(ApiResponse{200, to_json(accepted)});
  for (auto& [key, value] : values) verdict.changes.push_back({key, std::move(value)});
  if (renamed)
    verdict.also_read = {disk_prefix, outputs_prefix, api_token_prefix, snapshot_key({})};
  if (admission.names_new_image) verdict.also_read.push_back(job_key({}));
  verdict.also_read.push_back(backup_history_key({}));
  return verdict;
}

// Returns the plan for `after`, without the steps that other resources would take anyway. Those
// would read as effects of the change. A request without resources gets the whole plan. With
// `hides_others`, it has no step of another resource at all.
Plan plan_of_change(const ClusterState& before, const ClusterState& after,
                    const std::vector<DesiredResource>& changed, bool hides_others) {
  Plan planned = cierzo::plan(after);
  if (changed.empty()) return hides_others ? Plan{} : planned;
  std::set<InstanceName> others;
  for (const DesiredResource* desired : after.declared()) {
    const auto is_it = [&](const DesiredResource& candidate) {
      return candidate.resource->name == desired->resource->name;
    };
    if (std::ranges::any_of(changed, is_it)) continue;
    for (const Instance& instance : desired->instances) others.insert(instance.name);
    for (const auto& [name, surplus_vm] : desired->surplus) others.insert(name);
  }
  std::optional<Plan> anyway;  // Most requests need no second plan.
  const auto drop_unrelated = [&](const auto& steps_of, const auto& key_of) {
    const auto is_other = [&](const auto& step) { return others.contains(key_of(step).first); };
    auto& steps = steps_of(planned);
    if (hides_others) std::erase_if(steps, is_other);
    if (std::ranges::none_of(steps, is_other)) return;
    if (!anyway) anyway = cierzo::plan(before);
    std::set<decltype(key_of(steps.front()))> unrelated;
    for (const auto& step : steps_of(*anyway)) {
      if (is_other(step)) unrelated.insert(key_of(step));
    }
    std::erase_if(steps, [&](const auto& step) { return unrelated.contains(key_of(step)); });
  };
  drop_unrelated(std::mem_fn(&Plan::actions), [](const Action& action) {
    return std::pair(action.instance, action.work.index());
  });
  drop_unrelated(std::mem_fn(&Plan::blocked), [](const Blocked& blocked) {
    return std::pair(blocked.instance, blocked.reason.code);
  });
  return planned;
}

// An apply gets only the warnings and the changes.
PlanView preview_admitted(const Admission& admission, const election::Catalog& catalog) {
  const Declared& made = admission.made;
  ClusterState after = with_resources(admission.cluster, made.resources);
  for (const InstanceName& name : admission.stops)
    after.stopped.emplace(name, admission.identity.user);
  PlanView view;
  if (admission.dry_run) {
    view = plan_view(plan_of_change(admission.cluster, after, made.resources,
                                    !admission.identity.resources.empty()),
                     admission.hosts);
    const bool has_effects = std::ranges::any_of(
        made.changes, [](const auto& change) { return !change.effects().empty(); });
    if (has_effects && view.actions().empty() && view.blocked().empty())
      view.set_summary("no action is due yet");
    if (admission.source && admission.source->is_generated)
      view.set_manifest(admission.source->manifest.text);
    add_lab_capacity(after, made.resources, view);
    for (const DesiredResource& made_resource : made.resources) {
      if (made_resource.resource->imported_from.empty() || made_resource.instances.empty())
        continue;
      (*view.mutable_imported()->mutable_names())[made_resource.resource->name.value] =
          made_resource.instances.front().name.value;
    }
  }
  const BackupRecords backups = read_backup_records(catalog);
  std::vector<std::string> about_backups;
  for (const DesiredResource& desired : made.resources) {
    std::string missing = missing_repository(backups, *desired.resource);
    if (!missing.empty()) about_backups.push_back(std::move(missing));
  }
  append(*view.mutable_warnings(), made.warnings);
  for (const DesiredResource& desired : made.resources) {
    const std::string text = describe_manual_failover(after, desired, admission.with_fence_agent);
    if (!text.empty()) view.add_warnings(text + "; " + problems::manual_failover_advice);
  }
  append(*view.mutable_warnings(),
         cluster_warnings(std::move(after), made.resources, about_backups));
  append(*view.mutable_changes(), made.changes);
  // A reader could otherwise get each script by planning its removal.
  if (admission.identity.role < Role::operating) {
    for (ChangeRow& row : *view.mutable_changes()) row.clear_diff();
  }
  return view;
}

Verdict judge_admission(const Admission& admission, const election::Catalog& catalog) {
  if (!admission.forbidden.empty()) {
    return failure(
        403,
        "the manifest needs more than " +
            (admission.identity.resources.empty() ? "the role " + role_name(admission.identity.role)
                                                  : "this limited token") +
            " allows; nothing was changed",
        "ask an admin to apply it, or see the allowlist in docs/guides/security.md",
        admission.forbidden);
  }
  const std::string refusal =
      admission.dry_run ? "the manifest was rejected" : "nothing was changed";
  if (admission.data_refusal) return *admission.data_refusal;
  if (!admission.made.errors.empty())
    return failure(admission.is_not_found ? 404 : 409, refusal, {}, admission.made.errors);
  for (const DesiredResource& desired : admission.made.resources) {
    if (const std::string why = why_policy_needs_upgrade(catalog, *desired.resource); !why.empty())
      return refused(refusal, {why});
    if (election::format_level(catalog) < tuned_checks_level && desired.type &&
        tunes_checks(*desired.type)) {
      return refused(refusal,
                     {desired.resource->name.value +
                      ": allow_reset and the timing of a type's health check need a higher "
                      "format level; upgrade all hosts, and run: agentctl cluster upgrade"});
    }
    if (const std::string user = find_free_login(*desired.resource);
        !user.empty() && election::format_level(catalog) < free_logins_level) {
      return refused(refusal, {desired.resource->name.value + ": the user name '" + user +
                               "' needs a higher format level; upgrade all hosts, and run: "
                               "agentctl cluster upgrade"});
    }
  }
  if (admission.measures_cost) {
    const std::string cost = find_excessive_cost(admission.cluster, admission.made.resources);
    if (!cost.empty()) return refused(refusal, {cost});
  }
  const std::vector<Intent> intents = admission.list_intents();
  const JobMeeting met = meet_open_jobs(intents, admission.jobs, refusal);
  if (!met) return met.error();
  PlanView view = preview_admitted(admission, catalog);
  append(*view.mutable_warnings(), *met);
  if (admission.dry_run) return ApiResponse{200, to_json(view)};
  ApplyAnswer accepted = accepted_answer();
  *accepted.mutable_warnings() = view.warnings();
  *accepted.mutable_changes() = view.changes();
  Verdict verdict = store_declared(admission, catalog, accepted);
  if (!intents.empty() && !verdict.changes.empty()) verdict.also_read.push_back(job_key({}));
  return verdict;
}

// The questions leave the child in the message that takes them to the hosts.
std::string encode_questions(const HostQuestions& questions) {
  if (questions.empty()) return {};
  return encode(ReportRequest{
      .images = {},
      .storage = {questions.sources.begin(), questions.sources.end()},
      .marked = {questions.disks.begin(), questions.disks.end()},
      .requirements = {questions.requirements.begin(), questions.requirements.end()}});
}

std::optional<HostQuestions> decode_questions(const std::string& bytes, std::string& error) {
  const auto message = decode(bytes, error);
  if (!message) return std::nullopt;
  const auto& asked = std::get<ReportRequest>(*message);
  return HostQuestions{{asked.marked.begin(), asked.marked.end()},
                       {asked.storage.begin(), asked.storage.end()},
                       {asked.requirements.begin(), asked.requirements.end()}};
}

// A plan or an apply, from its declarations to its answer. Its pending callbacks keep it alive.
class Submission : public std::enable_shared_from_this<Submission> {
 public:
  // The JSON of an ApplyRequest, what the manifest parser has made, or what makes the declarations.
  using Input = std::variant<std::string, Declarations, Composer>;

  Submission(Call call, Input input, bool dry_run, Time give_up,
             std::shared_ptr<const ManifestSource> source = {})
      : call_(std::move(call)),
        input_(std::make_shared<const Input>(std::move(input))),
        dry_run_(dry_run),
        give_up_(give_up),
        source_(std::move(source)) {
    call_.request.body = {};
  }

  void admit() {
    decide_in_child(call_, {dry_run_ ? Lane::preview : Lane::change, give_up_,
                            std::bind_front(&Submission::prepare, shared_from_this()),
                            std::bind_front(&Submission::finish, shared_from_this())});
  }

 private:
  [[nodiscard]] std::string report_digests(const Leader& leader) const {
    std::string digests;
    for (const HostFacts& host : call_.cluster.hosts()) {
      if (const Report* report = leader.report_of(host.id)) digests += report->digest;
    }
    return digests;
  }

  Decide prepare(Leader& leader) {
    reports_seen_ = report_digests(leader);
    // The seed comes from the host, so that a simulation can be repeated.
    const auto generate = [seed = call_.host.random_secret(), count = 0]() mutable {
      return sha256_of({seed, std::to_string(++count)});
    };
    backup::FormerName former;
    former.set_cluster(leader.backups().cluster_id());
    former.set_until(leader.backups().make_job({}, jobs::BACKUP, {}, {}).sequence());
    const auto admission = std::make_shared<Admission>(Admission{
        call_.request.identity, operator_allowances(call_.host.config(), call_.cluster.addresses()),
        leader.desired(), leader.cluster(), call_.cluster.addresses(), leader.wall_seconds(),
        generate, leader.upcoming_incarnation(), leader.backups().cluster_id(), source_,
        call_.cluster.hosts(), failover_facts(call_).with_fence_agent, leader.jobs().records(),
        call_.request.user, wall_clock(), former, dry_run_, call_.may_fork});
    return [admission, input = input_](const election::Catalog& catalog) -> Verdict {
      const auto judge = [&](Declarations requested) {
        admission->requested = std::move(requested);
        admission->run(catalog);
        Verdict verdict = judge_admission(*admission, catalog);
        verdict.next = encode_questions(admission->questions);
        return verdict;
      };
      if (const auto* compose = std::get_if<Composer>(input.get()))
        return (*compose)({admission->cluster, admission->addresses, admission->desired, catalog,
                           admission->made.resources},
                          judge);
      const auto* json = std::get_if<std::string>(input.get());
      auto parsed = json ? read_declarations(*json) : std::get<Declarations>(*input);
      if (const auto* error = std::get_if<JsonError>(&parsed))
        return usage("invalid request body: " + error->text);
      return judge(std::get<Declarations>(std::move(parsed)));
    };
  }

  // Only the hosts' reports reveal that two names denote one disk, so the verdict waits for them.
  // It is also made again if one has arrived while the child was running.
  void finish(Leader& leader, Verdict verdict) {
    if (!questions_ && !verdict.next.empty()) {
      std::string error;
      questions_ = decode_questions(verdict.next, error);
      if (questions_ &&
          (leader.probe_storage(*questions_) || reports_seen_ != report_digests(leader)))
        return await_reports(leader);
      if (!questions_ && verdict.response.status == 200)
        return call_.answer(refused("the hosts cannot be asked about the manifest", {error}));
    }
    store_verdict(call_, std::move(verdict));
  }

  void await_reports(Leader& leader) {
    if (!leader.probe_storage(*questions_)) return admit();
    call_.executor.after(
        std::chrono::milliseconds(50),
        call_.guard([self = shared_from_this(), term = call_.cluster.leader_term()] {
          if (self->call_.executor.now() >= self->give_up_) return self->call_.answer(too_busy());
          resume_on_leader(self->call_, term, self->give_up_,
                           std::bind_front(&Submission::await_reports, self));
        }));
  }

  Call call_;
  const std::shared_ptr<const Input> input_;
  const bool dry_run_;
  const Time give_up_;
  const std::shared_ptr<const ManifestSource> source_;
  std::optional<HostQuestions> questions_;  // Set once the hosts have been asked.
  std::string reports_seen_;
};

ApiResponse complete_export(CatalogExport view, const Desired& stored,
                            const election::Catalog& catalog) {
  Declarations all;
  for (const auto& [name, desired] : stored.declared()) {
    if (desired.resource->ensure == Ensure::absent) continue;  // The resource is being deleted.
    Resource resource = *desired.resource;
    resource.leaving.clear();
    resource.removed.clear();
    resource.rollout = {};
    all.types[resource.type_digest] = desired.type->files;
    all.resources.push_back(std::move(resource));
    if (const auto* text = find_value(catalog.entries, manifest_key(name)))
      all.manifests[name.value] = *text;
    for (const Instance& instance : desired.instances) {
      if (stored.stopped_instances().contains(instance.name))
        all.stopped.insert(instance.name.value);
    }
  }
  for (const std::string& record : notify_target_records(catalog))
    view.add_notify_targets()->ParseFromString(record);
  for (const auto& [key, value] : stored_settings(catalog)) (*view.mutable_settings())[key] = value;
  *view.mutable_declared() = to_request(all);
  return ApiResponse{200, to_json(view)};
}

}  // namespace

void plan_manifests(const Call& call, Leader*) {
  const std::string& body = call.request.body;
  admit_declarations(call, body.empty() ? "{}" : body, true, call.executor.now() + planning_limit);
}

void apply_manifests(const Call& call, Leader*) {
  admit_declarations(call, call.request.body, false, call.executor.now() + planning_limit);
}

void admit_declarations(const Call& call, std::string json, bool dry_run, Time give_up) {
  std::make_shared<Submission>(call, std::move(json), dry_run, give_up)->admit();
}

void admit_composed(const Call& call, Composer compose, bool dry_run, Time give_up) {
  std::make_shared<Submission>(call, std::move(compose), dry_run, give_up)->admit();
}

void admit_manifest(const Call& call, Declarations declarations, ManifestSource source,
                    bool dry_run, Time give_up) {
  std::make_shared<Submission>(call, std::move(declarations), dry_run, give_up,
                               std::make_shared<const ManifestSource>(std::move(source)))
      ->admit();
}

// The export is complete or refused, because an unreadable entry could not be imported again.
void export_catalog(const Call& call, Leader& leader) {
  if (!leader.desired().errors().empty()) {
    return call.answer(refused(
        "this version of the agent cannot read the whole catalog", leader.desired().errors(),
        "export it with the version that wrote it, or apply these resources again"));
  }
  CatalogExport view;
  view.set_format(catalog_export_format);
  view.set_created_at(wall_clock());
  view.set_software(CIERZO_VERSION);
  view.set_format_level(call.cluster.format_level());
  const election::Members members = call.cluster.members();
  for (const election::Member& member : members.all()) {
    HostChange& added = *view.add_hosts();
    added.set_action("add");
    added.set_name(member.name);
    added.set_id(member.id.value);
    added.set_address(manifests::join(member.addresses(), ","));
    added.set_key(member.key);
    added.set_voter(member.voter ? "yes" : "no");
    added.set_witness(member.witness);
    if (!member.zone.empty()) added.set_zone(member.zone);
  }
  answer_computed(
      call, Lane::change,
      std::bind_front(complete_export, view, leader.desired(), call.cluster.committed()));
}

}  // namespace cierzo::api
