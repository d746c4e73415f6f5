// What people and scripts see of a site: the answers and requests of the control socket, as plain
// values. The names of the fields are the names in the JSON (agent/proto/json.hpp turns one into
// the other) and do not change. Numbers are numbers in the JSON, so none exceeds 2^53.
//
// Nothing here is ever read back as a fact about the world: the leader decides from the catalog and
// from reports, and these are pictures of it.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "agent/proto/disk_views.hpp"
#include "resources/model/resource.hpp"

namespace cierzo::api {

// ---- GET /v1/status, GET /v1/hosts (the same without resources)

struct LeaderView {
  std::uint32_t id = 0;
  std::string name;
  std::uint64_t term = 0;  // The term's counter; its owner is `id`.
};

struct HostRow {
  std::uint32_t id = 0;
  std::string name;
  std::string state;  // alive suspect lost held unjoined
  bool voter = false;
  bool witness = false;  // It runs nothing, and votes unless the site's recovery took its vote.
  std::string address;
  std::string reason;  // Why it is not simply alive: "no report for 12 s"; empty if nothing.
  std::uint64_t memory_total_kib = 0, memory_free_kib = 0;  // 0 and 0: not known.
  std::int32_t cpus_total = 0, cpus_free = 0;
  // What its loss proves: "" (not lost), permit-ended, disks-released, confirmed, fenced;
  // added: it was not heard since it became a host of the site, so nothing was started there.
  std::string lost_proof;
  std::string drain{};                // no all keep-disks
  bool maintenance = false;           // Also where the whole site is.
  std::string version{};              // The version of its agent; empty if unknown.
  std::uint64_t memory_kept_kib = 0;  // For the host itself, beside the total.
  bool well = false;  // It is alive, and all that `reason` says is wanted: maintenance, a copy.
};

// Of a role that is left alone, since nothing has made it well, until `agentctl reset`.
struct BreakerRow {
  std::string role;
  std::string reason;  // What failed, how often: "start failed 10 times: exit status 1: ..."
};

struct InstanceRow {
  std::string name;
  std::vector<std::string> roles;
  std::string address;
  std::string host;         // Its name; empty: on none, or nobody knows.
  std::string state;        // absent starting booting configuring running draining paused
                            // stopping failed unknown
  std::string health;       // passing failing flapping unknown
  std::string incarnation;  // "counter.owner.sequence"; empty: it was never started.
  std::string reason;       // Why it is not simply running; empty if nothing.
  std::string load{};       // How busy its roles say they are: "node=5"; empty: none says it.
  std::vector<BreakerRow> breakers{};  // Those that are open.
};

// Of a role with several addresses, or with other than all of them in use.
struct ScaleRow {
  std::string role;
  std::int32_t wanted = 0;     // Instances.
  std::int32_t declared = 0;   // What its manifest wants: another number where it was scaled.
  std::int32_t addresses = 0;  // As many as it can be scaled to.
};

struct ResourceRow {
  std::string type, name;
  std::string ensure;  // running stopped absent
  std::string state;   // running converging degraded stopped failed
  std::vector<InstanceRow> instances;
  std::vector<ScaleRow> scale{};
};

struct StatusView {
  std::optional<LeaderView> leader;  // null in the JSON where there is none.
  std::vector<HostRow> hosts;
  std::vector<ResourceRow> resources;
  bool local_view =
      false;  // There is no leader to ask: this is what the answering host knows itself.
  // Why nothing of lost hosts is replaced; empty: it is. (rule 19)
  std::string brake;
  std::string no_leader;  // Why: "1 of 3 voters reachable, 2 needed; missing: node2, node3".
  // Why nothing is done on the whole site, and for how long; empty: it is.
  std::string maintenance{};
  std::string reserve{};  // What would find no room if a host were lost
                          // (monitor/status/failover_capacity.hpp).
};

// ---- POST /v1/hosts/change, answered by an ApplyAnswer

struct HostChange {
  std::string action;  // add remove set replace
  std::string name;
  std::uint32_t id = 0;      // Of add.
  std::string address, key;  // Of add and replace; address of set, too. Empty: as it is.
  std::string voter;         // yes, no; empty: of add no, of set as it is.
  bool witness = false;      // Of set.
  // Of remove and replace: the machine is switched off for good. With `witness`: it has no
  // hypervisor.
  bool force = false;
};

// ---- POST /v1/hosts/drain

struct DrainRequest {
  std::string host;         // Its name.
  bool undo = false;        // It takes VMs again.
  bool keep_disks = false;  // Only what loses no disk by it leaves.
  bool dry_run = false;     // Only say what it leads to, or how far it is.
};

struct LeavingRow {
  std::string instance;
  // goes: it is on its way. waits: for its turn. stays: it cannot leave. disk: only its disk is
  // there, since its resource is stopped.
  std::string way;
  bool loses_disk = false;  // It begins on a fresh one, elsewhere.
  std::string reason;
  bool live = false;  // It leaves while it runs, with its disk.
};

struct DrainView {
  std::string host;
  std::string drain;                  // As HostRow::drain.
  std::vector<LeavingRow> instances;  // That are still there, or have their disk there.
};

// ---- POST /v1/rebalance

struct RebalanceRequest {
  std::string begin;  // The instance that is to move now, the next one of the plan; empty: none is.
};

struct MoveRow {
  std::string instance;
  std::string from, to;     // Names of hosts.
  std::string reason;       // What is better then.
  bool loses_disk = false;  // It begins on a fresh one.
  bool live = false;        // It moves while it runs.
};

struct RebalanceView {
  std::vector<MoveRow> moves;  // In their order; none while one is under way.
  std::string moving;          // The instance that was begun with, until it serves again.
  std::string reason;          // Why that does not serve yet, or why nothing can be moved now.
  bool failed = false;         // That does not get well by itself: nothing else moves.
  std::vector<std::string> staying{};  // VMs that their storage binds to their host, and why.
};

// ---- POST /v1/maintenance, POST /v1/leader/handover: answered by an ApplyAnswer

struct MaintenanceRequest {
  std::string host;  // Empty: the whole site.
  bool on = false;
  std::uint64_t seconds = 0;  // Then it ends by itself; 0: when somebody ends it.
};

struct HandOverRequest {
  std::string host;  // Who is to lead; empty: the leader chooses.
};

// ---- POST /v1/plan, POST /v1/apply

// Everything that one `agentctl apply` declares: stored as a whole or not at all. Sent to /v1/plan
// it asks what would be done; empty, what is being done.
struct ApplyRequest {
  std::vector<Resource> resources;  // Each from read_resource; its files are read already.
  std::map<std::string, std::map<std::string, std::string>> types;  // Type::files of those used.
  std::map<std::string, Places> places;  // By resource: where its manifest says what.
  // What was planned: resource -> ChangeRow::before. Refused where one is another by now.
  std::map<std::string, std::string> planned{};
  // The explicit word that another image may put aside disks which hold what nobody else has.
  bool new_disks = false;
  // Resources to be as they were: name -> revision; 0: the one before. They are not in `resources`.
  std::map<std::string, std::uint32_t> rollback{};
};

struct ChangeRow {
  std::string name;
  std::string change;  // created changed unchanged removed
  // "vm_mem: 1 GiB -> 2 GiB"; of secrets only that they change.
  std::vector<std::string> details{};
  std::vector<std::string> effects{};  // On VMs: "removed, their disks retained: myweb-server-3"
  bool removes_disks = false;          // Among the effects.
  std::string ensure{};                // What it is to be: running stopped absent
  // As it is in the catalog, to be given back as ApplyRequest::planned; empty: it is not there.
  std::string before{};
};

struct ActionRow {
  std::string action;  // start, stop, configure, ...: one word for a script to look at.
  std::string instance;
  std::string host;  // Its name.
  std::string reason;
  std::string text;  // As people read it: "start myweb-server-1 on node2: host node1 lost".
};

struct BlockedRow {
  std::string instance;
  bool waiting = false;  // True: an earlier step is under way. False: the world lacks something.
  std::string reason;
};

struct PlanView {
  std::vector<ActionRow> actions;  // In order.
  std::vector<BlockedRow> blocked;
  std::string summary;                  // "4 actions now, 2 instances wait"
  std::vector<std::string> warnings{};  // What apply would warn of.
  std::vector<ChangeRow> changes{};     // Of what is declared: what apply would store.
};

// ---- POST /v1/resources/NAME/scale, .../reset: answered by an ApplyAnswer

struct ScaleRequest {
  std::map<std::string, std::int32_t> roles;  // Role -> instances.
};

struct ResetRequest {
  std::string instance;  // Empty: all of the resource.
};

// ---- GET /v1/resources/NAME/outputs

struct OutputRow {
  std::string instance, role, key;
  std::string value;    // Empty of a secret.
  bool secret = false;  // Nobody is shown it.
};

struct OutputsView {
  std::vector<OutputRow> outputs;
};

// ---- GET /v1/images

// An image in the images' folder of one host, or on its way there.
struct ImageRow {
  std::string image, host;
  std::uint64_t bytes = 0;  // With its kernel and initial RAM disk. 0: not read yet.
  std::string sha256;       // Of the disk's file.
  std::string reason;       // "copying, 45 % of 1.2 GiB"; why it cannot be copied; who has another.
};

struct ImagesView {
  std::vector<ImageRow> images;  // By image, then by host.
};

// ---- GET /v1/resources/NAME/history

struct RevisionRow {
  std::uint32_t revision = 0;
  std::string time;  // RFC 3339 in UTC
  std::string who;   // "alice on node2"
  std::string what;  // created changed scaled stopped started deleted rolled back to 3
  std::vector<std::string> details{};  // As in ChangeRow.
};

struct HistoryView {
  std::vector<RevisionRow> revisions;  // The newest first.
};

// ---- GET /v1/backup

// What is declared on a site, secrets included, and who its hosts are.
inline constexpr const char* backup_format = "cierzo backup 1";
struct BackupView {
  std::string format;             // backup_format
  std::string time;               // RFC 3339 in UTC
  std::string software;           // Version of the agent that made it.
  std::vector<HostChange> hosts;  // As `host add` wants them; those that vote have `voter`.
  ApplyRequest declared;
};

// Of apply, stop, start and delete: what a majority of the voters has stored. `outcome` is accepted
// from the agent; agentctl, which waits, makes it converged, failed or timed out.
struct ApplyAnswer {
  std::vector<ChangeRow> changes;
  std::vector<std::string> warnings;
  std::string outcome = "accepted";
  double waited_s = 0;
};

// ---- POST /v1/confirm-lost

// An administrator's word that these hosts are really down. (rule 14)
struct ConfirmRequest {
  std::vector<std::string> hosts;
  bool dry_run = false;  // Only say what it would lead to.
};

struct ConfirmView {
  std::vector<ChangeRow> hosts;  // confirmed unchanged
  // What their resources are then given elsewhere, as far as there is room for it now.
  std::vector<ActionRow> actions;
  std::vector<std::string> warnings;
};

// ---- POST /v1/site/recover

// Makes the site anew from what the asked host has stored. (rule 22)
struct RecoverRequest {
  std::vector<std::string> lost;       // Hosts that are gone for good, or have lost their state.
  std::vector<std::string> addresses;  // "node2=192.0.2.12:7400": where hosts really are.
  bool dry_run = false;                // Only say what it would lead to.
};

struct RecoverView {
  std::string host;     // The one that votes from then on.
  std::string catalog;  // What is kept: "change 7 of term 3 by node1"; later ones are gone.
  std::vector<std::string> lost, others;  // Names; others: unknown until they have joined.
};

// ---- POST /v1/site/invite, POST /v1/site/join: how hosts come into the site
// (agent/cluster/join_tokens.hpp)

// A host of the site as another host's configuration names it.
struct MemberRow {
  std::uint32_t id = 0;
  std::string name, address, key;  // The key is public, as everywhere here.
  bool voter = false, witness = false;
};

// Whoever has the secret half of this key may bring one host in.
struct InviteRequest {
  std::string key;            // Its secret half is in the token: no agent ever has it.
  std::string name;           // That the host must have; empty: whatever name is free.
  std::uint32_t seconds = 0;  // How long it is good for.
  // Nobody is invited: what was given before and not used is taken back; with `name` only its own.
  bool revoke = false;
};

struct InviteView {
  std::string expires;                 // RFC 3339 in UTC.
  std::vector<MemberRow> members;      // Whom the new host can ask.
  std::vector<std::string> revoked{};  // "for node4, good until 2027-01-01T10:00:00Z"
};

// What a host says of itself that wants to be let in.
struct JoinRequest {
  std::string invitation;          // The public half of its token's key, as it has proven.
  std::string name, address, key;  // Its own.
};

struct NetworkRow {
  std::string name, cidr, bridge, gateway;
  std::vector<std::string> dns;
};

// A key of the configuration that is the same on every host: "recovery.brake", "40%".
struct SettingRow {
  std::string key, value;
};

// The site's timing: the keys are those of `timing:`, as "permit". Asked for: only what changes.
struct TimingView {
  std::vector<SettingRow> settings;
};

// All that the configuration of a host needs that has been let in.
struct JoinView {
  std::uint32_t id = 0;              // Its number.
  std::vector<MemberRow> members;    // Itself among them.
  std::vector<NetworkRow> networks;  // As the leader's host has them.
  std::vector<SettingRow> settings;
};

// ---- GET /v1/events?after=N&wait=SECONDS

struct EventRow {
  std::uint64_t sequence = 0;  // In the order in which the answering agent heard of them.
  std::string time;            // RFC 3339 in UTC with milliseconds: "2024-05-01T10:00:00.000Z"
  std::string host;            // Name of the host that tells it.
  std::string kind;            // leader, host, instance, resource, action
  std::string subject;
  std::string message;
  std::string id{};  // The same whoever is asked, and no other event's.
};

// Sequence numbers mean something within one `source` only: a new leader counts for itself. Who
// follows starts again at 0 when the source is another, and passes over the ids that it has seen.
struct EventsView {
  std::string source;
  std::vector<EventRow> events;  // Those above `after`, oldest first; empty when `wait` has passed.
  std::uint64_t last = 0;        // To ask after next.
};

// ---- What a program of hooks.d reads on its standard input (docs/monitoring.md)

struct HookView {
  std::string event{};  // elected demoted host-lost instance-replaced breaker-open
  std::string time{};   // As in EventRow.
  std::string agent{};  // Name of the host that runs the program.
  std::uint64_t term = 0;
  std::string host{};              // That it is about; empty: none.
  std::string instance{}, role{};  // Likewise.
  std::string message{};           // For people.
};

// ---- GET /v1/describe/NAME

struct RoleRow {
  std::string name;
  std::string count;  // Of a type "1", "0..1", "1.."; of a resource "2 of 4".
  std::vector<std::string> after;
};

struct FactRow {
  std::string about;  // Of what: an instance, a role in it, a copy on a host; empty: of it all.
  std::string name, value;
};

// All that is known of a resource, an instance or a host.
struct DescribeView {
  std::string kind;  // resource instance host
  std::string name;
  std::vector<HostRow> hosts;          // Where it is, or itself.
  std::vector<ResourceRow> resources;  // With the instances that it is about.
  std::vector<RoleRow> roles;          // Of a resource, in the order of its type.
  std::vector<FactRow> facts;
  std::vector<std::string> next;  // What to do about it; empty: nothing is wrong.
  std::vector<EventRow> events;   // The last ones about it, oldest first.
};

// ---- POST /v1/instances/NAME/exec?wait=SECONDS

struct ExecRequest {
  std::vector<std::string> command;  // Program and arguments; no shell takes them apart.
  std::string input;                 // Its standard input; any bytes.
};

struct ExecView {
  std::string instance, host;
  std::int32_t exit_code = 0;                   // 128 + signal where it was killed.
  std::string output, errors;                   // Any bytes; Base64 in the JSON.
  bool output_cut = false, errors_cut = false;  // There was more.
  bool timed_out = false;                       // It was killed when `wait` had passed.
};

struct ExecShown : ExecView {};  // What agentctl prints for --output json: as text.

// ---- POST /v1/instances/NAME/logs

struct LogsRequest {
  std::string role;        // Only of its scripts; empty: the console and all scripts.
  std::int32_t lines = 0;  // The last so many of each; where `marks` says nothing.
  std::map<std::string, std::uint64_t> marks;  // LogPart::next of the last answer, to go on from.
};

struct LogPart {
  std::string source;      // "console", or the name of a script's log: "server-start".
  std::string text;        // Readable: without control characters.
  std::uint64_t next = 0;  // Bytes of it that are known now.
};

struct LogsView {
  std::string instance, host;
  std::vector<LogPart> parts;  // The one that was written last is the last.
  std::string lacks;           // What cannot be shown, and why; empty: nothing.
};

// ---- POST /v1/instances/NAME/console

// Keys in, characters out: again and again, each answered as soon as there is something.
struct ConsoleRequest {
  std::string session;  // Of the first answer; empty: the first question.
  std::string input;    // Any bytes.
  bool take = false;    // Of the first: whoever has the console loses it.
  bool close = false;   // Of the last.
};

struct ConsoleView {
  std::string session, host;
  std::string output;  // Any bytes; Base64 in the JSON.
};

// ---- GET /v1/types, GET /v1/version

struct TypeRow {
  std::string name, summary, digest;
  std::vector<RoleRow> roles;
  std::vector<std::string> attributes;  // Names; a required one has `*` behind it.
};

struct TypesView {
  std::vector<TypeRow> types;
};

struct VersionView {
  std::string software;  // "0.1.0"
  std::string host;      // Name of the host whose agent answers.
};

// ---- What agentctl prints of its own, for --output json

struct VersionsView {
  std::string agentctl;
  std::string agent, host;  // Of the agent that answered; empty: none did.
};

struct KeyView {
  std::string file;  // Holds the secret key.
  std::string public_key;
};

struct TokenView {
  std::string token;    // A secret until it is used or expires.
  std::string expires;  // RFC 3339 in UTC.
};

// Of `site init` and `host join`.
struct SetupView {
  std::string change;  // created unchanged
  std::string file;    // The configuration.
  std::uint32_t id = 0;
  std::string name, address, key;
  bool started = false;  // Its guard and agent run.
  std::vector<std::string> warnings;
};

struct ValidateView {
  bool valid = false;
  std::vector<std::string> resources;  // "web myweb"
  std::vector<std::string> mistakes, warnings;
};

// ---- Every answer whose status is not 200

struct ErrorView {
  std::string error;                  // One line: the thing and its state.
  std::vector<std::string> mistakes;  // All of them, where several things are wrong at once.
  std::string next;                   // What to do about it: a command where there is one.
};

}  // namespace cierzo::api
