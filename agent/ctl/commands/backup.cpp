// agentctl backup: repositories, and the jobs that create, verify, restore, extract and prune
// backups. A job belongs to the cluster, so it continues when agentctl is interrupted.
#include <algorithm>
#include <cstdlib>
#include <filesystem>

#include "agent/ctl/backup/addresses.hpp"
#include "agent/ctl/backup/file_receiver.hpp"
#include "agent/ctl/confirm.hpp"
#include "agent/ctl/guests/names.hpp"
#include "agent/ctl/job_follower.hpp"
#include "agent/ctl/manifest_loader.hpp"
#include "agent/ctl/output/format.hpp"
#include "agent/runtime/clock.hpp"
#include "manifests/lookalikes.hpp"
#include "resources/backup/directory.hpp"
#include "resources/backup/inventory.hpp"
#include "resources/backup/policy.hpp"
#include "resources/common/ipv4.hpp"
#include "resources/common/units.hpp"
#include "resources/model/image.hpp"

namespace cierzo::ctl {
namespace {

constexpr std::size_t password_bytes_max = 1024;
constexpr Duration backup_query_limit = std::chrono::minutes(10);

struct BackupOptions : WaitOptions {
  BackupOptions() { timeout = {}; }
  std::string resource, repository, id, name, first_address, url, password_file, rate, accept;
  std::string instance, source, destination, volume, partition;
  std::optional<std::string> copy_name;
  std::vector<std::string> addresses;
  bool yes = false, dry_run = false, all_clusters = false, full = false, allow_local = false;
};

// Repeats the request while the cluster is reading the repository. `ending` follows /v1/backups.
api::BackupAnswer ask_until_answered(Context& context, const std::string& method,
                                     const std::string& ending,
                                     const google::protobuf::Message& request) {
  Waiting waiting(context, backup_query_limit);
  do {
    auto answer = api_send<api::BackupAnswer>(context, method, "/v1/backups" + ending, request);
    if (!answer.pending()) return answer;
    waiting.overwrite("waiting for the repository");
  } while (waiting.again());
  throw Refusal{exit_outcome_unknown, "the repository did not respond"};
}

api::BackupRequest backup_request(const BackupOptions& options) {
  api::BackupRequest request;
  request.set_resource(options.resource);
  request.set_instance(options.instance);
  request.set_repository(options.repository);
  request.set_id(options.id);
  request.set_request_id(random_id());
  request.set_dry_run(options.dry_run);
  request.set_name(options.copy_name.value_or(""));
  request.set_accept(options.accept);
  request.set_first_address(options.first_address);
  request.set_all_clusters(options.all_clusters);
  request.set_full(options.full);
  add_address_pairs(request, options.addresses);
  return request;
}

// Returns true if a complete listing lacks the backup that the request names. Without an ID, any
// backup of the resource would do. A damaged or unreachable repository proves no absence.
bool is_backup_absent(Context& context, const api::BackupRequest& failed, const api::JobRow& job) {
  api::BackupRequest request;
  request.set_resource(failed.resource());
  request.set_repository(job.repository());
  request.set_request_id(random_id());
  const auto is_requested = [&](const api::BackupRow& backup) {
    return failed.id().empty() || backup.id() == failed.id();
  };
  try {
    const api::BackupAnswer listing = ask_until_answered(context, "GET", "", request);
    return listing.warnings().empty() && std::ranges::none_of(listing.backups(), is_requested);
  } catch (const Refusal&) {
    return false;
  }
}

// Throws unless a job that needs a stored backup succeeds. A job does not report the kind of its
// failure, so a listing decides between the statuses "failed" and "not found".
api::JobRow await_job_on_backup(Context& context, const api::BackupRequest& request,
                                JobFollower& follower) {
  const api::JobRow ended = follower.await_end();
  print_warnings(context, ended.warnings());
  if (ended.state() == api::JobState::succeeded) return ended;
  throw Refusal{is_backup_absent(context, request, ended) ? exit_not_found : exit_failed,
                ended.message(),
                ended.hint(),
                {ended.errors().begin(), ended.errors().end()}};
}

// Throws unless the job succeeds, or has been accepted with --no-wait. `needed` is the request of a
// job that needs a stored backup.
void finish_job(Context& context, const WaitOptions& options, api::BackupAnswer& answer,
                const api::BackupRequest* needed = nullptr) {
  api::JobRow& job = *answer.mutable_job();
  if (options.no_wait) {
    return answer.set_message("job " + job.id() + " was created; see: agentctl job list");
  }
  JobFollower follower(context, job, options.timeout);
  job = needed ? await_job_on_backup(context, *needed, follower) : follower.await_success();
  answer.set_message(job.message());
}

int print_message(Context& context, const api::BackupAnswer& answer) {
  return print_answer(context, answer, answer.message() + "\n");
}

int run_job(Context& context, const BackupOptions& options, const std::string& method,
            const std::string& ending, const std::vector<std::string>& confirmed = {}) {
  api::BackupRequest request = backup_request(options);
  request.mutable_confirmed()->Assign(confirmed.begin(), confirmed.end());
  api::BackupAnswer answer = ask_until_answered(context, method, ending, request);
  const bool needs_backup = ending == "/verify" || !request.id().empty();
  finish_job(context, options, answer, needs_backup ? &request : nullptr);
  return print_message(context, answer);
}

void confirm_backup_change(Context& context, const BackupOptions& options,
                           const std::string& effect, const std::string& question) {
  if (!options.yes) confirm_by_harm(context, Harm::data_loss, effect, question);
}

std::string show_backups(const api::BackupAnswer& answer) {
  std::vector<Row> rows;
  for (const api::BackupRow& backup : answer.backups()) {
    std::vector<std::string> notes;
    if (const auto& missing = backup.missing(); !missing.empty())
      notes.push_back("incomplete (" + describe_missing({missing.begin(), missing.end()}) + ")");
    if (!backup.only_instance().empty()) notes.push_back("only " + backup.only_instance());
    if (backup.manual()) notes.emplace_back("manual");
    if (!backup.frozen()) notes.emplace_back("not frozen");
    if (backup.predecessor()) notes.emplace_back("predecessor");
    if (backup.other_cluster())
      notes.push_back("other cluster " + describe_cluster(backup.cluster(), backup.origin()));
    rows.push_back({{backup.id()},
                    {backup.resource()},
                    {backup.repository()},
                    {backup.created_at()},
                    {size_text(backup.size_bytes())},
                    {backup.verification_failed()   ? "failed"
                     : backup.verified_at().empty() ? "no"
                                                    : "yes"},
                    {or_dash(join(notes, ", "))}});
  }
  return table({{"ID"}, {"RESOURCE"}, {"REPOSITORY"}, {"TIME"}, {"SIZE"}, {"VERIFIED"}, {"NOTES"}},
               rows);
}

// ---- Backups

// Splits the name of an instance into its resource and the instance.
BackupOptions with_resolved_name(const Context& context, BackupOptions options) {
  const Named named = look_up_name(context, options.resource);
  options.resource = named.resource;
  options.instance = named.part();
  return options;
}

int run_backup_create(Context& context, const BackupOptions& options) {
  return run_job(context, with_resolved_name(context, options), "POST", "");
}

int run_backup_verify(Context& context, const BackupOptions& options) {
  return run_job(context, with_resolved_name(context, options), "POST", "/verify");
}

int run_backup_list(Context& context, const BackupOptions& options) {
  const api::BackupRequest request = backup_request(with_resolved_name(context, options));
  const api::BackupAnswer answer = ask_until_answered(context, "GET", "", request);
  print_warnings(context, answer.warnings());
  print(context, answer,
        answer.backups().empty()
            ? "there are no backups" + prefixed(" of ", options.resource) + "\n"
            : show_backups(answer));
  return answer.warnings().empty() ? exit_done : exit_failed;
}

int run_backup_restore(Context& context, const BackupOptions& options) {
  // A request without a name replaces the disks of the original.
  if (options.copy_name == "") throw Refusal{exit_usage, "the name after --as must not be empty"};
  api::BackupRequest request = backup_request(with_resolved_name(context, options));
  request.set_dry_run(true);
  const api::BackupAnswer preview = ask_until_answered(context, "POST", "/restore", request);
  print_warnings(context, preview.warnings());
  if (options.dry_run) return print_dry_run(context, preview, preview.message() + "\n");
  confirm_backup_change(context, options, preview.message() + "\n", "Restore it?");
  request.set_dry_run(false);
  // A newer backup may have been made while the question was open.
  if (!options.yes) request.set_id(preview.backups(0).id());
  api::BackupAnswer answer = ask_until_answered(context, "POST", "/restore", request);
  finish_job(context, options, answer);
  if (options.no_wait) return print_message(context, answer);
  await_health_after(context, options, answer.job());
  return print_message(context, answer);
}

int run_backup_extract(Context& context, const BackupOptions& options) {
  const std::size_t slash = options.source.find('/');
  if (slash == std::string::npos || slash == 1 || (slash > 0 && options.source[slash - 1] != ':')) {
    throw Refusal{exit_usage,
                  "SOURCE must be /PATH or INSTANCE:/PATH, got '" + options.source + "'"};
  }
  if (options.destination.empty()) throw Refusal{exit_usage, "DESTINATION must not be empty"};
  api::BackupRequest request = backup_request(options);
  const Named named = look_up_name(context, options.resource);
  request.set_resource(named.resource);
  request.set_instance(named.instance);
  if (slash > 0)
    request.set_instance(single_instance(context, options.source.substr(0, slash - 1)));
  request.set_path(options.source.substr(slash));
  request.set_volume(options.volume);
  request.set_partition(options.partition);
  request.set_host(api_get<api::LocalHostView>(context, "/v1/host").name());
  std::string name = options.resource;  // For the root directory.
  for (const auto& part :
       std::filesystem::path(request.path()).lexically_normal().relative_path()) {
    if (!part.empty()) name = part.string();
  }
  FileReceiver receiver(options.destination, name);
  JobFollower job(context, ask_until_answered(context, "POST", "/extract", request).job());
  while (const auto piece = job.download()) receiver.add(*piece);
  const api::JobRow ended = await_job_on_backup(context, request, job);
  receiver.commit();
  api::ExtractionView view = receiver.view();
  *view.mutable_job() = ended;
  view.set_message(ended.message() + " to " + view.path());
  return print_answer(context, view, view.message() + "\n");
}

int run_backup_prune(Context& context, const BackupOptions& given) {
  BackupOptions options = given;
  options.resource = whole_resource(context, given.resource);
  const std::string method = options.id.empty() ? "POST" : "DELETE",
                    ending = options.id.empty() ? "/prune" : "/{id}";
  std::vector<std::string> confirmed;
  if (!options.yes || options.dry_run) {
    api::BackupRequest request = backup_request(options);
    request.set_dry_run(true);
    const api::BackupAnswer expired = ask_until_answered(context, method, ending, request);
    const std::string effect =
        expired.backups().empty() ? "no backup of " + options.resource + " has expired\n"
        : options.id.empty()      ? "these backups have expired:\n" + show_backups(expired)
                                  : "these backups will be deleted:\n" + show_backups(expired);
    if (options.dry_run) return print_dry_run(context, expired, effect);
    if (!expired.backups().empty())
      confirm_backup_change(context, options, effect, "Delete them permanently?");
    // More backups may expire before the job begins.
    for (const api::BackupRow& backup : expired.backups()) confirmed.push_back(backup.id());
    if (confirmed.empty()) confirmed.emplace_back("none");
  }
  if (!options.id.empty()) confirmed.clear();  // The ID names the only one.
  return run_job(context, options, method, ending, confirmed);
}

int run_backup_delete(Context& context, const BackupOptions& options) {
  // Without an ID, the request would prune the resource's backups.
  if (options.id.empty()) throw Refusal{exit_usage, "ID must not be empty"};
  return run_backup_prune(context, options);
}

// ---- Repositories

api::RepositoryChange repository_change(const std::string& action, const BackupOptions& options) {
  api::RepositoryChange change;
  change.set_action(action);
  change.set_name(options.name);
  change.set_request_id(random_id());
  return change;
}

void set_password(Context& context, const BackupOptions& options, api::RepositoryChange& change) {
  if (!options.password_file.empty()) {
    const std::string text = read_input(context, options.password_file, password_bytes_max);
    // restic trims its own password files in the same way.
    change.set_password(std::string(trimmed(text, " \t\r\n\v\f")));
    const std::string lookalike = manifests::describe_lookalike_around(change.password());
    if (lookalike.starts_with("hidden")) {  // restic trims only some of these.
      throw Refusal{exit_failed, options.password_file + ": " + lookalike + " around the password",
                    "retype it or, if the repository has such a password, set RESTIC_PASSWORD"};
    }
  } else if (const char* given = std::getenv("RESTIC_PASSWORD")) {
    change.set_password(given);
  } else {
    change.set_password(random_id());
    change.set_password_generated(true);
  }
}

int run_repo_add(Context& context, const BackupOptions& options) {
  api::RepositoryChange change = repository_change("add", options);
  std::string invalid;
  if (normalize_repository_url(options.url, invalid).empty()) {
    throw Refusal{exit_failed, invalid, "for NFS or SMB, mount it on every host and give the path"};
  }
  change.set_url(options.url);
  change.set_allow_local(options.allow_local);
  set_password(context, options, change);
  for (const char* name :
       {"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN", "AWS_DEFAULT_REGION"}) {
    const char* value = std::getenv(name);
    if (value != nullptr && options.url.starts_with("s3:"))
      (*change.mutable_credentials())[name] = value;
  }
  for (const char* name : {rest_user_key, rest_password_key}) {
    const char* value = std::getenv(name);
    if (value != nullptr && is_rest_url(options.url)) (*change.mutable_credentials())[name] = value;
  }
  if (!options.rate.empty()) {
    const auto rate = parse_rate(options.rate);
    if (!rate) {
      throw Refusal{exit_usage, "--rate must be " + std::string(expected_rate) + ", got '" +
                                    options.rate + "'"};
    }
    change.set_rate_bytes_per_second(api::to_number(*rate));
  }
  api::BackupAnswer answer;
  try {
    answer = ask_until_answered(context, "POST", "/repositories", change);
  } catch (const Refusal& refusal) {
    if (change.password_generated() && !refusal.message.ends_with(nothing_created)) {
      context.err << "If this command has created a repository, its password is "
                  << change.password() << "\n";
    }
    throw;
  }
  print_warnings(context, answer.warnings());
  const bool is_new = answer.created() && change.password_generated();
  if (is_new) answer.set_password(change.password());
  print(context, answer,
        answer.message() + "\n" + prefixed("password: ", answer.password()) + (is_new ? "\n" : ""));
  if (answer.created()) {
    context.err << "Keep the password outside this cluster. Without it, no backup can be restored "
                   "after the cluster is lost.\n";
  } else if (change.password_generated()) {
    context.err << "Keep its password outside this cluster: agentctl backup repo password "
                << options.name << "\n";
  }
  return exit_done;
}

// The server may have been started with other options since the repository was added.
void probe_rest_server(Context& context, api::RepositoryRow& repository) {
  api::BackupRequest request;
  request.set_repository(repository.name());
  request.set_request_id(random_id());
  try {
    const bool is_append_only =
        ask_until_answered(context, "GET", "/repositories/{repository}", request).append_only();
    repository.set_hosts_can_delete(is_append_only ? "no" : "yes");
  } catch (const Refusal& refusal) {
    context.err << "warning: " << refusal.message << "\n";
  }
}

int run_repo_list(Context& context) {
  auto view = api_get<api::RepositoriesView>(context, "/v1/backups/repositories");
  std::vector<Row> rows;
  for (api::RepositoryRow& repository : *view.mutable_repositories()) {
    if (is_rest_url(repository.url())) probe_rest_server(context, repository);
    rows.push_back({{repository.name()},
                    {repository.url()},
                    {repository.hosts_can_delete()},
                    {print_rate(api::to_integer(repository.rate_bytes_per_second()))},
                    {or_dash(join(repository.resources(), ","))}});
  }
  if (rows.empty()) {
    return print_answer(
        context, view, "there is no repository; add one with: agentctl backup repo add NAME URL\n");
  }
  return print_answer(
      context, view,
      table({{"NAME"}, {"URL"}, {"HOSTS CAN DELETE"}, {"RATE"}, {"RESOURCES"}}, rows));
}

int run_repo_password(Context& context, const BackupOptions& options) {
  const api::BackupAnswer answer =
      ask_until_answered(context, "POST", "/repositories", repository_change("password", options));
  return print_answer(context, answer, answer.password() + "\n");
}

int change_repository(Context& context, const BackupOptions& options,
                      const std::function<api::BackupAnswer()>& send, const std::string& risk,
                      const std::string& question) {
  if (!options.dry_run) confirm_backup_change(context, options, risk, question);
  const api::BackupAnswer answer = send();
  return options.dry_run ? print_dry_run(context, answer, answer.message() + "\n" + risk)
                         : print_message(context, answer);
}

int run_repo_remove(Context& context, const BackupOptions& options) {
  api::BackupRequest request;
  request.set_repository(options.name);
  request.set_dry_run(options.dry_run);
  const auto send = [&] {
    return ask_until_answered(context, "DELETE", "/repositories/{repository}", request);
  };
  return change_repository(context, options, send,
                           "the cluster will forget the password of " + options.name +
                               ", without which its backups cannot be read\n",
                           "Remove the repository?");
}

int run_repo_unlock(Context& context, const BackupOptions& options) {
  api::RepositoryChange change = repository_change("unlock", options);
  change.set_dry_run(options.dry_run);
  const auto send = [&] { return ask_until_answered(context, "POST", "/repositories", change); };
  return change_repository(context, options, send,
                           "removing the lock of a program that still uses " + options.name +
                               " can damage its backups\n",
                           "Remove all locks?");
}

// ---- Declarations

Option repository_option(BackupOptions& options) {
  return {"--repo NAME", &options.repository,
          "Repository (default: the policy's, or the only one)"};
}

// Returns the options of a subcommand that creates a job, with `own` in their middle.
std::vector<Option> job_options(BackupOptions& options, const std::vector<Option>& own) {
  std::vector<Option> all{resource_or_instance_argument(options.resource).require(),
                          repository_option(options)};
  all.insert(all.end(), own.begin(), own.end());
  all.push_back(Option("--no-wait", &options.no_wait, "Return once the job is created"));
  all.push_back(timeout_option(options).show_default("off"));
  return all;
}

Option backup_id_option(BackupOptions& options) {
  return {"--id ID", &options.id, "Backup to use (default: the newest)"};
}

std::vector<Option> declare_backup_create(BackupOptions& options) {
  return job_options(options,
                     {Option("--full", &options.full, "Read all data, and not only the changes")});
}

std::vector<Option> declare_backup_list(BackupOptions& options) {
  return {resource_or_instance_argument(options.resource,
                                        "Show only the backups of this resource or instance"),
          Option("--repo NAME", &options.repository, "Show only this repository")};
}

std::vector<Option> declare_backup_verify(BackupOptions& options) {
  return job_options(options, {backup_id_option(options)});
}

std::vector<Option> declare_backup_restore(BackupOptions& options) {
  return job_options(
      options, {backup_id_option(options),
                Option("--as NAME", &options.copy_name, "Restore a copy under this name"),
                Option("--map-address OLD=NEW", &options.addresses, "Give a VM another address"),
                Option("--first-address ADDRESS", &options.first_address,
                       "Number the other addresses from this one"),
                Option("--accept DIGEST", &options.accept,
                       "Let the backup use the host's files and devices that it has listed"),
                yes_option(options.yes), dry_run_option(options.dry_run)});
}

std::vector<Option> declare_backup_extract(BackupOptions& options) {
  return {resource_or_instance_argument(options.resource).require(),
          Option("SOURCE", &options.source, "/PATH or INSTANCE:/PATH in the guest").require(),
          Option("DESTINATION", &options.destination, "New local file, or a directory")
              .require()
              .complete(Completion::file),
          repository_option(options),
          backup_id_option(options),
          Option("--volume NAME", &options.volume, "Look in this volume, wherever it is mounted"),
          Option("--partition NAME", &options.partition,
                 "Partition number, or GROUP/VOLUME of LVM (default: the one with the path)")};
}

std::vector<Option> declare_backup_prune(BackupOptions& options) {
  return job_options(options, {Option("--all-clusters", &options.all_clusters,
                                      "Include the backups that other clusters made"),
                               yes_option(options.yes), dry_run_option(options.dry_run)});
}

std::vector<Option> declare_backup_delete(BackupOptions& options) {
  std::vector<Option> all = declare_backup_prune(options);
  all.front() = resource_argument(options.resource, "Name of the deleted resource").require();
  all.insert(all.begin() + 1, Option("ID", &options.id, "ID of the backup").require());
  return all;
}

std::vector<Option> declare_repo_add(BackupOptions& options) {
  return {Option("NAME", &options.name, "Name for `backup.repo` in manifests").require(),
          Option("URL", &options.url, "/PATH, sftp:USER@HOST:/PATH or s3:https://SERVER/BUCKET")
              .require(),
          Option("--password-file FILE", &options.password_file,
                 "File with the password, or - for standard input"),
          Option("--rate RATE", &options.rate,
                 "Limit for each backup, such as 50MiB/s or 400Mbit/s (default: off)"),
          Option("--allow-local", &options.allow_local, "Accept a directory that is not shared")};
}

std::vector<Option> declare_repo_change(BackupOptions& options) {
  return {Option("NAME", &options.name, "Repository name").require(),
          dry_run_option(options.dry_run), yes_option(options.yes)};
}

std::vector<Option> declare_repo_password(BackupOptions& options) {
  return {Option("NAME", &options.name, "Repository name").require()};
}

const Registration backup_group({.name = "backup", .summary = "Back up, verify and restore VMs"});
const Registration backup_repo_group({.name = "backup repo",
                                      .summary = "Manage backup repositories"});

const Registration backup_create_subcommand(
    {.name = "backup create",
     .summary = "Back up a resource or an instance now",
     .description = R"(
Stores the disks of the stateful roles, or of the policy's `roles`, with the
declaration, the type and the images. The VMs keep running. It reads only the
blocks that have changed since the last backup, if they are known. Only
`agentctl backup prune` removes a backup that was made by hand. The backup of
one instance never takes the place of a backup of its resource.
)",
     .examples = {"agentctl backup create myweb", "agentctl backup create myweb-database-1"}},
    declare_backup_create, run_backup_create);

const Registration backup_list_subcommand({.name = "backup list",
                                           .summary = "List the backups in the repositories",
                                           .description = R"(
Reads the repositories, so it also lists the backups of deleted resources and of
other clusters.
)",
                                           .examples = {"agentctl backup list myweb"}},
                                          declare_backup_list, run_backup_list);

const Registration backup_verify_subcommand(
    {.name = "backup verify",
     .summary = "Boot a backup in isolation and run its health checks",
     .description = R"(
Starts a test VM for each VM of the resource on one host, in a network that
nothing else can reach. Then it records the result and removes them. With an
instance, it starts only that one and the roles that start before it.
)",
     .examples = {"agentctl backup verify myweb"}},
    declare_backup_verify, run_backup_verify);

const Registration backup_restore_subcommand(
    {.name = "backup restore",
     .summary = "Restore a resource or an instance from a backup",
     .description = R"(
If the resource exists, its VMs restart on the backup's disks once those are
fetched, and the replaced disks are retained. Otherwise the resource is declared
as it was in the backup. With an instance, the other VMs keep running on their
own disks. Needs confirmation.
)",
     .examples = {"agentctl backup restore myweb --id 3fa9c1d2",
                  "agentctl backup restore myweb-database-1",
                  "agentctl backup restore myweb --as copy --first-address 10.77.2.1"}},
    declare_backup_restore, run_backup_restore);

const Registration backup_extract_subcommand(
    {.name = "backup extract",
     .summary = "Copy a file or a directory out of a backup",
     .description = R"(
Reads ext2, ext3 and ext4 on this host, without privileges. NTFS, XFS and LVM
need the package guestfish. INSTANCE is needed if the backup has several. A path
below the mount point of a volume is found in that volume. Nothing is
overwritten. Links, special files and owners are left out.
)",
     .examples = {"agentctl backup extract myweb /etc/mysql/my.cnf .",
                  "agentctl backup extract lab lab-vm-ana:/home/ana ana --id 3fa9c1d2"}},
    declare_backup_extract, run_backup_extract);

const Registration backup_prune_subcommand(
    {.name = "backup prune",
     .summary = "Delete the backups that the policy does not keep",
     .description = R"(
Also deletes unfinished backups. The newest backup and the newest verified one
are always kept. A deleted resource has no policy; use `agentctl backup delete`
for its backups. Needs confirmation.
)",
     .examples = {"agentctl backup prune myweb --dry-run"}},
    declare_backup_prune, run_backup_prune);

const Registration backup_delete_subcommand({.name = "backup delete",
                                             .summary = "Delete one backup of a deleted resource",
                                             .description = R"(
It also deletes the last one. It is refused while the resource exists, because
its policy then decides which backups are kept. Needs confirmation.
)",
                                             .examples = {"agentctl backup delete myweb 3fa9c1d2"}},
                                            declare_backup_delete, run_backup_delete);

const Registration repo_add_subcommand(
    {.name = "backup repo add",
     .summary = "Create a repository, or add an existing one",
     .description = R"(
The password comes from --password-file or RESTIC_PASSWORD. Otherwise one is
generated and printed. Keep it outside the cluster. The credentials for S3 come
from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and those for a REST server
from RESTIC_REST_USERNAME and RESTIC_REST_PASSWORD. Repeat the command to change
the credentials or the rate. The stored password stays, unless you give another
one that the repository accepts.
)",
     .examples = {"agentctl backup repo add nas /mnt/nas/backups"}},
    declare_repo_add, run_repo_add);

const Registration repo_list_subcommand({.name = "backup repo list",
                                         .summary = "List the repositories",
                                         .examples = {"agentctl backup repo list"}},
                                        run_repo_list);

const Registration repo_remove_subcommand({.name = "backup repo remove",
                                           .summary = "Forget a repository and its password",
                                           .description = R"(
The backups in it are not deleted. Needs confirmation.
)",
                                           .examples = {"agentctl backup repo remove nas"}},
                                          declare_repo_change, run_repo_remove);

const Registration repo_unlock_subcommand({.name = "backup repo unlock",
                                           .summary = "Remove the locks of a repository",
                                           .description = R"(
The lock of a host that has failed expires after 30 minutes. This command
removes it at once. Make sure that no other cluster or program is using the
repository. Needs confirmation.
)",
                                           .examples = {"agentctl backup repo unlock nas"}},
                                          declare_repo_change, run_repo_unlock);

const Registration repo_password_subcommand({.name = "backup repo password",
                                             .summary = "Print the password of a repository",
                                             .examples = {"agentctl backup repo password nas"}},
                                            declare_repo_password, run_repo_password);

}  // namespace
}  // namespace cierzo::ctl
