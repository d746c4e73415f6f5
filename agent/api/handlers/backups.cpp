// The requests of `agentctl backup`. A handler that needs the repository answers with `pending`
// until its query has ended, so that no change begins long after its request.
// (rule 10: leader lease check)
#include <algorithm>

#include "agent/api/child.hpp"
#include "agent/api/handlers/admission.hpp"
#include "agent/api/handlers/changes.hpp"
#include "agent/api/jobs/collisions.hpp"
#include "agent/api/jobs/restore_decision.hpp"
#include "agent/api/jobs/submit.hpp"
#include "agent/api/route_table.hpp"
#include "agent/leader/backup/assignment.hpp"
#include "agent/leader/backup/coordinator.hpp"
#include "agent/worker/storage_monitor.hpp"
#include "manifests/ascii.hpp"
#include "manifests/join.hpp"
#include "manifests/text_file.hpp"
#include "resources/backup/directory.hpp"
#include "resources/backup/inventory.hpp"
#include "resources/backup/policy.hpp"
#include "resources/backup/rename.hpp"
#include "resources/common/digest.hpp"
#include "resources/common/lookup.hpp"
#include "resources/desired/desired.hpp"
#include "resources/desired/quarantine.hpp"
#include "resources/schema/new_vm/copy_addresses.hpp"

namespace cierzo::api {
namespace {

constexpr std::size_t repositories_max = 32, query_hosts_max = 3;
constexpr std::size_t extracted_path_bytes_max = 1024;
constexpr std::size_t job_name_bytes_max = 255, backup_job_bytes_max = 32 * 1024;

BackupAnswer backup_answer(const std::string& message) {
  BackupAnswer answer;
  answer.set_message(message);
  return answer;
}

void answer_pending(const Call& call) {
  BackupAnswer answer;
  answer.set_pending(true);
  call.reply(answer);
}

// The functions that return a pointer or an optional answer the call when they return none.

const backup::Repository* find_repository(const Call& call, const Leader& leader, std::string name,
                                          const std::string& resource = {}) {
  const auto& all = leader.backups().records().repositories;
  const DesiredResource* declared = leader.desired().find({resource});
  if (name.empty() && declared)
    name = declared->resource->backup.value_or(BackupPolicy{}).repository;
  if (name.empty() && all.size() == 1) name = all.begin()->first;
  if (const auto found = all.find(name); found != all.end()) return &found->second;
  const std::string names =
      manifests::join(all, ", ", [](const auto& entry) { return entry.first; });
  call.answer(failure(name.empty() && !all.empty() ? 400 : 404,
                      !name.empty() ? "there is no repository " + name
                      : all.empty() ? "there is no backup repository"
                                    : "there are several repositories",
                      all.empty() ? "add one with: agentctl backup repo add NAME URL"
                                  : "choose one of " + names + " with --repo"));
  return nullptr;
}

const DesiredResource* find_backed_up(const Call& call, const Leader& leader,
                                      const std::string& name) {
  if (leader.desired().quarantined().contains({name})) {
    call.answer(refused(name + " is quarantined", {}, quarantine_advice(name)));
    return nullptr;
  }
  const DesiredResource* found = leader.desired().find({name});
  if (found && found->resource->ensure != Ensure::absent) return found;
  call.answer(not_found("there is no resource " + name, "list the resources: agentctl status"));
  return nullptr;
}

// The ID covers the whole task, so that one request can never get the result of another.
jobs::Task make_query(jobs::Kind kind, const backup::Repository& repository,
                      const std::string& request_id, const BackupRequest& request = {}) {
  jobs::Task task;
  task.set_id(sha256_of({request_id, kind_name(kind), repository.url(), repository.password(),
                         request.resource(), request.instance(), request.id()})
                  .substr(0, 32));
  task.set_kind(kind);
  *task.mutable_repository() = repository;
  task.set_resource(request.resource());
  task.set_only_instance(request.instance());
  task.set_backup(request.id());
  return task;
}

bool has_request_id(const Call& call, const std::string& id) {
  if (id.empty()) call.answer(usage("the request needs a random `request_id`"));
  return !id.empty();
}

// All routes share one message, and one that has no preview must not act on a request for it.
bool lacks_dry_run(const Call& call, const BackupRequest& request) {
  if (request.dry_run()) call.answer(usage("this request does not support `dry_run`"));
  return !request.dry_run();
}

// Returns the result once the task has ended, even if it has failed. One host may lack the mount of
// the repository, so the next one repeats a failed task. The error names the hosts.
std::optional<jobs::Status> await_query(const Call& call, Leader& leader, jobs::Task task) {
  std::vector<HostId> hosts = backup_hosts(leader.cluster());
  if (hosts.empty())
    return call.finish(
        refused("no host with a hypervisor is online", {}, "see: agentctl host list"));
  // A second attempt to create a repository could leave two.
  hosts.resize(std::min(hosts.size(), task.kind() == jobs::INIT ? 1 : query_hosts_max));
  const std::string id = task.id();
  set_former_names(task, leader.backups().records());
  std::map<std::string, std::vector<std::string>> failed;  // The hosts, by their error.
  for (const HostId host : hosts) {
    task.set_id(id + "-" + std::to_string(host.value));
    const jobs::Status* result = leader.jobs().run_query_task(host, task);
    if (result == nullptr) {
      answer_pending(call);
      return std::nullopt;
    }
    if (result->state() == jobs::SUCCEEDED) return *result;
    failed[result->message()].push_back(leader.host_name(host));
  }
  jobs::Status failure;
  failure.set_state(jobs::FAILED);
  failure.set_message(manifests::join(failed, ". Also ", [](const auto& entry) {
    return "on " + manifests::join(entry.second, ", ") + ": " + entry.first;
  }));
  return failure;
}

std::optional<jobs::Status> await_success(const Call& call, Leader& leader, jobs::Task task) {
  auto result = await_query(call, leader, std::move(task));
  if (!result || result->state() == jobs::SUCCEEDED) return result;
  return call.finish(refused(result->message(), {}));
}

// Answers a request whose query has failed. The status of a task has no kind of failure, so a
// listing decides whether the backup is absent. A damaged repository proves no absence.
void answer_failed_query(const Call& call, Leader& leader, const backup::Repository& repository,
                         BackupRequest request, const std::string& error, const std::string& hint) {
  request.clear_instance();
  const auto listing =
      await_query(call, leader, make_query(jobs::LIST, repository, request.request_id(), request));
  if (!listing) return;
  const auto is_requested = [&](const backup::Listed& listed) {
    return request.id().empty() || listed.id() == request.id();
  };
  const bool is_absent = listing->state() == jobs::SUCCEEDED && listing->warnings().empty() &&
                         std::ranges::none_of(listing->backups(), is_requested);
  call.answer(failure(is_absent ? 404 : 409, error, hint));
}

void add_rows(const Leader& leader, const std::string& repository, const jobs::Status& result,
              BackupAnswer& answer) {
  const auto& histories = leader.backups().records().histories;
  answer.mutable_warnings()->MergeFrom(result.warnings());
  for (const backup::Listed& listed : result.backups()) {
    BackupRow& row = *answer.add_backups();
    row.set_id(listed.id());
    row.set_resource(listed.resource());
    row.set_repository(repository);
    row.set_created_at(format_wall_time(listed.time()));
    *row.mutable_instances() = listed.instances();
    row.set_size_bytes(to_number(listed.bytes()));
    row.set_frozen(listed.frozen());
    if (listed.verified_at() != 0) row.set_verified_at(format_wall_time(listed.verified_at()));
    row.set_verification_failed(listed.verification_failed());
    row.set_other_cluster(listed.cluster() != leader.backups().cluster_id());
    row.set_cluster(listed.cluster());
    row.set_origin(listed.origin());
    row.set_manual(listed.manual());
    row.set_only_instance(listed.only_instance());
    *row.mutable_missing() = listed.missing();
    const backup::History* history = find_value(histories, listed.resource());
    row.set_predecessor(!row.other_cluster() &&
                        leader.desired().find_declared({listed.resource()}) != nullptr &&
                        (history == nullptr || history->lineage() != listed.lineage()));
  }
}

// A repeated request gives the same ID, and so finds its job.
jobs::Job job_of(const Call& call, const Leader& leader, jobs::Kind kind,
                 const BackupRequest& request, const std::string& repository) {
  const std::string seed =
      request.request_id().empty() ? call.host.random_id() : request.request_id();
  jobs::Job job = leader.backups().make_job(sha256_of({seed, kind_name(kind), request.resource()}),
                                            kind, request.resource(), repository);
  job.set_user(call.request.user);
  job.set_is_by_limited_token(!call.request.identity.resources.empty());
  job.set_only_instance(request.instance());
  return job;
}

void submit_backup_job(const Call& call, const Leader& leader, const jobs::Job& job,
                       BackupAnswer answer = {}) {
  // The catalog keeps the record of a job after its end.
  const jobs::BackupJob& details = job.backup();
  const auto is_long = [](const std::string& name) { return name.size() > job_name_bytes_max; };
  if (is_long(job.resource()) || is_long(job.only_instance()) || is_long(details.id()) ||
      details.ByteSizeLong() > backup_job_bytes_max)
    return call.answer(usage("a name, an ID or the list of confirmed backups is too long"));
  if ((job.resource() + job.only_instance() + details.id()).find_first_of("\n\r") !=
      std::string::npos)
    return call.answer(usage("a name or an ID contains a line break"));
  submit_job(call, leader, job, [&](const JobRow& row) {
    *answer.mutable_job() = row;
    return to_json(answer);
  });
}

// ---- Repositories

std::vector<std::string> users_of(const Leader& leader, const std::string& repository) {
  std::vector<std::string> names;
  for (const auto& [name, desired] : leader.desired().declared()) {
    const auto& policy = desired.resource->backup;
    if (policy && policy->repository == repository) names.push_back(name.value);
  }
  return names;
}

std::string read_repository(const RepositoryChange& change, const backup::Repository* stored,
                            backup::Repository& repository) {
  std::string error;
  const std::string url = normalize_repository_url(change.url(), error);
  if (!is_repository_name(change.name()))
    return "a name must consist of at most 40 letters, digits, hyphens and underscores";
  if (!error.empty()) return error;
  if (stored && stored->url() != url) {
    return "repository " + change.name() + " has the address " + stored->url() +
           "; remove it first, or choose another name";
  }
  if (stored) repository = *stored;
  repository.set_name(change.name());
  repository.set_url(url);
  if (!stored || !change.password_generated()) repository.set_password(change.password());
  if (repository.password().empty() || repository.password().contains('\0'))
    return "the password must not be empty or contain a NUL";
  for (const auto& [key, value] : change.credentials()) {
    const bool is_known = is_rest_url(url) ? key == rest_user_key || key == rest_password_key
                                           : key.starts_with("AWS_") && !key.contains('=');
    if (!is_known)
      return key + " is not a setting of " + (is_rest_url(url) ? "a REST server" : "S3");
    (*repository.mutable_credentials())[key] = value;
  }
  const std::uint64_t rate = to_integer(change.rate_bytes_per_second());
  if (rate != 0 && rate < 1024) return "the rate must be at least 1 KiB per second";
  if (change.has_rate_bytes_per_second()) repository.set_rate(rate);
  return {};
}

// Returns why the directory is not fit for a new repository, or an empty string. It returns none
// while the hosts are looking. The first host leaves a marker for the others, and removes it again.
std::optional<std::string> await_directory_check(Leader& leader, const std::vector<HostId>& hosts,
                                                 const backup::Repository& repository,
                                                 const std::string& request_id) {
  using Check = backup::DirectoryCheck;
  const auto run = [&](HostId host, Check::Step step) {
    jobs::Task task = make_query(jobs::PROBE, repository, request_id);
    task.mutable_check()->set_step(step);
    task.mutable_check()->set_marker(task.id());
    task.set_id(task.id() + "-" + std::to_string(step) + "-" + std::to_string(host.value));
    return leader.jobs().run_query_task(host, task);
  };
  std::vector<DirectorySight> sights;
  for (const HostId host : hosts) {
    const jobs::Status* seen = run(host, host == hosts.front() ? Check::MARK : Check::LOOK);
    if (seen == nullptr && host == hosts.front()) return std::nullopt;
    if (seen == nullptr) continue;
    const backup::Directory& found = seen->directory();
    const std::string error = seen->state() != jobs::SUCCEEDED ? seen->message()
                              : seen->has_directory()          ? ""
                                                               : "its agent is too old for that";
    sights.push_back({leader.host_name(host), error, found.is_local(), found.config(),
                      found.has_marker(), found.is_on_local_file_system()});
  }
  if (sights.size() < hosts.size() || run(hosts.front(), Check::UNMARK) == nullptr)
    return std::nullopt;
  return find_directory_problem(repository.url(), sights);
}

// Like await_success(). The password of a repository from format level 1 can begin with the byte
// order mark of its file, which nobody can type. `repository` then gets that password.
std::optional<jobs::Status> await_opening(const Call& call, Leader& leader, jobs::Kind kind,
                                          backup::Repository& repository,
                                          const std::string& request_id) {
  auto plain = await_query(call, leader, make_query(kind, repository, request_id));
  if (!plain || plain->state() == jobs::SUCCEEDED) return plain;
  if (plain->message().contains(wrong_password_problem)) {
    repository.mutable_password()->insert(0, manifests::byte_order_mark);
    auto marked = await_query(call, leader, make_query(jobs::LIST, repository, request_id));
    if (!marked || marked->state() == jobs::SUCCEEDED) return marked;
  }
  return call.finish(refused(plain->message(), {}));
}

// One host opens or creates the repository. The others must then find it, or their backups fail.
void add_repository(const Call& call, Leader& leader, const RepositoryChange& change) {
  const auto& all = leader.backups().records().repositories;
  const backup::Repository* stored = find_value(all, change.name());
  backup::Repository repository;
  if (const std::string error = read_repository(change, stored, repository); !error.empty())
    return call.answer(refused(error, {}));
  if (!stored && all.size() >= repositories_max)
    return call.answer(refused("there are too many repositories", {}, "remove one first"));
  const std::vector<HostId> hosts = backup_hosts(leader.cluster());
  const bool is_directory = repository.url().starts_with('/');
  if (!stored && is_directory && !change.allow_local() && !hosts.empty()) {
    const auto problem = await_directory_check(leader, hosts, repository, change.request_id());
    if (!problem) return answer_pending(call);
    if (!problem->empty()) {
      return call.answer(refused(
          *problem + nothing_created, {},
          "mount the same NAS there on every host or, if this is meant, add --allow-local"));
    }
  }
  // A repository that has vanished must not be replaced by an empty one in its mount point.
  const jobs::Kind open = stored ? jobs::LIST : jobs::INIT;
  const auto opened = await_opening(call, leader, open, repository, change.request_id());
  if (!opened) return;
  const std::string subject = "repository " + change.name();
  // If a generated password fits, an earlier leader has created the repository for this request.
  const bool created = opened->created() || (!stored && change.password_generated());
  BackupAnswer answer = backup_answer(subject + (stored    ? " is up to date"
                                                 : created ? " was created at " + repository.url()
                                                           : " was added"));
  answer.set_created(created);
  if (repository.password().starts_with(manifests::byte_order_mark)) {
    answer.add_warnings(
        "its password begins with a byte order mark, so restic itself opens it only "
        "with: RESTIC_PASSWORD=$'\\xef\\xbb\\xbf'PASSWORD. Use that once for `restic key add`");
  }
  if (opened->append_only()) {
    *answer.mutable_message() +=
        "\nIt is append-only, so `keep` has no effect. Run prune-backups on its server; see "
        "\"Append-only repositories\" in docs/guides/backups.md";
  } else if (!stored && is_rest_url(repository.url())) {
    answer.add_warnings("the hosts can delete from it; start its server with --append-only");
  }
  bool pending = false;
  // The first host has opened a new repository, but any host may have opened a stored one.
  for (std::size_t i = stored ? 0 : 1; i < hosts.size(); ++i) {
    const std::string name = leader.host_name(hosts[i]);
    const jobs::Status* seen = leader.jobs().run_query_task(
        hosts[i], make_query(jobs::LIST, repository, change.request_id() + name));
    pending = pending || seen == nullptr;
    if (seen == nullptr || seen->state() != jobs::FAILED) continue;
    answer.add_warnings("backups of the VMs on " + name + " will fail: " + seen->message());
  }
  if (pending) return answer_pending(call);
  const ClusterState cluster = leader.cluster();
  for (const HostView& host : cluster.hosts) {
    if (!stored && is_directory && !std::ranges::contains(hosts, host.id))
      answer.add_warnings(host.name + " is offline; make sure that it has the directory too");
  }
  if (change.allow_local() && call.cluster.format_level() >= incomplete_backups_level)
    repository.set_allow_local(true);
  store_changes(call, {{repository_key(change.name()), repository.SerializeAsString()}},
                to_json(answer));
}

// ---- Restore

// Returns a hint if `name` is a role or a seat, or else an empty string.
std::string single_instance_hint(const std::string& name) {
  const std::size_t slash = name.find('/');
  if (slash == name.npos) return {};
  return "name a resource or one of its instances; see: agentctl status " + name.substr(0, slash);
}

using MakeRestoreInput = std::function<RestoreInput(Leader&)>;

// Stores a resource that does not exist yet together with its restore, and answers with the job.
void restore_as_new(const Call& call, RestoreInput input, std::string declaration, Time give_up) {
  Call inner = call;
  inner.answer = call.guard([call, id = input.job.id()](const ApiResponse& response) {
    if (response.status != 200) return call.answer(response);
    const Leader* leader = call.cluster.active_leader();
    const jobs::Job* job = leader ? find_value(leader->jobs().records(), id) : nullptr;
    if (job == nullptr) return answer_pending(call);
    auto answer = std::get<BackupAnswer>(from_json<BackupAnswer>(response.body));
    *answer.mutable_job() = job_row(*leader, *job);
    call.reply(answer);
  });
  admit_composed(inner,
                 std::bind_front(declare_and_restore, std::move(input), std::move(declaration)),
                 false, give_up);
}

void finish_restore(const Call& call, const MakeRestoreInput& make_input, bool dry_run,
                    Time give_up, Leader& leader, Verdict verdict) {
  if (verdict.response.status != 200) return call.answer(verdict.response);
  auto answer = std::get<BackupAnswer>(from_json<BackupAnswer>(verdict.response.body));
  if (answer.pending() && !dry_run)
    return restore_as_new(call, make_input(leader), std::move(verdict.next), give_up);
  if (answer.pending()) {
    answer.clear_pending();
    Call inner = call;
    inner.answer = [call, answer](const ApiResponse& response) {
      response.status == 200 ? call.reply(answer) : call.answer(response);
    };
    return admit_declarations(inner, std::move(verdict.next), true, give_up);
  }
  if (dry_run) return call.reply(answer);
  jobs::Job job;
  if (!job.ParseFromString(verdict.next))
    return call.answer(refused("the backup has a name that is not valid", {}));
  submit_backup_job(call, leader, job, answer);
}

// Answers the call if the path is invalid. `names` are the other texts that locate it.
bool accept_guest_path(const Call& call, const std::string& path, const std::string& names) {
  if (path.starts_with('/') && std::ranges::none_of(path, manifests::is_control) &&
      path.size() + names.size() <= extracted_path_bytes_max)
    return true;
  call.answer(
      usage("the path must be absolute, at most 1 KiB long, and without control characters"));
  return false;
}

// Returns what the removal of the repository would do to the open jobs.
JobMeeting meet_jobs_of_repository(const Leader& leader, const std::string& name) {
  return meet_open_jobs({{.uses = Use::removes_repository, .object = name}},
                        leader.jobs().records(), "repository " + name + " is in use");
}

}  // namespace

void list_repositories(const Call& call, Leader& leader) {
  RepositoriesView view;
  for (const auto& [name, repository] : leader.backups().records().repositories) {
    RepositoryRow& row = *view.add_repositories();
    row.set_name(name);
    row.set_url(repository.url());
    row.set_rate_bytes_per_second(to_number(repository.rate()));
    const bool has_policy = is_rest_url(row.url()) || row.url().starts_with("s3:");
    row.set_hosts_can_delete(has_policy ? "unknown" : "yes");
    append(*row.mutable_resources(), users_of(leader, name));
  }
  call.reply(view);
}

void change_repository(const Call& call, Leader& leader, const RepositoryChange& change) {
  const std::string& name = change.name();
  if (!has_request_id(call, change.request_id())) return;
  if (change.dry_run() && change.action() != "unlock")
    return call.answer(usage("`dry_run` needs the action unlock"));
  if (change.action() == "add") return add_repository(call, leader, change);
  const std::set<std::string> actions{"unlock", "password"};
  if (name.empty() || !actions.contains(change.action()))
    return call.answer(usage("the request needs a name, and the action add, unlock or password"));
  const backup::Repository* repository = find_repository(call, leader, name);
  if (repository == nullptr) return;
  if (change.action() == "password") {
    BackupAnswer answer;
    answer.set_password(repository->password());
    return call.reply(answer);
  }
  if (const JobMeeting met = meet_jobs_of_repository(leader, name); !met)
    return call.answer(met.error());
  if (change.dry_run())
    return call.reply(backup_answer("all locks of repository " + name + " would be removed"));
  if (await_success(call, leader, make_query(jobs::UNLOCK, *repository, change.request_id())))
    call.reply(backup_answer("repository " + name + " is unlocked"));
}

void remove_repository(const Call& call, Leader& leader, const BackupRequest& request) {
  const std::string& name = request.repository();
  const backup::Repository* repository = find_repository(call, leader, name);
  if (repository == nullptr) return;
  const JobMeeting met = meet_jobs_of_repository(leader, name);
  if (!met) return call.answer(met.error());
  if (const auto users = users_of(leader, name); !users.empty()) {
    return call.answer(refused(manifests::join(users, ", ") + " is backed up to " + name, {},
                               "change `backup` in the manifest first"));
  }
  BackupAnswer answer =
      backup_answer("repository " + name +
                    (request.dry_run() ? " would be removed; its backups would remain at "
                                       : " was removed; its backups remain at ") +
                    repository->url());
  append(*answer.mutable_warnings(), *met);
  if (request.dry_run()) return call.reply(answer);
  store_changes(call, {{repository_key(name), std::nullopt}}, to_json(answer));
}

void probe_repository(const Call& call, Leader& leader, const BackupRequest& request) {
  if (!has_request_id(call, request.request_id())) return;
  const backup::Repository* repository = find_repository(call, leader, request.repository());
  if (repository == nullptr) return;
  const auto result =
      await_success(call, leader, make_query(jobs::PROBE, *repository, request.request_id()));
  if (!result) return;
  BackupAnswer answer;
  answer.set_append_only(result->append_only());
  call.reply(answer);
}

// Without a name it lists all repositories, and one that fails does not hide the others.
void list_backups(const Call& call, Leader& leader, const BackupRequest& request) {
  if (!has_request_id(call, request.request_id())) return;
  const auto& all = leader.backups().records().repositories;
  const bool wants_all = request.repository().empty() && all.size() > 1;
  const backup::Repository* only = nullptr;
  if (!wants_all && !(only = find_repository(call, leader, request.repository()))) return;
  BackupAnswer answer;
  for (const auto& [name, repository] : all) {
    if (only && only != &repository) continue;
    const jobs::Task task = make_query(jobs::LIST, repository, request.request_id(), request);
    const auto result = (only ? await_success : await_query)(call, leader, task);
    if (!result) return;
    if (result->state() == jobs::FAILED) answer.add_warnings(result->message());
    add_rows(leader, name, *result, answer);
  }
  call.reply(answer);
}

void create_backup(const Call& call, Leader& leader, const BackupRequest& request) {
  if (!lacks_dry_run(call, request)) return;
  const DesiredResource* desired = find_backed_up(call, leader, request.resource());
  if (desired == nullptr) return;
  const std::string& only = request.instance();
  if (!only.empty() && !find_instance(*desired, only)) {
    return call.answer(not_found(request.resource() + " has no instance " + only,
                                 "see: agentctl status " + request.resource()));
  }
  const auto* repository = find_repository(call, leader, request.repository(), request.resource());
  if (repository == nullptr) return;
  jobs::Job job = job_of(call, leader, jobs::BACKUP, request, repository->name());
  // The only instance that is backed up stands for its resource.
  const std::set<RoleName> roles = desired->resource->backup.value_or(BackupPolicy{}).roles;
  const auto is_as_usual = [&](const Instance& instance) {
    return is_backed_up(instance, roles) == (instance.name.value == only);
  };
  if (std::ranges::all_of(desired->instances, is_as_usual)) job.clear_only_instance();
  if (request.full()) job.mutable_backup()->set_full_reason("that was requested");
  submit_backup_job(call, leader, job);
}

// The resource need not be declared, because the backup has its declaration.
void request_verification(const Call& call, Leader& leader, const BackupRequest& request) {
  if (!lacks_dry_run(call, request)) return;
  if (request.resource().empty()) return call.answer(usage("the request needs a resource"));
  const auto* repository = find_repository(call, leader, request.repository(), request.resource());
  if (repository == nullptr) return;
  jobs::Job job = job_of(call, leader, jobs::VERIFY, request, repository->name());
  job.mutable_backup()->set_id(request.id());
  submit_backup_job(call, leader, job);
}

void restore_backup(const Call& call, Leader& leader, const BackupRequest& request) {
  if (!has_request_id(call, request.request_id())) return;
  if (request.resource().empty()) return call.answer(usage("the request needs a resource"));
  const auto* repository = find_repository(call, leader, request.repository(), request.resource());
  if (repository == nullptr) return;
  if (const std::string error = copy_name_error(request.name());
      !request.name().empty() && !error.empty())
    return call.answer(invalid_fields({{"name", error}}));
  const bool is_in_place = request.name().empty() && leader.desired().find({request.resource()});
  if (!request.instance().empty() && !is_in_place) {
    return call.answer(
        refused("one instance can be restored only into its own resource", {},
                "a copy has all instances, so name the resource instead: " + request.resource()));
  }
  const auto found = await_query(
      call, leader, make_query(jobs::INSPECT, *repository, request.request_id(), request));
  if (!found) return;
  if (found->state() != jobs::SUCCEEDED) {
    return answer_failed_query(call, leader, *repository, request, found->message(),
                               single_instance_hint(request.resource()));
  }
  const MakeRestoreInput make_input = [call, request, found,
                                       from = repository->name()](Leader& now) {
    const jobs::Job job = job_of(call, now, jobs::RESTORE, request, from);
    RestoreInput input{request,
                       *found,
                       {},
                       job,
                       now.jobs().records().contains(job.id()),
                       now.cluster(),
                       {},
                       operator_allowances(call.host.config(), call.cluster.addresses()),
                       call.request.identity.role,
                       now.wall_seconds(),
                       call.cluster.addresses(),
                       now.backups().records(),
                       call.host.random_id()};
    add_rows(now, from, *found, input.rows);
    for (const BackupRow& row : input.rows.backups()) {
      if (!row.predecessor()) continue;
      input.rows.add_warnings("backup " + row.id() + " is from before " + row.resource() +
                              " was deleted or lost a disk, so it may be that of an earlier "
                              "resource with this name");
    }
    for (const auto& [name, known] : now.backups().records().repositories)
      input.repositories.insert(name);
    return input;
  };
  const auto prepare = [make_input](Leader& now) -> Decide {
    return [input = make_input(now)](const election::Catalog&) { return decide_restore(input); };
  };
  const Time give_up = call.executor.now() + planning_limit;
  decide_in_child(call,
                  {Lane::change, give_up, prepare,
                   std::bind_front(finish_restore, call, make_input, request.dry_run(), give_up)});
}

void begin_extraction(const Call& call, Leader& leader, const BackupRequest& request) {
  if (!lacks_dry_run(call, request)) return;
  const std::string path = request.browse() ? "/" : request.path();
  if (request.resource().empty()) return call.answer(usage("the request needs a resource"));
  if (!accept_guest_path(call, path, request.instance() + request.volume() + request.partition()))
    return;
  const auto* repository = find_repository(call, leader, request.repository(), request.resource());
  if (repository == nullptr) return;
  const ClusterState cluster = leader.cluster();
  const HostView* host = find_by(cluster.hosts, &HostView::name, request.host());
  if (host == nullptr) {
    if (std::ranges::count(call.cluster.hosts(), request.host(), &HostFacts::name) == 0)
      return call.answer(
          not_found("there is no host " + request.host(), "see: agentctl host list"));
    return call.answer(refused(request.host() + " is a witness and reads no backups", {},
                               "use agentctl or the web console of a host that runs VMs"));
  }
  jobs::Job job = job_of(call, leader, jobs::EXTRACT, request, repository->name());
  job.mutable_backup()->set_id(request.id());
  job.add_parts()->set_host(host->id.value);
  backup::Extraction& extraction = *job.mutable_backup()->mutable_extraction();
  extraction.set_instance(request.instance());
  extraction.set_path(path);
  extraction.set_volume(request.volume());
  extraction.set_partition(request.partition());
  extraction.set_browse(request.browse());
  submit_backup_job(call, leader, job);
}

void list_backup_directory(const Call& call, const DirectoryRequest& request) {
  const std::string path = request.path().empty() ? "/" : request.path();
  if (!accept_guest_path(
          call, path,
          request.instance() + request.volume() + request.partition() + request.filter()))
    return;
  if (auto json = call.host.ask_task(call.target.name + ".0", request.SerializeAsString()))
    return call.answer({200, std::move(*json)});
  DirectoryView none;
  none.set_pending(!request.close());
  call.reply(none);
}

// Without an ID, the policy selects the backups.
void delete_backup(const Call& call, Leader& leader, const BackupRequest& request) {
  const std::string& name = request.resource();
  const ClusterState cluster = leader.cluster();
  const DesiredResource* desired = find_declared(cluster, name);
  if (name.empty()) return call.answer(usage("the request needs a resource"));
  if (!request.instance().empty()) return call.answer(usage("pruning takes no `instance`"));
  if (request.id().empty() && desired == nullptr) {
    return call.answer(
        not_found("there is no resource " + name,
                  "to delete one of its backups, run: agentctl backup delete " + name + " ID"));
  }
  if (!request.id().empty() && (desired || leader.desired().unreadable().contains({name}))) {
    return call.answer(refused(name + " exists, so its policy decides which backups are kept", {},
                               "change `backup.keep`, and run: agentctl backup prune " + name));
  }
  const auto* repository = find_repository(call, leader, request.repository(), request.resource());
  if (repository == nullptr) return;
  if (!request.dry_run()) {
    jobs::Job job = job_of(call, leader, jobs::PRUNE, request, repository->name());
    job.mutable_backup()->set_id(request.id());
    job.mutable_backup()->set_all_clusters(request.all_clusters());
    *job.mutable_backup()->mutable_confirmed() = request.confirmed();
    return submit_backup_job(call, leader, job);
  }
  if (!has_request_id(call, request.request_id())) return;
  jobs::Task task = make_query(jobs::PRUNE, *repository, request.request_id(), request);
  if (desired != nullptr) set_keep_counts(task, *desired->resource);
  task.set_all_clusters(request.all_clusters());
  task.set_dry_run(true);
  const auto result = (request.id().empty() ? await_success : await_query)(call, leader, task);
  if (!result) return;
  if (result->state() != jobs::SUCCEEDED)
    return answer_failed_query(call, leader, *repository, request, result->message(), {});
  BackupAnswer answer;
  add_rows(leader, repository->name(), *result, answer);
  call.reply(answer);
}

void request_pruning(const Call& call, Leader& leader, const BackupRequest& request) {
  if (!request.id().empty())
    return call.answer(usage("pruning takes no `id`; use DELETE /v1/backups/ID"));
  delete_backup(call, leader, request);
}

}  // namespace cierzo::api
