// All routes of the API, and their handlers. To add a route, add its messages to api.proto, define
// its handler in handlers/, declare it and add its row here, and name its messages in
// openapi/operations.cpp. route.hpp explains the columns, and call.hpp has the forms of a handler.
// docs/reference/http-api.md is generated from the rows.
#pragma once

#include "agent/api/call.hpp"
#include "agent/proto/api.pb.h"

namespace cierzo::api {

struct ManifestSource;

// ---- The handlers, by their file in handlers/

// status.cpp
void get_status(const Call&);
void get_hosts(const Call&);
// Calls `then` with the view of get_status(), or else answers the call with an error.
void collect_status(const Call&, Leader&, std::function<void(const StatusView&)> then);

// events.cpp
void get_events(const Call&);

// describe.cpp
void describe_object(const Call&, Leader&);

// images.cpp
void list_images(const Call&, Leader&);
void claim_image(const Call&, Leader&, const ImageClaim&);

// local.cpp
void list_types(const Call&);
void get_version(const Call&);
void get_local_host(const Call&);
void reload_host_key(const Call&);
void get_health(const Call&);
void get_metrics(const Call&);
void refuse_on_socket(const Call&);

// apply.cpp
// These two parse the body themselves, because a large one is parsed on another thread.
void plan_manifests(const Call&, Leader*);
void apply_manifests(const Call&, Leader*);
// The same for declarations that another handler has made.
void admit_declarations(const Call&, Leader&, Declarations, bool dry_run);
// The same for one resource from manifest text, which is stored with it.
void admit_manifest(const Call&, Leader&, Declarations, ManifestSource, bool dry_run, Time give_up);
void export_catalog(const Call&, Leader&);

// ../manifests/handlers.cpp
void list_manifests(const Call&, Leader&);
void get_manifest(const Call&, Leader&);
void delete_manifest(const Call&, Leader&);
// The body of these two is parsed in another process.
void put_manifest(const Call&, Leader*);
void plan_manifest(const Call&, Leader*);

// ../openapi/document.cpp
void get_openapi(const Call&);
void get_manifest_schema(const Call&);

// resources.cpp
void get_resource(const Call&, Leader&);
void delete_resource(const Call&, Leader&);
void plan_deletion(const Call&, Leader&);
void stop_resource(const Call&, Leader&);
void start_resource(const Call&, Leader&);
void scale_resource(const Call&, Leader&, const ScaleRequest&);
void retry_resource(const Call&, Leader&, const RetryRequest&);
void get_outputs(const Call&, Leader&);
void get_history(const Call&);

// labs.cpp
void list_seats(const Call&, Leader&);
void reset_seats(const Call&, Leader&, const SeatResetRequest&);

// instances.cpp
void exec_in_guest(const Call&, const ExecRequest&);
void read_guest_logs(const Call&, const LogsRequest&);
void use_console(const Call&, const ConsoleRequest&);
std::optional<InstanceHost> locate_running_vm(const Call&, Leader&);
std::optional<InstanceHost> locate_console(const Call&, Leader&);
std::optional<InstanceHost> locate_vm_or_disk(const Call&, Leader&);

// disks.cpp
void list_disks(const Call&, Leader&);
void restore_retained_disk(const Call&, Leader&, const DiskRequest&);
void abandon_missing_disk(const Call&, Leader&, const DiskRequest&);
void promote_disk(const Call&, Leader&, const DiskRequest&);
void purge_retained_disk(const Call&, const DiskRequest&);
std::optional<InstanceHost> locate_retained_disk(const Call&, Leader&);

// backups.cpp
void list_repositories(const Call&, Leader&);
void change_repository(const Call&, Leader&, const RepositoryChange&);
void list_backups(const Call&, Leader&, const BackupRequest&);
void create_backup(const Call&, Leader&, const BackupRequest&);
void request_verification(const Call&, Leader&, const BackupRequest&);
void restore_backup(const Call&, Leader&, const BackupRequest&);
void begin_extraction(const Call&, Leader&, const BackupRequest&);
void request_pruning(const Call&, Leader&, const BackupRequest&);

// clouds.cpp
void list_clouds(const Call&, Leader&);
void verify_cloud(const Call&, Leader&, const CloudRequest&);
void add_cloud(const Call&, Leader&, const CloudRequest&);
void remove_cloud(const Call&, Leader&);
void forget_cloud(const Call&, Leader&);

// host_loss.cpp
void preview_host_loss(const Call&, Leader&, const LossRequest&);

// hosts.cpp
void drain_host(const Call&, Leader&, const DrainRequest&);
void rebalance_cluster(const Call&, Leader&, const RebalanceRequest&);
void set_maintenance(const Call&, Leader&, const MaintenanceRequest&);
void hand_over_leadership(const Call&, Leader&, const HandOverRequest&);

// ../jobs/upgrade_job.cpp
void upgrade_hosts(const Call&, Leader&, const UpgradeRequest&);

// shutdown.cpp
void shut_down_host(const Call&, Leader&, const HostShutdownRequest&);
void cancel_migrations(const Call&);
void shut_down_cluster(const Call&, Leader&, const ClusterShutdownRequest&);

// members.cpp
void change_host(const Call&, Leader&, const HostChange&);

// fencing.cpp
void confirm_hosts_lost(const Call&, Leader&, const ConfirmRequest&);
// Serves the internal request of Router::hold_self(). `run` is the ID of the stopping agent's run.
void record_stopped_host(const Call&, HostId host, const std::string& run);

// timing.cpp
void get_timing(const Call&);
void set_timing(const Call&, const TimingView&);

// join.cpp
void invite_host(const Call&, const InviteRequest&);
void admit_host(const Call&, const JoinRequest&);

// recover.cpp
void recover_from_this_host(const Call&, const RecoverRequest&);

// ../jobs/jobs.cpp
void list_jobs(const Call&, Leader&);
void get_job(const Call&, Leader&);
void cancel_job(const Call&, Leader&);
void feed_job(const Call&, Leader*);
void get_job_files(const Call&);

// ../jobs/image_jobs.cpp
void begin_image_import(const Call&, Leader&, const ImageJobRequest&);
void begin_image_build(const Call&, Leader&, const ImageJobRequest&);

// ../jobs/snapshots.cpp
void list_snapshots(const Call&, Leader&);
void create_snapshot(const Call&, Leader&, const SnapshotRequest&);
void roll_back_snapshot(const Call&, Leader&, const SnapshotRequest&);
void delete_snapshot(const Call&, Leader&, const SnapshotRequest&);

// ../jobs/instance_jobs.cpp
void start_instance(const Call&, Leader&, const InstanceJobRequest&);
void stop_instance(const Call&, Leader&, const InstanceJobRequest&);
void restart_instance(const Call&, Leader&, const InstanceJobRequest&);
void reset_instance(const Call&, Leader&, const InstanceJobRequest&);
void migrate_instance(const Call&, Leader&, const InstanceJobRequest&);

// ../jobs/scrub_job.cpp
void begin_scrub(const Call&, Leader&, const ScrubRequest&);

// ../usage/handlers.cpp
void get_usage(const Call&);
void get_instance_usage(const Call&);
void get_host_usage(const Call&);

// ../access/login.cpp
void create_login_link(const Call&, const LoginLinkRequest&);
void log_in(const Call&, const LoginRequest&);
void get_session(const Call&);
void log_out(const Call&);

// ../access/seats.cpp
void get_own_seat(const Call&, Leader&);

// ../access/tokens.cpp
void list_tokens(const Call&, Leader&);
void create_token(const Call&, Leader&, const ApiTokenRequest&);
void revoke_token(const Call&, Leader&);

// ../notify/targets.cpp
void list_notify_targets(const Call&, Leader&);
void add_notify_target(const Call&, Leader&, const NotifyTargetRequest&);
void remove_notify_target(const Call&, Leader&);
void test_notify_target(const Call&);

// ../access/audit.cpp
void list_audit_entries(const Call&);

// ---- The routes

inline constexpr Route route_table[] = {
    {"GET", "/v1/status", "Show the leader, the hosts and all resources.", Role::reader,
     ServedBy::leader_or_local, Mutates::no, adapt<get_status>},
    {"GET", "/v1/hosts", "Show the leader and the hosts.", Role::reader, ServedBy::leader_or_local,
     Mutates::no, adapt<get_hosts>},
    {"GET", "/v1/events", "List events, or wait for the next one.", Role::reader,
     ServedBy::leader_or_local, Mutates::no, adapt<get_events>, Query::events},
    {"GET", "/v1/describe/{name}", "Describe a resource, an instance or a host.", Role::reader,
     ServedBy::leader, Mutates::no, adapt<describe_object>},
    {"GET", "/v1/usage", "Show what the hosts and VMs use now.", Role::reader,
     ServedBy::leader_or_local, Mutates::no, adapt<get_usage>},
    {"GET", "/v1/usage/instances/{instance}", "Return a VM's usage over the last day.",
     Role::reader, ServedBy::leader_or_local, Mutates::no, adapt<get_instance_usage>,
     Query::seconds},
    {"GET", "/v1/usage/hosts/{host}", "Return a host's usage over the last day.", Role::reader,
     ServedBy::leader_or_local, Mutates::no, adapt<get_host_usage>, Query::seconds},
    {"GET", "/v1/images", "List the images on all hosts.", Role::reader, ServedBy::leader,
     Mutates::no, adapt<list_images>},
    {"POST", "/v1/images", "Claim the name of a new image.", Role::operating, ServedBy::leader,
     Mutates::yes, adapt<claim_image>},
    // For these two, root fetches any URL and parses any file.
    {"POST", "/v1/images/import", "Begin to import an image.", Role::admin, ServedBy::leader,
     Mutates::yes, adapt<begin_image_import>},
    {"POST", "/v1/images/build", "Begin to build an image.", Role::admin, ServedBy::leader,
     Mutates::yes, adapt<begin_image_build>},
    {"GET", "/v1/host", "Show this host's name and directories.", Role::operating,
     ServedBy::any_host, Mutates::no, adapt<get_local_host>},
    {"POST", "/v1/host/reload-key", "Use the key in this host's key file, for its rotation.",
     Role::admin, ServedBy::any_host, Mutates::yes, adapt<reload_host_key>},
    {"GET", "/v1/types", "List this host's resource types.", Role::reader, ServedBy::any_host,
     Mutates::no, adapt<list_types>},
    {"GET", "/v1/version", "Show this agent's version.", Role::reader, ServedBy::any_host,
     Mutates::no, adapt<get_version>},
    {"GET", "/v1/health", "Return 200 if this host is healthy, else 503.", Role::reader,
     ServedBy::any_host, Mutates::no, adapt<get_health>},
    {"GET", "/health", "Same as `/v1/health`.", Role::reader, ServedBy::any_host, Mutates::no,
     adapt<get_health>},
    {"GET", "/metrics", "Return the Prometheus metrics.", Role::reader, ServedBy::any_host,
     Mutates::no, adapt<get_metrics>},
    {"GET", page_path, "Return the web page.", Role::reader, ServedBy::any_host, Mutates::no,
     adapt<refuse_on_socket>},
    {"GET", asset_path, "Return a file of the web console.", Role::reader, ServedBy::any_host,
     Mutates::no, adapt<refuse_on_socket>},
    {"GET", live_path, "Stream status and events (TCP only).", Role::reader, ServedBy::any_host,
     Mutates::no, adapt<refuse_on_socket>},
    {"GET", "/v1/openapi.json", "Return the OpenAPI 3.1 description of this API.", Role::reader,
     ServedBy::any_host, Mutates::no, adapt<get_openapi>},
    {"GET", "/v1/manifest.schema.json", "Return the JSON Schema of manifests.", Role::reader,
     ServedBy::any_host, Mutates::no, adapt<get_manifest_schema>},
    {"GET", "/v1/manifests", "List the resources and their revisions.", Role::reader,
     ServedBy::leader, Mutates::no, adapt<list_manifests>},
    {"GET", "/v1/manifests/{resource}", "Return the manifest of a resource.", Role::operating,
     ServedBy::leader, Mutates::no, adapt<get_manifest>},
    {"PUT", "/v1/manifests/{resource}", "Create or change a resource from a manifest.",
     Role::operating, ServedBy::leader, Mutates::yes, put_manifest, Query::manifest},
    {"DELETE", "/v1/manifests/{resource}", "Delete a resource and its manifest.", Role::operating,
     ServedBy::leader, Mutates::yes, adapt<delete_manifest>, Query::planned},
    {"POST", "/v1/plan/manifest", "Preview the effects of a manifest.", Role::reader,
     ServedBy::leader, Mutates::no, plan_manifest, Query::manifest},
    {"POST", "/v1/plan", "Preview the effects of an apply.", Role::reader, ServedBy::leader,
     Mutates::no, plan_manifests},
    {"POST", "/v1/plan/host-loss", "Preview the effects of losing hosts.", Role::reader,
     ServedBy::leader, Mutates::no, adapt<preview_host_loss>},
    {"GET", "/v1/plan/deletion/{resource}", "Preview the effects of deleting a resource.",
     Role::reader, ServedBy::leader, Mutates::no, adapt<plan_deletion>},
    {"POST", "/v1/apply", "Create, change or roll back resources.", Role::operating,
     ServedBy::leader, Mutates::yes, apply_manifests},
    // The export contains all secrets.
    {"GET", "/v1/catalog", "Export the catalog, including secrets.", Role::admin, ServedBy::leader,
     Mutates::no, adapt<export_catalog>},
    // Commands and templates are not secrets, but readers see them nowhere else.
    {"GET", "/v1/resources/{resource}", "Return a resource and its type, without secrets.",
     Role::operating, ServedBy::leader, Mutates::no, adapt<get_resource>},
    {"DELETE", "/v1/resources/{resource}", "Delete a resource.", Role::operating, ServedBy::leader,
     Mutates::yes, adapt<delete_resource>},
    {"POST", "/v1/resources/{resource}/stop", "Stop a resource.", Role::operating, ServedBy::leader,
     Mutates::yes, adapt<stop_resource>},
    {"POST", "/v1/resources/{resource}/start", "Start a resource.", Role::operating,
     ServedBy::leader, Mutates::yes, adapt<start_resource>},
    {"POST", "/v1/resources/{resource}/scale", "Set the number of instances by role.",
     Role::operating, ServedBy::leader, Mutates::yes, adapt<scale_resource>},
    {"POST", "/v1/resources/{resource}/retry", "Close circuit breakers and reset the backoff.",
     Role::operating, ServedBy::leader, Mutates::yes, adapt<retry_resource>},
    {"GET", "/v1/resources/{resource}/outputs", "List the outputs of start scripts.",
     Role::operating, ServedBy::leader, Mutates::no, adapt<get_outputs>},
    {"GET", "/v1/resources/{resource}/history", "List the revisions.", Role::reader,
     ServedBy::leader, Mutates::no, adapt<get_history>},
    {"GET", "/v1/resources/{resource}/seats", "List the seats of a lab, with their passwords.",
     Role::operating, ServedBy::leader, Mutates::no, adapt<list_seats>},
    {"POST", "/v1/resources/{resource}/reset", "Give seats of a lab new disks.", Role::operating,
     ServedBy::leader, Mutates::yes, adapt<reset_seats>},
    {"POST", "/v1/instances/{instance}/start", "Start a stopped instance.", Role::operating,
     ServedBy::leader, Mutates::yes, adapt<start_instance, Body::optional>},
    {"POST", "/v1/instances/{instance}/stop", "Stop one instance until it is started.",
     Role::operating, ServedBy::leader, Mutates::yes, adapt<stop_instance, Body::optional>},
    {"POST", "/v1/instances/{instance}/restart", "Shut an instance down and start it.",
     Role::operating, ServedBy::leader, Mutates::yes, adapt<restart_instance, Body::optional>},
    {"POST", "/v1/instances/{instance}/reset", "Reset the VM of an instance.", Role::operating,
     ServedBy::leader, Mutates::yes, adapt<reset_instance, Body::optional>},
    {"POST", "/v1/instances/{instance}/migrate", "Live-migrate an instance.", Role::operating,
     ServedBy::leader, Mutates::yes, adapt<migrate_instance, Body::optional>},
    {"POST", "/v1/instances/{instance}/exec", "Run a command in the guest.", Role::operating,
     ServedBy::instance_host, Mutates::yes, adapt<exec_in_guest, Body::optional>, Query::wait,
     locate_running_vm},
    {"POST", "/v1/instances/{instance}/logs", "Read the console and script logs.", Role::operating,
     ServedBy::instance_host, Mutates::no, adapt<read_guest_logs, Body::optional>, Query::none,
     locate_vm_or_disk},
    {"POST", "/v1/instances/{instance}/console", "Use the serial console or VNC.", Role::operating,
     ServedBy::instance_host, Mutates::yes, adapt<use_console, Body::optional>, Query::none,
     locate_console},
    {"GET", "/v1/disks", "List retained disks.", Role::reader, ServedBy::leader, Mutates::no,
     adapt<list_disks>},
    {"POST", "/v1/disks/restore", "Restore a retained disk.", Role::operating, ServedBy::leader,
     Mutates::yes, adapt<restore_retained_disk>},
    {"POST", "/v1/disks/abandon", "Give up a missing stateful disk.", Role::operating,
     ServedBy::leader, Mutates::yes, adapt<abandon_missing_disk>},
    {"POST", "/v1/disks/promote", "Make a replica the disk of its instance.", Role::operating,
     ServedBy::leader, Mutates::yes, adapt<promote_disk>},
    {"POST", "/v1/disks/scrub", "Compare and repair the copies of a disk.", Role::operating,
     ServedBy::leader, Mutates::yes, adapt<begin_scrub>},
    {"POST", "/v1/disks/purge", "Delete a retained disk.", Role::operating, ServedBy::instance_host,
     Mutates::yes, adapt<purge_retained_disk>, Query::none, locate_retained_disk},
    {"GET", "/v1/backups/repositories", "List the backup repositories.", Role::reader,
     ServedBy::leader, Mutates::no, adapt<list_repositories>},
    {"POST", "/v1/backups/repositories", "Manage a repository, or get its password.", Role::admin,
     ServedBy::leader, Mutates::yes, adapt<change_repository>},
    {"POST", "/v1/backups/list", "List the backups in the repositories.", Role::reader,
     ServedBy::leader, Mutates::no, adapt<list_backups>},
    {"POST", "/v1/backups/create", "Begin a backup.", Role::operating, ServedBy::leader,
     Mutates::yes, adapt<create_backup>},
    {"POST", "/v1/backups/verify", "Begin the verification of a backup.", Role::operating,
     ServedBy::leader, Mutates::yes, adapt<request_verification>},
    {"POST", "/v1/backups/restore", "Begin a restore.", Role::operating, ServedBy::leader,
     Mutates::yes, adapt<restore_backup>},
    {"POST", "/v1/backups/extract", "Begin to extract files from a backup.", Role::operating,
     ServedBy::leader, Mutates::yes, adapt<begin_extraction>},
    {"POST", "/v1/backups/prune", "Begin to remove expired backups.", Role::operating,
     ServedBy::leader, Mutates::yes, adapt<request_pruning>},
    {"GET", "/v1/snapshots", "List all snapshots.", Role::reader, ServedBy::leader, Mutates::no,
     adapt<list_snapshots>},
    {"GET", "/v1/resources/{resource}/snapshots", "List the snapshots of a resource.", Role::reader,
     ServedBy::leader, Mutates::no, adapt<list_snapshots>},
    {"POST", "/v1/resources/{resource}/snapshots/create", "Begin to take a snapshot.",
     Role::operating, ServedBy::leader, Mutates::yes, adapt<create_snapshot, Body::optional>},
    {"POST", "/v1/resources/{resource}/snapshots/rollback", "Begin a rollback to a snapshot.",
     Role::operating, ServedBy::leader, Mutates::yes, adapt<roll_back_snapshot>},
    {"POST", "/v1/resources/{resource}/snapshots/delete", "Delete a snapshot.", Role::operating,
     ServedBy::leader, Mutates::yes, adapt<delete_snapshot>},
    {"GET", "/v1/jobs", "List the current and recent jobs.", Role::reader, ServedBy::leader,
     Mutates::no, adapt<list_jobs>},
    // The output can come from a guest, like its logs.
    {"GET", "/v1/jobs/{job}", "Show a job with its output.", Role::operating, ServedBy::leader,
     Mutates::no, adapt<get_job>, Query::after},
    {"POST", "/v1/jobs/{job}/cancel", "Cancel a job.", Role::operating, ServedBy::leader,
     Mutates::yes, adapt<cancel_job>},
    // The pieces are numbered, so a repeated one has no effect.
    {"PUT", "/v1/jobs/{job}/input", "Upload a piece of the input of a job on this host.",
     Role::admin, ServedBy::any_host, Mutates::no, feed_job, Query::after},
    {"GET", "/v1/jobs/{job}/files", "Download a piece of the files that this host extracts.",
     Role::operating, ServedBy::any_host, Mutates::no, adapt<get_job_files>, Query::after},
    {"GET", "/v1/clouds", "List the clouds and their use.", Role::reader, ServedBy::leader,
     Mutates::no, adapt<list_clouds>},
    {"POST", "/v1/clouds", "Add or change a cloud, without verifying it.", Role::admin,
     ServedBy::leader, Mutates::yes, adapt<add_cloud>},
    {"POST", "/v1/cloud-check", "Verify a cloud's settings with a dry run.", Role::admin,
     ServedBy::leader, Mutates::no, adapt<verify_cloud>},
    {"DELETE", "/v1/clouds/{cloud}", "Remove an unused cloud once it is empty.", Role::admin,
     ServedBy::leader, Mutates::yes, adapt<remove_cloud>},
    {"POST", "/v1/clouds/{cloud}/forget", "Remove a cloud without calling it.", Role::admin,
     ServedBy::leader, Mutates::yes, adapt<forget_cloud>},
    {"POST", "/v1/hosts/drain", "Drain or undrain a host.", Role::operating, ServedBy::leader,
     Mutates::yes, adapt<drain_host>},
    {"POST", "/v1/hosts/shutdown", "Take the VMs off a host that is being powered off.",
     Role::operating, ServedBy::leader, Mutates::yes, adapt<shut_down_host>},
    {"POST", "/v1/host/cancel-migrations", "Cancel this host's migrations, for its shutdown.",
     Role::operating, ServedBy::any_host, Mutates::no, adapt<cancel_migrations>},
    {"POST", "/v1/cluster/shutdown", "Stop all resources until the cluster is back.",
     Role::operating, ServedBy::leader, Mutates::yes, adapt<shut_down_cluster, Body::optional>},
    {"POST", "/v1/hosts/upgrade", "Check a rolling upgrade of hosts, or begin it.", Role::admin,
     ServedBy::leader, Mutates::yes, adapt<upgrade_hosts>},
    {"POST", "/v1/rebalance", "Plan a rebalancing, or begin it.", Role::operating, ServedBy::leader,
     Mutates::yes, adapt<rebalance_cluster>},
    {"POST", "/v1/maintenance", "Turn maintenance mode on or off.", Role::operating,
     ServedBy::leader, Mutates::yes, adapt<set_maintenance>},
    {"POST", "/v1/leader/handover", "Transfer the leadership.", Role::operating, ServedBy::leader,
     Mutates::yes, adapt<hand_over_leadership>},
    {"POST", "/v1/hosts/change", "Add, change, replace or remove a host.", Role::admin,
     ServedBy::leader, Mutates::yes, adapt<change_host>},
    {"POST", "/v1/confirm-lost", "Confirm that hosts are powered off.", Role::operating,
     ServedBy::leader, Mutates::yes, adapt<confirm_hosts_lost>},
    {"GET", "/v1/cluster/timing", "Show the timing settings.", Role::reader, ServedBy::any_host,
     Mutates::no, adapt<get_timing>},
    {"POST", "/v1/cluster/timing", "Change timing settings.", Role::admin, ServedBy::leader,
     Mutates::yes, adapt<set_timing>},
    {"POST", "/v1/cluster/invite", "Create or revoke invitations.", Role::admin, ServedBy::leader,
     Mutates::yes, adapt<invite_host>},
    {"POST", "/v1/cluster/join", "Admit an invited host.", Role::admin, ServedBy::leader,
     Mutates::yes, adapt<admit_host>},
    {"POST", "/v1/login/link", "Create a one-time login link (control socket only).", Role::reader,
     ServedBy::any_host, Mutates::no, adapt<create_login_link, Body::optional>},
    {"POST", "/v1/login", "Begin a session with a link's code, an account or a lab card.",
     Role::none, ServedBy::any_host, Mutates::no, adapt<log_in>},
    {"GET", "/v1/session", "Show the client's user and role.", Role::seat, ServedBy::any_host,
     Mutates::no, adapt<get_session>},
    {"DELETE", "/v1/session", "End the client's session.", Role::seat, ServedBy::any_host,
     Mutates::no, adapt<log_out>},
    {"GET", "/v1/seat", "List the VMs of the client's seat.", Role::seat, ServedBy::leader,
     Mutates::no, adapt<get_own_seat>},
    {"GET", "/v1/tokens", "List the API tokens.", Role::admin, ServedBy::leader, Mutates::no,
     adapt<list_tokens>},
    {"POST", "/v1/tokens", "Create an API token.", Role::admin, ServedBy::leader, Mutates::yes,
     adapt<create_token>},
    {"DELETE", "/v1/tokens/{name}", "Revoke an API token.", Role::admin, ServedBy::leader,
     Mutates::yes, adapt<revoke_token>},
    {"GET", "/v1/notifications", "List the notification targets, without secrets.", Role::operating,
     ServedBy::leader, Mutates::no, adapt<list_notify_targets>},
    // A target makes root connect to any address, and receives the problems of all resources.
    {"POST", "/v1/notifications", "Add or change a notification target.", Role::admin,
     ServedBy::leader, Mutates::yes, adapt<add_notify_target>},
    {"DELETE", "/v1/notifications/{target}", "Remove a notification target.", Role::admin,
     ServedBy::leader, Mutates::yes, adapt<remove_notify_target>},
    {"POST", "/v1/notifications/{target}/test", "Send a test message from this host.", Role::admin,
     ServedBy::any_host, Mutates::no, adapt<test_notify_target>},
    {"GET", "/v1/audit", "List the audit log.", Role::admin, ServedBy::leader_or_local, Mutates::no,
     adapt<list_audit_entries>},
    {"POST", "/v1/cluster/recover", "Recover the cluster after quorum loss.", Role::admin,
     ServedBy::any_host, Mutates::yes, adapt<recover_from_this_host>},
};

}  // namespace cierzo::api
