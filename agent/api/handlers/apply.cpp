// Plans and applies declarations, and exports them.
#include <algorithm>
#include <map>
#include <utility>

#include "agent/api/access/declarations.hpp"
#include "agent/api/access/scope.hpp"
#include "agent/api/handlers/admission.hpp"
#include "agent/api/handlers/changes.hpp"
#include "agent/api/handlers/labs.hpp"
#include "agent/api/manifests/record.hpp"
#include "agent/api/renames.hpp"
#include "agent/api/route_table.hpp"
#include "agent/api/views/backups_view.hpp"
#include "agent/api/views/hosts_view.hpp"
#include "agent/api/views/status_view.hpp"
#include "agent/cluster/revisions.hpp"
#include "agent/leader/backup/assignment.hpp"
#include "agent/leader/backup/coordinator.hpp"
#include "agent/leader/jobs/coordinator.hpp"
#include "agent/proto/codec.hpp"
#include "agent/runtime/clock.hpp"
#include "manifests/join.hpp"
#include "monitor/status/failover_capacity.hpp"
#include "resources/desired/bounds.hpp"
#include "resources/desired/expand.hpp"
#include "resources/desired/references.hpp"
#include "resources/model/attribute_table.hpp"
#include "resources/reconciler/rebalance.hpp"
#include "resources/scheduler/check_routes.hpp"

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
  return std::any_of(all.begin(), all.end(), [](const Instance& one) {
    return one.access == GuestAccess::ssh && one.ssh.key.empty() &&
           one.network != NetworkBy::cloud_init;
  });
}

// Adds the requested revisions to the declared resources, with the current secrets. Returns an
// error for each revision that cannot be restored.
std::vector<std::string> add_rollbacks(Declarations& request, const election::Catalog& catalog,
                                       const Desired& desired) {
  std::vector<std::string> errors;
  for (auto& [name, number] : request.rollback) {
    const DesiredResource* now = desired.find({name});
    const std::vector<Revision> all = history_of(catalog, ResourceName{name});
    const std::uint32_t current = now           ? now->resource->revision
                                  : all.empty() ? 0
                                                : all.front().number;
    const auto found = std::find_if(all.begin(), all.end(), [&](const Revision& one) {
      if (number != 0) return one.number == number;
      // A deletion is skipped, because restoring it would delete the resource and its disks again.
      return one.number < current && one.resource.ensure != Ensure::absent;
    });
    if (found == all.end()) {
      errors.push_back(name + ": " +
                       (number == 0
                            ? "there is no earlier revision"
                            : "revision " + std::to_string(number) + " is not in the history") +
                       "; see: agentctl history " + name);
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

// One attempt to admit a request. It owns copies of all that it reads, so any thread may run it.
struct Admission {
  Declarations requested;
  Identity identity;
  OperatorAllowances allowed;
  Desired desired;
  election::Catalog catalog;  // It is empty unless a rollback needs it.
  ClusterState cluster;
  ClusterAddresses addresses;
  std::int64_t now = 0;
  std::function<std::string()> generate_secret;
  Incarnation upcoming;
  std::string cluster_id;
  std::shared_ptr<const ManifestSource> source;  // Null unless the request has manifest text.

  // The results. `desired` and `cluster` get the new names of what the request renames.
  std::vector<std::shared_ptr<const Resource>> seen{};  // The stored resources, by name.
  std::vector<Rename> renames{};
  Declared made{};
  std::vector<std::string> forbidden{};  // Why the client's role does not suffice.
  HostQuestions questions{};             // What the hosts must report on.
  std::vector<InstanceName> stops{};     // Those of Declarations::stopped that are new.

  void run() {
    for (const auto& [name, stored] : desired.resources()) seen.push_back(stored.resource);
    if (size_after(requested, desired).problem().empty())
      made.errors = find_invalid_records(requested, desired);
    if (!made.errors.empty()) return;
    auto errors = add_rollbacks(requested, catalog, desired);
    std::vector<std::string> warnings;
    if (source && size_after(requested, desired).problem().empty()) {
      errors = find_client_errors(requested, desired, source->keep_disks);
      warnings = source->warnings;
    }
    // Nothing proves that such a text declares its resource, and an admin may apply it later.
    if (identity.role != Role::admin && !std::exchange(requested.manifests, {}).empty())
      warnings.emplace_back(
          "the texts of the manifests are left out; only an admin may import them");
    renames = admit_renames(requested, desired, cluster, errors, warnings);
    for (const Rename& rename : renames) {
      if (rename.from != rename.to && !is_in_scope(identity, rename.from.value))
        forbidden.push_back(rename.from.value + ": the token is limited to other resources");
    }
    for (const Resource& resource : requested.resources) {
      if (!is_in_scope(identity, resource.name.value))
        forbidden.push_back(resource.name.value + ": the token is limited to other resources");
    }
    if (const std::string problem = size_after(requested, desired).problem(); !problem.empty())
      made.errors.push_back(problem);
    if (!forbidden.empty() || !made.errors.empty()) return;
    admit_labs(requested, desired, now, errors, warnings);
    made = declared(requested, desired, addresses, cluster, generate_secret,
                    IdentityScope(cluster, upcoming, cluster_id));
    made.errors.insert(made.errors.begin(), errors.begin(), errors.end());
    made.warnings.insert(made.warnings.begin(), warnings.begin(), warnings.end());
    for (const DesiredResource& resource : made.resources) check_privileges(resource);
    if (!forbidden.empty()) return;
    record_grants(made, allowed);
    find_stops();
    if (source && made.errors.empty()) {
      const DesiredResource& only = made.resources.front();
      StoredManifest manifest = source->manifest;
      manifest.digest = declaration_digest(*only.resource, *only.type);
      requested.manifests[only.resource->name.value] = encode_manifest(manifest);
    }
    questions = storage_to_probe(requested, desired);
    for (const DesiredResource& resource : made.resources) {
      questions.requirements.merge(route_questions(resource));
      if (!identity.resources.empty() && !questions.disks.empty())
        questions.sources.merge(list_read_files(resource, allowed));
    }
  }

  void find_stops() {
    for (std::size_t i = 0; i < made.resources.size(); ++i) {
      std::vector<std::string> names;
      for (const Instance& one : made.resources[i].instances) {
        if (!requested.stopped.contains(one.name.value) || cluster.stopped.contains(one.name))
          continue;
        stops.push_back(one.name);
        names.push_back(one.name.value);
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
    if (identity.role == Role::admin) return;
    const ResourceName& name = resource.resource->name;
    if (!identity.resources.empty()) {
      for (const std::string& text :
           find_scope_violations(resource, {identity.resources, cluster, addresses, allowed}))
        forbidden.push_back(place + name.value + ": " + text);
    }
    for (const auto& [key, text] : find_host_access(resource, desired.find(name), allowed)) {
      forbidden.push_back(place + name.value + ": only an admin may use " + text);
    }
  }

  static ExpansionSize size_after(const Declarations& requested, const Desired& desired) {
    ExpansionSize size;
    std::set<ResourceName> replaced;
    for (const Resource& resource : requested.resources) {
      size.add(resource);
      replaced.insert(resource.name);
    }
    for (const auto& [name, stored] : desired.resources()) {
      if (!replaced.contains(name)) size.add(*stored.resource);
    }
    return size;
  }
};

using CatalogValues = std::map<std::string, std::optional<std::string>>;

// Makes the renames in `catalog`, and returns their changes.
CatalogValues store_renames(const Leader& leader, const Admission& admission,
                            election::Catalog& catalog) {
  CatalogValues values;
  for (const Rename& rename : admission.renames) {
    backup::FormerName backups;
    backups.set_name(rename.from.value);
    backups.set_cluster(leader.backups().cluster_id());
    backups.set_until(leader.backups().make_job({}, jobs::BACKUP, {}, {}).sequence());
    auto changes = rename_in_catalog(catalog, rename, admission.cluster.desired, backups);
    for (auto& change : leader.desired().settlement_changes(rename.from))
      changes.push_back(std::move(change));
    for (const election::CatalogChange& change : changes) {
      values[change.key] = change.value;
      catalog.entries.erase(change.key);
      if (change.value) catalog.entries.emplace(change.key, *change.value);
    }
  }
  return values;
}

void store_declared(const Call& call, Leader& leader, const Admission& admission,
                    const ApplyAnswer& accepted) {
  const Declarations& requested = admission.requested;
  const Declared& made = admission.made;
  std::optional<election::Catalog> renamed;
  CatalogValues values;
  if (!admission.renames.empty())
    values = store_renames(leader, admission, renamed.emplace(call.cluster.committed()));
  const election::Catalog& catalog = renamed ? *renamed : call.cluster.committed();
  const BackupRecords backups = read_backup_records(catalog);
  std::vector<Revision> changed;
  for (std::size_t i = 0; i < made.resources.size(); ++i) {
    Resource resource = *made.resources[i].resource;
    const ResourceName old_name = std::exchange(resource.renamed_from, {});
    const ChangeRow& row = made.changes[i];
    for (auto& change : leader.desired().settlement_changes(resource.name)) {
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
    if (resource.ensure == Ensure::running && !leader.desired().maintenance().drained.empty()) {
      const auto left = disks_on_drained_hosts(leader.cluster(),
                                               old_name.value.empty() ? resource.name : old_name);
      if (!left.empty()) return call.answer(would_lose_disks(left));
    }
    if (const auto history =
            end_lineage(backups, admission.cluster, made.resources[i], requested.new_disks)) {
      values[backup_history_key(resource.name.value)] = history->SerializeAsString();
    }
    if (const auto files = made.type_files.find(resource.type_digest);
        files != made.type_files.end() && !leader.desired().type(resource.type_digest)) {
      values[type_key(resource.type_digest)] = encode_type_files(files->second);
    }
    changed.push_back({0,
                       wall_clock(),
                       call.request.user,
                       revision_change(requested, row),
                       {row.details().begin(), row.details().end()},
                       std::move(resource)});
  }
  if (!changed.empty()) {
    for (auto& change : revise(catalog, std::move(changed))) {
      values[change.key] = std::move(change.value);
    }
  }
  for (const InstanceName& name : admission.stops)
    values[instance_stop_key(name)] = call.request.user;
  std::vector<election::CatalogChange> changes;
  for (auto& [key, value] : values) changes.push_back({key, std::move(value)});
  write_changes(call, std::move(changes), accepted);
}

// A plan or an apply, from its declarations to its answer. Its pending callbacks keep it alive.
class Submission : public std::enable_shared_from_this<Submission> {
 public:
  Submission(Call call, bool dry_run)
      : call_(std::move(call)),
        dry_run_(dry_run),
        term_(call_.cluster.leader_term()),
        give_up_(call_.executor.now() + planning_limit) {}
  Submission(Call call, bool dry_run, ManifestSource source, Time give_up)
      : call_(std::move(call)),
        dry_run_(dry_run),
        term_(call_.cluster.leader_term()),
        give_up_(give_up),
        source_(std::make_shared<const ManifestSource>(std::move(source))) {
    is_large_ = true;  // The size of a text says nothing about what it has expanded to.
  }

  void parse(Leader& leader) {
    constexpr std::size_t large_body = 128 * 1024;
    if (dry_run_ && call_.request.body.empty()) return begin(leader, {});
    const auto parsed = std::make_shared<std::variant<Declarations, JsonError>>();
    is_large_ = call_.request.body.size() > large_body;
    compute_aside(
        call_, leader, lane(), give_up_,
        [parsed, body = std::move(call_.request.body)] { *parsed = read_declarations(body); },
        [self = shared_from_this(), parsed](Leader& still) {
          if (const auto* error = std::get_if<JsonError>(parsed.get()))
            return self->call_.answer(usage("invalid request body: " + error->text));
          self->begin(still, std::get<Declarations>(std::move(*parsed)));
        });
  }

  void begin(Leader& leader, Declarations declarations) {
    constexpr std::size_t large_history = 256 * 1024;
    declarations_ = std::move(declarations);
    is_large_ = is_large_ || Admission::size_after(declarations_, leader.desired()).is_large() ||
                Admission::size_after({}, leader.desired()).is_large() ||
                (!declarations_.rollback.empty() && call_.cluster.catalog_bytes() > large_history);
    admit(leader);
  }

 private:
  using Step = void (Submission::*)(Leader&);

  [[nodiscard]] Lane lane() const { return dry_run_ ? Lane::preview : Lane::change; }
  std::function<void(Leader&)> then(Step step) { return std::bind_front(step, shared_from_this()); }
  void later(Step step) {
    call_.executor.after(std::chrono::milliseconds(50), [self = shared_from_this(), step] {
      const Call& call = self->call_;
      Leader* leader = call.cluster.active_leader();
      if (leader == nullptr || call.cluster.leader_term() != self->term_)
        return call.answer(no_leader("the leader has changed; nothing was changed"));
      if (call.executor.now() < self->give_up_) return ((*self).*step)(*leader);
      call.answer(
          failure(429, "the leader is busy with other changes; nothing was changed", "try again"));
    });
  }

  void admit(Leader& leader) {
    std::function<std::string()> generate = [] { return random_id() + random_id(); };
    admission_ = std::make_shared<Admission>(Admission{
        declarations_, call_.request.identity, operator_allowances(call_.host.config()),
        leader.desired(),
        declarations_.rollback.empty() ? election::Catalog{} : call_.cluster.committed(),
        leader.cluster(), call_.cluster.addresses(), leader.wall_seconds(), std::move(generate),
        leader.upcoming_incarnation(), leader.backups().cluster_id(), source_});
    compute_aside(
        call_, leader, lane(), give_up_, [admission = admission_] { admission->run(); },
        then(&Submission::judge));
  }

  // Only the hosts' reports reveal that two names denote one disk, so the verdict waits for them.
  void await_reports(Leader& leader) {
    has_probed_ = true;
    leader.probe_storage(admission_->questions) ? later(&Submission::await_reports) : admit(leader);
  }

  void judge(Leader& leader) {
    if (!admission_->forbidden.empty()) {
      return call_.answer(
          failure(403,
                  "the manifest needs more than the role " +
                      role_name(call_.request.identity.role) + " allows; nothing was changed",
                  "ask an admin to apply it, or see the allowlist in docs/guides/security.md",
                  admission_->forbidden));
    }
    if (!has_probed_ && !admission_->questions.empty() &&
        leader.probe_storage(admission_->questions))
      return later(&Submission::await_reports);
    Declared& made = admission_->made;
    if (!made.errors.empty()) {
      return call_.answer(refused(dry_run_ ? "the manifest was rejected" : "nothing was changed",
                                  std::move(made.errors)));
    }
    std::vector<std::string> about_backups;
    for (const DesiredResource& desired : made.resources) {
      std::string missing = missing_repository(leader, *desired.resource);
      if (!missing.empty()) about_backups.push_back(std::move(missing));
    }
    const auto preview = [admission = admission_, view = view_, about_backups, dry_run = dry_run_,
                          after = std::make_shared<ClusterState>(leader.cluster(made.resources)),
                          hosts = call_.cluster.hosts()] {
      const Declared& admitted = admission->made;
      for (const InstanceName& name : admission->stops)
        after->stopped.emplace(name, admission->identity.user);
      view->Clear();
      if (dry_run) {
        *view = plan_view(cierzo::plan(*after), hosts);
        const bool has_effects = std::ranges::any_of(
            admitted.changes, [](const auto& change) { return !change.effects().empty(); });
        if (has_effects && view->actions().empty() && view->blocked().empty())
          view->set_summary("no action is due yet");
        add_lab_capacity(*after, admitted.resources, *view);
        for (const DesiredResource& one : admitted.resources) {
          if (one.resource->imported_from.empty() || one.instances.empty()) continue;
          (*view->mutable_imported()->mutable_names())[one.resource->name.value] =
              one.instances.front().name.value;
        }
      }
      append(*view->mutable_warnings(), admitted.warnings);
      append(*view->mutable_warnings(),
             cluster_warnings(std::move(*after), admitted.resources, about_backups));
      append(*view->mutable_changes(), admitted.changes);
    };
    compute_aside(call_, leader, lane(), give_up_, preview,
                  then(dry_run_ ? &Submission::reply : &Submission::store));
  }

  void reply(Leader& leader) {
    reply_aside(call_, leader, lane(), give_up_, [view = view_] { return to_json(*view); });
  }

  // The admission is valid only while the stored resources are the ones that it has seen.
  void store(Leader& leader) {
    if (call_.catalog.is_writing()) return later(&Submission::store);
    const auto is_same = [](const auto& a, const auto& b) {
      return a.second.resource == b || *a.second.resource == *b;
    };
    if (!std::ranges::equal(leader.desired().resources(), admission_->seen, is_same))
      return later(&Submission::admit);
    if (auto busy = find_jobs_in_the_way(admission_->renames, leader.jobs().records());
        !busy.empty()) {
      return call_.answer(refused("nothing was changed", std::move(busy)));
    }
    ApplyAnswer accepted = accepted_answer();
    *accepted.mutable_warnings() = view_->warnings();
    *accepted.mutable_changes() = view_->changes();
    store_declared(call_, leader, *admission_, accepted);
  }

  Call call_;
  const bool dry_run_;
  const std::optional<Term> term_;
  const Time give_up_;
  const std::shared_ptr<const ManifestSource> source_{};
  Declarations declarations_;
  bool is_large_ = false, has_probed_ = false;
  std::shared_ptr<Admission> admission_;
  const std::shared_ptr<PlanView> view_ = std::make_shared<PlanView>();
};

}  // namespace

void plan_manifests(const Call& call, Leader* leader) {
  std::make_shared<Submission>(call, true)->parse(*leader);
}

void apply_manifests(const Call& call, Leader* leader) {
  std::make_shared<Submission>(call, false)->parse(*leader);
}

void admit_declarations(const Call& call, Leader& leader, Declarations declarations, bool dry_run) {
  std::make_shared<Submission>(call, dry_run)->begin(leader, std::move(declarations));
}

void admit_manifest(const Call& call, Leader& leader, Declarations declarations,
                    ManifestSource source, bool dry_run, Time give_up) {
  std::make_shared<Submission>(call, dry_run, std::move(source), give_up)
      ->begin(leader, std::move(declarations));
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
  view.set_time(wall_clock());
  view.set_software(CIERZO_VERSION);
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
  }
  answer_aside(call, Lane::change,
               [view, resources = leader.desired().resources(),
                stopped = leader.desired().stopped_instances(),
                catalog = call.cluster.committed()]() mutable {
                 Declarations all;
                 for (const auto& [name, desired] : resources) {
                   if (desired.resource->ensure == Ensure::absent)
                     continue;  // It is being deleted.
                   Resource resource = *desired.resource;
                   resource.leaving.clear();
                   resource.removed.clear();
                   all.types[resource.type_digest] = desired.type->files;
                   all.resources.push_back(std::move(resource));
                   if (const auto* text = find_value(catalog.entries, manifest_key(name)))
                     all.manifests[name.value] = *text;
                   for (const Instance& one : desired.instances) {
                     if (stopped.contains(one.name)) all.stopped.insert(one.name.value);
                   }
                 }
                 for (const std::string& record : notify_target_records(catalog))
                   view.add_notify_targets()->ParseFromString(record);
                 *view.mutable_declared() = to_request(all);
                 return ApiResponse{200, to_json(view)};
               });
}

}  // namespace cierzo::api
