#include <fmt/core.h>

#include "agent/ctl/output/format.hpp"
#include "agent/proto/json.hpp"

#include <algorithm>
#include <iomanip>
#include <map>
#include <set>
#include <sstream>
#include <utility>
#include <vector>

#include "agent/ctl/output/table.hpp"
#include "agent/problems/problems.hpp"
#include "manifests/join.hpp"
#include "resources/model/image.hpp"
#include "resources/model/reason.hpp"

namespace cierzo::ctl {
namespace {

// Formats 3221225472 bytes as "3.0 GiB".
std::string gib(double bytes) {
  const std::uint64_t tenths = (api::to_integer(bytes) * 10) >> 30;
  return fmt::format("{}.{} GiB", tenths / 10, tenths % 10);
}

// Returns a text such as "0 up, 1 down".
std::string link_states(const api::HostRow& host) {
  std::vector<std::string> parts;
  for (const api::LinkRow& link : host.links())
    parts.push_back(std::to_string(link.number()) + " " + api::word(link.state()));
  return or_dash(join(parts, ", "));
}

// Shows each resource with its changes and their effects on VMs. Only a plan shows the disks of an
// unchanged resource.
std::string show_rows(const Changes& changes, bool is_plan) {
  std::string out;
  for (const api::ChangeRow& change : changes) {
    if (change.change() == api::ChangeKind::updated) {
      for (const std::string& detail : change.details())
        out += change.name() + ": " + detail + "\n";
      continue;
    }
    std::string kind = api::word(change.change());
    std::replace(kind.begin(), kind.end(), '_', ' ');
    out += change.name() + ": " + kind + "\n";
    for (const std::string& detail : change.details()) out += "  " + detail + "\n";
    for (const std::string& line : change.diff()) out += "    " + line + "\n";
    for (const api::RoleDiskRow& row : change.disks()) {
      if (!is_plan && change.change() == api::ChangeKind::unchanged) break;
      out +=
          "  " + row.role() + " uses disk_mode: " + row.disk_mode() + " (" + row.reason() + ")\n";
    }
    if (const auto& names = change.empty_after_failover();
        !names.empty() && (is_plan || change.change() != api::ChangeKind::unchanged)) {
      out += "  would get an empty disk in a failover: " +
             problems::abbreviate_names({names.begin(), names.end()}) + "\n";
    }
    for (const std::string& effect : change.effects()) out += "  => " + effect + "\n";
    if (change.has_undo()) out += "  to undo it, run: " + change.undo() + "\n";
  }
  return out;
}

// Consecutive instances that are blocked for the same reason share a line.
std::string blocked_lines(const api::PlanView& view) {
  std::string out;
  for (auto row = view.blocked().begin(); row != view.blocked().end();) {
    const api::BlockedRow& first = *row;
    out += (first.waiting() ? "waiting " : "blocked ") + first.instance();
    while (++row != view.blocked().end() && !first.waiting() && !row->waiting() &&
           row->reason() == first.reason())
      out += ", " + row->instance();
    out += ": " + first.reason() + "\n";
  }
  return out;
}

}  // namespace

std::string size_text(double bytes) { return format_bytes(api::to_integer(bytes)); }

std::string warning_lines(const google::protobuf::RepeatedPtrField<std::string>& warnings) {
  return join(warnings, "", [](const std::string& text) { return "warning: " + text + "\n"; });
}

std::string double_quoted(const std::string& text) {
  return (std::ostringstream() << std::quoted(text)).str();
}

Cell state_cell(api::HostState::Value state) {
  return {api::word(state), state == api::HostState::online ? Paint::good
                            : state == api::HostState::lost ? Paint::bad
                                                            : Paint::busy};
}

Cell state_cell(api::ResourceState::Value state) {
  using State = api::ResourceState;
  const bool bad = state == State::degraded || state == State::failed;
  return {api::word(state), state == State::running   ? Paint::good
                            : state == State::stopped ? Paint::faint
                            : bad                     ? Paint::bad
                                                      : Paint::busy};
}

Cell state_cell(api::InstanceState::Value state) {
  using State = api::InstanceState;
  return {api::word(state), state == State::running                             ? Paint::good
                            : state == State::absent || state == State::stopped ? Paint::faint
                            : state == State::failed                            ? Paint::bad
                                                                                : Paint::busy};
}

Cell health_cell(const api::InstanceRow& instance) {
  if (instance.state() == api::InstanceState::stopped) return {"-", Paint::faint};
  return state_cell(instance.health());
}

std::string addresses_text(const api::InstanceRow& instance) {
  std::vector<std::string> parts;
  for (const api::InterfaceRow& interface : instance.interfaces()) {
    parts.insert(parts.end(), interface.addresses().begin(), interface.addresses().end());
    if (interface.addresses().empty() && interface.addressing() == "dhcp")
      parts.emplace_back("dhcp");
    for (const std::string& claimed : interface.guest_addresses())
      parts.push_back("(" + claimed + ")");
  }
  return parts.empty() ? or_dash(instance.address()) : manifests::join(parts, ",");
}

Cell state_cell(api::InstanceHealth::Value health) {
  using Health = api::InstanceHealth;
  const bool bad = health == Health::failing || health == Health::flapping;
  return {api::word(health), health == Health::passing ? Paint::good
                             : bad                     ? Paint::bad
                                                       : Paint::busy};
}

Cell replication_cell(const api::ReplicationRow& disk) {
  if (disk.state() == api::SyncState::in_sync) return {"in sync", Paint::good};
  if (disk.state() == api::SyncState::degraded) return {"degraded", Paint::bad};
  const std::string percent = disk.total_bytes() == 0
                                  ? ""
                                  : fmt::format(" {} %", api::to_integer(disk.done_bytes()) * 100 /
                                                             api::to_integer(disk.total_bytes()));
  return {api::word(disk.state()) + percent, Paint::busy};
}

std::vector<std::string> scrub_lines(const api::ReplicationRow& disk) {
  const api::ScrubRow& scrub = disk.scrub();
  std::vector<std::string> lines;
  if (!scrub.finished_at().empty())
    lines.push_back("scrubbed at " + scrub.finished_at() + ": " + scrub.result());
  if (!scrub.error().empty()) lines.push_back("the last scrub did not finish: " + scrub.error());
  if (disk.has_saved()) lines.insert(lines.end(), {disk.saved().text(), disk.saved().hint()});
  for (const std::string& host : disk.unverified())
    lines.push_back("the replica on " + host + " has caught up after a crash, and awaits a scrub");
  return lines;
}

bool changes_nothing(const Changes& changes) {
  return std::ranges::all_of(changes, [](const api::ChangeRow& row) {
    return row.change() == api::ChangeKind::unchanged;
  });
}

std::string show_hosts(const api::StatusView& view, bool color) {
  // Versions are shown only while they differ, as during an upgrade.
  std::set<std::string> versions;
  for (const api::HostRow& host : view.hosts()) {
    if (!host.version().empty()) versions.insert(host.version());
  }
  Row headers = {{"ID"},      {"HOST"},        {"STATE"},     {"ROLE"},
                 {"ADDRESS"}, {"MEMORY FREE"}, {"CPUS FREE"}, {"DISK FREE"}};
  const bool has_links = std::ranges::any_of(
      view.hosts(), [](const api::HostRow& host) { return !host.links().empty(); });
  const bool has_zones = std::ranges::any_of(view.hosts(), &api::HostRow::has_zone);
  if (has_zones) headers.push_back({"ZONE"});
  if (has_links) headers.push_back({"LINKS"});
  if (versions.size() > 1) headers.push_back({"VERSION"});
  std::vector<Row> rows;
  for (const api::HostRow& host : view.hosts()) {
    const bool known = host.memory_total_bytes() != 0;
    const bool leads = view.has_leader() && view.leader().id() == host.id();
    rows.push_back(
        {{std::to_string(host.id())},
         {host.name()},
         state_cell(host.state()),
         {leads            ? "leader"
          : host.witness() ? (host.voter() ? "witness" : "witness, no vote")
          : host.voter()   ? "voter"
                           : "-"},
         {host.address()},
         {known ? gib(host.memory_free_bytes()) + " of " + gib(host.memory_total_bytes()) : "-"},
         {known ? fmt::format("{} of {}", host.cpus_free(), host.cpus_total()) : "-"},
         {host.disk_total_bytes() == 0
              ? "-"
              : gib(host.disk_free_bytes()) + " of " + gib(host.disk_total_bytes())}});
    if (has_zones) rows.back().push_back({or_dash(host.zone())});
    if (has_links) rows.back().push_back({link_states(host)});
    if (versions.size() > 1) rows.back().push_back({or_dash(host.version())});
    for (const api::StorageClassRow& storage_class : host.storage_classes()) {
      if (!storage_class.problem().empty()) continue;
      rows.push_back(
          {{"storage class " + storage_class.name() + ": " + gib(storage_class.free_bytes()) +
            " of " + gib(storage_class.total_bytes()) + " free"}});
    }
    if (!host.reason().empty()) rows.push_back({{host.reason()}});
  }
  return banner(view) + (view.has_leader() ? "" : leader_line(view)) + table(headers, rows, color);
}

std::string show_plan(const api::PlanView& view) {
  std::string out = warning_lines(view.warnings()) + show_rows(view.changes(), true);
  if (!view.changes().empty()) out += "\n";
  for (const api::ActionRow& action : view.actions()) out += action.text() + "\n";
  out += blocked_lines(view);
  for (const api::LabCapacityRow& lab : view.labs()) {
    const std::string all = counted(lab.seat_count(), "seat");
    if (lab.has_blocked_vms() && lab.fitting() == lab.seat_count() && lab.problem().empty()) {
      out +=
          lab.lab() + ": the hosts have capacity for " + all + ", but see the blocked VMs above\n";
      continue;
    }
    out += lab.lab() + ": " +
           (lab.fitting() < lab.seat_count()
                ? "only " + std::to_string(lab.fitting()) + " of " + all + " fit"
            : lab.problem().empty() ? "all seats fit (" + all + ")"
                                    : "all seats fit (" + all + "), but not all replicas") +
           "\n";
  }
  return out + view.summary() + "\n";
}

std::string show_confirmed(const api::ConfirmView& view) {
  std::string out;
  for (const api::ChangeRow& host : view.hosts()) {
    out += host.name() +
           (host.change() == api::ChangeKind::unchanged ? ": already confirmed lost"
                                                        : ": confirmed lost") +
           "\n";
  }
  out += warning_lines(view.warnings());
  if (view.actions().empty()) out += "this starts no VM now\n";
  for (const api::ActionRow& action : view.actions()) out += action.text() + "\n";
  return out;
}

std::string show_recovery(const api::RecoverView& view) {
  std::string out = view.host() + ": becomes the only voter\ncatalog: " + view.catalog() +
                    ", as stored on " + view.host() + "; later changes are lost\n";
  for (const std::string& name : view.lost()) {
    out += name + ": confirmed lost; its VMs fail over, unless they need its disks\n";
  }
  for (const std::string& name : view.others()) {
    out += name + ": rejoins when it is reachable; its VMs are not touched until then\n";
  }
  for (const std::string& work : view.ended()) out += "this ends " + work + "\n";
  return out + "do not recover on " + view.host() +
         " if the cluster has hosts that are not listed here\n";
}

// The table abbreviates the digests. --output json has them in full.
std::string show_images(const api::ImagesView& view) {
  if (view.images().empty()) return "no host has an image in its image directory\n";
  std::vector<Row> rows;
  for (const api::ImageRow& image : view.images()) {
    rows.push_back({{image.image()},
                    {image.host()},
                    {image.size_bytes() == 0 ? "-" : size_text(image.size_bytes())},
                    {image.sha256().empty() ? "-" : image.sha256().substr(0, 16)}});
    if (!image.reason().empty()) rows.push_back({{image.reason()}});
  }
  return table({{"IMAGE"}, {"HOST"}, {"SIZE"}, {"SHA256"}}, rows);
}

std::string show_event(const api::EventRow& event) {
  return event.occurred_at() + "  " + event.host() + "  " + event.message() + "\n";
}

std::string show_changes(const api::ApplyAnswer& answer) {
  return warning_lines(answer.warnings()) + show_rows(answer.changes(), false);
}

namespace {

// Lists the replicated disks, each followed by its reason and by its replicas that are not current.
std::string show_replicated(const api::DisksView& view) {
  std::map<std::string, std::vector<Row>> by_instance;
  for (const api::ReplicationRow& disk : view.replicated()) {
    auto& rows = by_instance[disk.instance()];
    std::vector<std::string> hosts(disk.in_sync().begin(), disk.in_sync().end());
    if (!disk.syncing_to().empty()) hosts.push_back(disk.syncing_to());
    const std::string replicas = hosts.empty() ? disk.replica() : manifests::join(hosts, ",");
    rows.push_back(
        {{disk.instance()}, {disk.primary()}, {or_dash(replicas)}, replication_cell(disk)});
    if (disk.state() == api::SyncState::degraded && !disk.reason().empty()) {
      rows.push_back({{disk.reason()}});
    }
    for (const std::string& text : scrub_lines(disk)) rows.push_back({{text}});
  }
  for (const api::ReplicaRow& replica : view.replicas()) {
    auto& rows = by_instance[replica.instance()];
    if (rows.empty()) {
      rows.push_back({{replica.instance()}, {"-"}, {replica.host()}, {"not in use"}});
    } else if (replica.state() == api::ReplicaState::current) {
      continue;
    }
    rows.push_back({{api::word(replica.state()) + " replica on " + replica.host() + " (" +
                     size_text(replica.size_bytes()) + ")"}});
  }
  std::vector<Row> rows;
  for (const auto& [name, own] : by_instance) rows.insert(rows.end(), own.begin(), own.end());
  if (rows.empty()) return {};
  return table({{"INSTANCE"}, {"PRIMARY"}, {"REPLICA"}, {"STATE"}}, rows) + "\n";
}

std::string show_deletions(const api::DisksView& view) {
  std::vector<Row> rows;
  for (const api::DeletionRow& deletion : view.deletions()) {
    rows.push_back({{deletion.name()},
                    {std::to_string(deletion.id())},
                    {size_text(deletion.size_bytes())},
                    {deletion.deleted_at()},
                    {or_dash(deletion.expires_at())},
                    {deletion.user()}});
  }
  if (rows.empty()) return {};
  return table({{"RESOURCE"}, {"ID"}, {"SIZE"}, {"DELETED"}, {"EXPIRES"}, {"BY"}}, rows) +
         "to bring one back, run: agentctl undelete RESOURCE --id ID\n\n";
}

}  // namespace

std::string describe_retained_disk(const api::DiskRow& disk, const std::string& outcome) {
  return std::string(disk.stateful() ? "stateful " : "") + "disk " + disk.id() + " of " +
         disk.instance() + " on " + disk.host() + " " + outcome + " (" +
         size_text(disk.size_bytes()) + ")" + prefixed("; ", disk.backup());
}

std::string show_disks(const api::DisksView& view) {
  const std::string replicated = show_replicated(view) + show_deletions(view);
  if (view.disks().empty()) return replicated + "no disks are retained\n";
  std::vector<Row> rows;
  for (const api::DiskRow& disk : view.disks()) {
    rows.push_back(
        {{disk.instance()},
         {disk.id()},
         {disk.host() + (disk.has_storage_class() ? " (" + disk.storage_class() + ")" : "")},
         {size_text(disk.size_bytes())},
         {disk.stateful() ? "yes" : "no"},
         {disk.retained_at()},
         {disk.has_kept_for() ? "never" : disk.expires_at()}});
    rows.push_back({{(disk.restoring() ? "being restored; " : "") + disk.reason() +
                     (disk.has_kept_for() ? "; it has " + disk.kept_for() : "")}});
  }
  return replicated +
         table({{"INSTANCE"}, {"ID"}, {"HOST"}, {"SIZE"}, {"STATEFUL"}, {"RETAINED"}, {"EXPIRES"}},
               rows);
}

bool is_on_host(const api::EvacuationRow& row) {
  using State = api::Evacuation;
  return row.state() != State::disk_only && row.state() != State::replica_only &&
         row.state() != State::syncing && row.state() != State::degraded;
}

std::string describe_evacuation(const api::EvacuationRow& row) {
  if (row.state() == api::Evacuation::blocked) return "cannot be evacuated: " + row.reason();
  if (row.state() == api::Evacuation::disk_only) return row.reason();
  if (row.state() == api::Evacuation::syncing) return "is waiting for its replica: " + row.reason();
  if (row.state() == api::Evacuation::degraded) {
    return "is left without a replica and cannot fail over: " + row.reason();
  }
  if (row.state() == api::Evacuation::replica_only) {
    return "keeps its replica on this host, because " + row.reason() +
           "; it cannot fail over while this host is down";
  }
  const std::string how = row.loses_disk() ? " (restarts on an empty disk)" : "";
  return (row.state() == api::Evacuation::waiting ? "is waiting to move" : "is moving") + how +
         prefixed(": ", row.reason());
}

std::string show_drained_copies(const api::DrainView& view) {
  std::string out;
  if (!view.single_copy().empty()) {
    out = "these disks have one copy and cannot fail over while " + view.host() +
          " is down: " + manifests::join(view.single_copy(), ", ") + "\n";
  }
  if (view.for_reboot() && !view.full_copy().empty()) {
    out += "these disks are copied in full, because their replicas' hosts cannot take their VMs: " +
           manifests::join(view.full_copy(), ", ") + "\n";
  }
  return out;
}

std::string show_drain(const api::DrainView& view) {
  if (view.drain() == api::DrainMode::no) {
    return view.host() + " accepts VMs again; to even out the load, run: agentctl rebalance\n";
  }
  std::string out, disks;
  for (const api::EvacuationRow& row : view.instances()) {
    (is_on_host(row) ? out : disks) +=
        "  " + row.instance() + " " + describe_evacuation(row) + "\n";
  }
  disks += show_drained_copies(view);
  const bool syncs = std::ranges::any_of(
      view.instances(), [](const auto& row) { return row.state() == api::Evacuation::syncing; });
  if (!out.empty() || syncs) return view.host() + ":\n" + out + disks;
  std::string verdict = view.for_reboot() ? " and can be rebooted" : " and can be shut down";
  if (!view.quorum_loss().empty()) verdict = ", but " + view.quorum_loss();
  if (view.for_reboot()) verdict += "; afterward, run: agentctl host undrain " + view.host();
  return view.host() + " runs no VMs" + verdict + "\n" + disks;
}

std::string show_rebalance(const api::RebalanceView& view) {
  std::string out;
  if (!view.current().empty()) {
    out = view.current() + " is moving" + prefixed(": ", view.reason()) + "\n";
  }
  for (const std::string& line : view.pinned()) out += line + "\n";
  if (view.moves().empty() && !view.current().empty()) return out;
  if (view.moves().empty()) {
    return out + (out.empty() ? "nothing to move: the cluster is balanced\n" : "nothing to move\n");
  }
  bool loses = false, stops = false;
  for (const api::MoveRow& row : view.moves()) {
    out += "  " + row.instance() + " from " + row.from() + " to " + row.to() +
           (row.live()         ? " (live migration): "
            : row.loses_disk() ? " (restart on an empty disk): "
                               : " (restart): ") +
           row.reason() + "\n";
    loses = loses || row.loses_disk();
    stops = stops || !row.live();
  }
  if (!stops) return out + "VMs move one at a time.\n";
  out +=
      "VMs move one at a time. A restart causes downtime, so stateful VMs that would need one stay "
      "in place.";
  return out + (loses ? " The old disks are retained (agentctl disk list).\n" : "\n");
}

}  // namespace cierzo::ctl
