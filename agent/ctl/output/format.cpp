#include "agent/ctl/output/format.hpp"

#include <set>
#include <utility>
#include <vector>

#include "agent/ctl/output/table.hpp"
#include "resources/model/image.hpp"

namespace cierzo::ctl {
namespace {

// 3145728 -> "3.0 GiB"; people compare these, scripts read KiB.
std::string gib(std::uint64_t kib) {
  const std::uint64_t tenths = kib * 10 / (1024 * 1024);
  return std::to_string(tenths / 10) + "." + std::to_string(tenths % 10) + " GiB";
}

// Each resource, and below it what of it changes and what that does to VMs.
std::string show_rows(const std::vector<api::ChangeRow>& changes) {
  std::string out;
  for (const api::ChangeRow& change : changes) {
    out += change.name + ": " + change.change + "\n";
    for (const std::string& detail : change.details) out += "  " + detail + "\n";
    for (const std::string& effect : change.effects) out += "  => " + effect + "\n";
  }
  return out;
}

}  // namespace

std::string counted(std::size_t count, const std::string& thing) {
  return std::to_string(count) + " " + thing + (count == 1 ? "" : "s");
}

std::string joined(const std::vector<std::string>& texts, const std::string& between) {
  std::string out;
  for (const std::string& text : texts) out += (out.empty() ? "" : between) + text;
  return out;
}

std::string show_hosts(const api::StatusView& view, bool colour) {
  // While they are upgraded; otherwise it is the same in every line.
  std::set<std::string> versions;
  for (const api::HostRow& host : view.hosts) {
    if (!host.version.empty()) versions.insert(host.version);
  }
  Row heads = {{"ID"}, {"HOST"}, {"STATE"}, {"PART"}, {"ADDRESS"}, {"MEMORY FREE"}, {"CPUS FREE"}};
  if (versions.size() > 1) heads.push_back({"VERSION"});
  std::vector<Row> rows;
  for (const api::HostRow& host : view.hosts) {
    const bool known = host.memory_total_kib != 0;
    const bool leads = view.leader && view.leader->id == host.id;
    rows.push_back(
        {{std::to_string(host.id)},
         {host.name},
         state_cell(host.state),
         {leads          ? "leader"
          : host.witness ? (host.voter ? "witness" : "witness, no vote")
          : host.voter   ? "voter"
                         : "-"},
         {host.address},
         {known ? gib(host.memory_free_kib) + " of " + gib(host.memory_total_kib) : "-"},
         {known ? std::to_string(host.cpus_free) + " of " + std::to_string(host.cpus_total)
                : "-"}});
    if (versions.size() > 1) rows.back().push_back({host.version.empty() ? "-" : host.version});
    if (!host.reason.empty()) rows.push_back({{host.reason}});
  }
  return banner(view) + (view.leader ? "" : leader_line(view)) + table(heads, rows, colour);
}

std::string show_plan(const api::PlanView& view) {
  std::string out;
  for (const std::string& warning : view.warnings) out += "warning: " + warning + "\n";
  out += show_rows(view.changes);
  if (!view.changes.empty()) out += "\n";
  for (const api::ActionRow& action : view.actions) out += action.text + "\n";
  for (const api::BlockedRow& blocked : view.blocked) {
    out +=
        (blocked.waiting ? "wait " : "blocked ") + blocked.instance + ": " + blocked.reason + "\n";
  }
  return out + view.summary + "\n";
}

std::string show_confirmed(const api::ConfirmView& view) {
  std::string out;
  for (const api::ChangeRow& host : view.hosts) {
    out += host.name +
           (host.change == "unchanged" ? ": was confirmed lost before" : ": confirmed lost") + "\n";
  }
  for (const std::string& warning : view.warnings) out += "warning: " + warning + "\n";
  if (view.actions.empty()) out += "nothing of them can be started elsewhere now\n";
  for (const api::ActionRow& action : view.actions) out += action.text + "\n";
  return out;
}

std::string show_recovery(const api::RecoverView& view) {
  std::string out = view.host +
                    ": votes alone, so only its disk keeps what is declared; when others " +
                    "have joined give them votes, one at a time: agentctl host set NAME --voter " +
                    "yes\n" + "kept: what " + view.host + " has stored, " + view.catalog +
                    "; what was changed after that is gone\n";
  for (const std::string& name : view.lost) {
    out += name + ": confirmed lost: what it ran is started elsewhere\n";
  }
  for (const std::string& name : view.others) {
    out +=
        name + ": joins by itself when it is reached; until then what it may run is left alone\n";
  }
  return out + "hosts that are not named here are not known to " + view.host +
         ": if there are any, do not recover on it\n";
}

std::string show_outputs(const api::OutputsView& view) {
  if (view.outputs.empty()) return "its roles have said nothing\n";
  std::vector<Row> rows;
  for (const api::OutputRow& output : view.outputs) {
    rows.push_back({{output.instance},
                    {output.role},
                    {output.key},
                    {output.secret ? "(a secret)" : output.value}});
  }
  return table({{"INSTANCE"}, {"ROLE"}, {"KEY"}, {"VALUE"}}, rows, false);
}

// Of a digest what tells two images apart; --output json has it whole.
std::string show_images(const api::ImagesView& view) {
  if (view.images.empty()) return "no host has an image in its images folder\n";
  std::vector<Row> rows;
  for (const api::ImageRow& image : view.images) {
    rows.push_back({{image.image},
                    {image.host},
                    {image.bytes == 0 ? "-" : size_in_words(image.bytes)},
                    {image.sha256.empty() ? "-" : image.sha256.substr(0, 16)}});
    if (!image.reason.empty()) rows.push_back({{image.reason}});
  }
  return table({{"IMAGE"}, {"HOST"}, {"SIZE"}, {"SHA256"}}, rows, false);
}

std::string show_types(const api::TypesView& view) {
  std::vector<Row> rows;
  for (const api::TypeRow& type : view.types) {
    std::vector<std::string> roles;
    for (const api::RoleRow& role : type.roles) roles.push_back(role.name + " " + role.count);
    rows.push_back({{type.name}, {type.summary}});
    rows.push_back({{"roles: " + joined(roles, ", ")}});
    if (!type.attributes.empty()) {
      rows.push_back({{"attributes: " + joined(type.attributes, ", ")}});
    }
  }
  return table({{"TYPE"}, {"SUMMARY"}}, rows, false);
}

std::string show_event(const api::EventRow& event) {
  return event.time + "  " + event.host + "  " + event.message + "\n";
}

std::string show_changes(const api::ApplyAnswer& answer) {
  std::string out;
  for (const std::string& warning : answer.warnings) out += "warning: " + warning + "\n";
  return out + show_rows(answer.changes);
}

std::string show_history(const api::HistoryView& view) {
  std::vector<Row> rows;
  for (const api::RevisionRow& one : view.revisions) {
    rows.push_back({{std::to_string(one.revision)}, {one.time}, {one.who}, {one.what}});
    for (const std::string& detail : one.details) rows.push_back({{detail}});
  }
  return table({{"REVISION"}, {"TIME"}, {"WHO"}, {"WHAT"}}, rows, false);
}

}  // namespace cierzo::ctl
