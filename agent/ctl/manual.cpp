#include "agent/ctl/manual.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <map>

#include "agent/config/keys.hpp"
#include "agent/ctl/output/wrap.hpp"
#include "manifests/ascii.hpp"
#include "manifests/join.hpp"
#include "resources/common/stability.hpp"

namespace cierzo::ctl {
namespace {

constexpr std::size_t help_columns = 80;
constexpr const char* generated_notice =
    "<!-- Generated from {}. To update it, run ctl_test with CIERZO_REWRITE=1. -->\n";

constexpr const char* daily_help = R"(Usage: agentctl [OPTIONS] SUBCOMMAND

VMs and resources:
  create, clone, delete       Create a VM, copy it or delete it
  list, describe              List the VMs, or show one in detail
  start, stop, restart        Start a VM, shut it down or restart it
  set, edit                   Change one setting, or the whole manifest
  plan, apply                 Preview or deploy a manifest file
  console, exec, logs         Open a console, run a command or read the logs
  migrate                     Live-migrate a VM to another host
  snapshot, backup            Create, list and restore snapshots and backups

Cluster:
  cluster init                Create a cluster on this host
  host invite, host join      Add a host
  host list, host drain       List the hosts, or empty one for maintenance
  status, events, doctor      Show problems, history and configuration errors
  image, network, job         Manage images, guest networks and long operations
  ui                          Print a link to the web console

Help for a subcommand:        agentctl SUBCOMMAND --help
All subcommands and options:  agentctl help --all
)";

// A term and its meaning.
using Definitions = std::vector<std::pair<std::string, std::string>>;

Definitions list_exit_codes() {
  Definitions items{{"0", "Success."}};
  for (const api::ErrorCode& code : api::error_codes) {
    items.emplace_back(std::to_string(code.exit),
                       fmt::format("`{}`: {}{}", code.name, code.meaning,
                                   code.is_retryable ? " A retry is safe." : ""));
  }
  items.emplace_back(std::to_string(exit_attention),
                     "With --exit-code: `status` has found problems, or `plan` has found changes.");
  items.emplace_back(std::to_string(exit_command_timed_out), "`exec` only: the command timed out.");
  items.emplace_back(std::to_string(exit_not_run),
                     "`exec` only: the command did not run, or its result is unknown.");
  return items;
}

// The keys point into one table, so the map has its order.
std::map<const Category*, std::vector<const Subcommand*>> by_category(const Subcommand& table) {
  std::map<const Category*, std::vector<const Subcommand*>> found;
  for (const Subcommand* leaf : table.leaves())
    found[&category_of(leaf->info.name)].push_back(leaf);
  return found;
}

// Returns "agentctl scale [OPTIONS] NAME ROLE=N...".
std::string synopsis(const Subcommand& subcommand) {
  std::string options, arguments = subcommand.subcommands.empty() ? "" : " SUBCOMMAND";
  for (const Option& option : subcommand.options) {
    if (option.is_positional()) {
      const std::string value = option.name + (option.is_repeated() ? "..." : "");
      arguments += option.required ? " " + value : " [" + value + "]";
    } else {
      options = " [OPTIONS]";
    }
  }
  return command_name(subcommand) + options + arguments;
}

Definitions option_definitions(const Subcommand& subcommand) {
  Definitions items;
  for (const Option& option : subcommand.options) {
    std::string help = option.help;
    if (!option.default_text.empty()) help += " (default: " + option.default_text + ")";
    if (option.required && !option.is_positional()) help += " (required)";
    std::string term = option.name;
    if (!option.short_name.empty()) term += ", " + option.short_name;
    if (!option.value_name.empty()) term += " " + option.value_name;
    items.emplace_back(term, help);
  }
  return items;
}

// Returns the summary and the description as paragraphs.
std::string introduction(const Subcommand& subcommand) {
  const bool is_stable =
      stability_of(InterfaceKind::command, subcommand.info.name) == Stability::stable;
  return fmt::format(
      "{}.\n{}{}", subcommand.info.summary, subcommand.info.description,
      is_stable ? "" : "\nThis subcommand is experimental: any release may change it.\n");
}

std::string example_lines(const Subcommand& subcommand, std::string_view indent) {
  return manifests::join(subcommand.info.examples, "", [&](std::string_view example) {
    return fmt::format("{}{}\n", indent, example);
  });
}

std::string help_section(const std::string& title, const Definitions& items,
                         std::size_t term_width = 0) {
  if (items.empty()) return {};
  for (const auto& [term, meaning] : items) term_width = std::max(term_width, term.size());
  std::string out = "\n" + title + ":\n";
  for (const auto& [term, meaning] : items) {
    out += wrap_text(fmt::format("  {:{}}  ", term, term_width), meaning, help_columns, 0);
  }
  return out;
}

// Lists all subcommands by category, in columns that line up across the categories.
std::string help_overview(const Subcommand& table) {
  std::size_t name_width = 0;
  for (const Subcommand* leaf : table.leaves())
    name_width = std::max(name_width, leaf->info.name.size());
  std::string out;
  for (const auto& [category, leaves] : by_category(table)) {
    Definitions items;
    for (const Subcommand* leaf : leaves) items.emplace_back(leaf->info.name, leaf->info.summary);
    out += help_section(category->title, items, name_width);
  }
  return out;
}

// Escapes backslashes, dashes, and lines that man(7) would take for a request.
std::string escape_roff(std::string_view text) {
  std::string out;
  for (const char c : text) {
    const bool line_start = out.empty() || out.back() == '\n';
    if (line_start && (c == '.' || c == '\'')) out += "\\&";
    if (c == '\\') {
      out += "\\e";
    } else if (c == '-') {
      out += "\\-";
    } else if (c != '`') {
      out += c;
    }
  }
  return out;
}

std::string roff_list(const Definitions& items) {
  return manifests::join(items, "", [](const auto& item) {
    return fmt::format(".TP\n\\fB{}\\fR\n{}\n", escape_roff(item.first), escape_roff(item.second));
  });
}

std::string roff_subsection(const Subcommand* subcommand) {
  return ".SS " + escape_roff(synopsis(*subcommand)) + "\n" +
         escape_roff(introduction(*subcommand)) + roff_list(option_definitions(*subcommand)) +
         ".PP\n.EX\n" + escape_roff(example_lines(*subcommand, "")) + ".EE\n";
}

std::string markdown_list(const Definitions& items) {
  std::string out = items.empty() ? "" : "\n";
  for (const auto& [term, meaning] : items) out += fmt::format("- `{}`: {}\n", term, meaning);
  return out;
}

std::string markdown_body(const Subcommand& subcommand) {
  return fmt::format("`{}`\n\n{}{}\n```sh\n{}```\n", synopsis(subcommand), introduction(subcommand),
                     markdown_list(option_definitions(subcommand)), example_lines(subcommand, ""));
}

// Escapes the characters that would end a table cell or start an HTML tag.
std::string markdown_cell(std::string_view text) {
  return manifests::backslash_escaped(text, "|<");
}

}  // namespace

std::string command_name(const Subcommand& subcommand) {
  return subcommand.info.name.empty() ? "agentctl"
                                      : "agentctl " + std::string(subcommand.info.name);
}

std::string help_text(const Subcommand& subcommand) {
  return subcommand.info.name.empty() ? daily_help : full_help_text(subcommand);
}

std::string full_help_text(const Subcommand& subcommand) {
  const bool is_program = subcommand.info.name.empty();
  std::string out = "Usage: " + synopsis(subcommand) + "\n\n" + introduction(subcommand);
  Definitions members;
  for (const Subcommand& member : subcommand.subcommands)
    members.emplace_back(member.name(), member.info.summary);
  out += is_program ? help_overview(subcommand) : help_section("Subcommands", members);
  out += help_section(is_program ? "Global options" : "Arguments and options",
                      option_definitions(subcommand));
  if (!subcommand.info.examples.empty()) out += "\nExamples:\n" + example_lines(subcommand, "  ");
  if (!is_program) return out + "\nGlobal options and exit codes: agentctl help --all\n";
  return out + help_section("Exit codes", list_exit_codes()) +
         "\nHelp for a subcommand: agentctl SUBCOMMAND --help\n";
}

std::string manual_page(const Subcommand& table, const std::string& version) {
  std::string out = fmt::format(
      ".TH AGENTCTL 1 \"\" \"Cierzo {}\" \"Cierzo\"\n.SH NAME\nagentctl \\- {}\n.SH "
      "SYNOPSIS\n{}\n.SH DESCRIPTION{}.SH OPTIONS\n{}",
      version, escape_roff(table.info.summary), synopsis(table),
      escape_roff(table.info.description), roff_list(option_definitions(table)));
  for (const auto& [category, leaves] : by_category(table)) {
    out += fmt::format(".SH {}\n{}", category->title, manifests::join(leaves, "", roff_subsection));
  }
  return out + ".SH EXIT STATUS\n" + roff_list(list_exit_codes()) + ".SH FILES\n" +
         roff_list({{default_socket, "Control socket of the agent"}}) +
         ".SH SEE ALSO\n.BR agentd (8),\n.BR agentd.yaml (5),\n.BR cierzo\\-manifest (5)\n";
}

std::string subcommand_reference(const Subcommand& table) {
  std::string index = "\n| Task | Subcommands |\n|---|---|\n", sections;
  const auto link = [](const Subcommand* leaf) {
    std::string anchor(leaf->info.name);
    std::ranges::replace(anchor, ' ', '-');
    return fmt::format("[{}](#{})", leaf->info.name, anchor);
  };
  for (const auto& [category, leaves] : by_category(table)) {
    index += fmt::format("| {} | {} |\n", category->title, manifests::join(leaves, ", ", link));
    sections += fmt::format("\n## {}\n", category->title);
    for (const Subcommand* leaf : leaves) {
      sections += fmt::format("\n### {}\n\nStability: [{}](stability.md)\n\n{}", leaf->info.name,
                              stability_name(stability_of(InterfaceKind::command, leaf->info.name)),
                              markdown_body(*leaf));
    }
  }
  return "# agentctl reference\n\n" + fmt::format(generated_notice, "agent/ctl") + index +
         "\n## Usage\n\n" + markdown_body(table) + sections +
         "\n## Exit codes\n\nWith `--output json`, an error has the word in its field `code`. "
         "[Automation](../guides/automation.md#when-to-retry) explains when to retry.\n" +
         markdown_list(list_exit_codes());
}

std::string configuration_reference() {
  std::string out =
      "# Configuration reference\n\n" + fmt::format(generated_notice, "agent/config/keys.cpp") + R"(
Each host has its own `/etc/cierzo/agentd.yaml`, which `agentctl cluster init` or
`agentctl host join` creates. After a change, run `agentd --check` and `systemctl restart agentd`.
Restarting the agent does not affect running VMs.

The [cluster's settings](#cluster-settings), such as its timing and its recovery policy, are stored
once for all hosts. The host list applies only to the first start; change it with `agentctl host`.

## Host settings

A dot separates a section from its key, and `[]` marks the entries of a list. A required key must be
present whenever its section is. Unknown keys are errors.

)";
  const auto add_table = [&out](bool is_of_cluster) {
    out += "| Key | Default | Description |\n|---|---|---|\n";
    for (const config::Key& key : config::keys()) {
      const bool matches = (key.home != config::Home::file) == is_of_cluster;
      if (!matches || key.audience == config::Audience::tests) continue;
      out += fmt::format("| `{}` | {} | {} |\n", key.path,
                         key.fallback.empty() ? "required" : markdown_cell(key.fallback),
                         markdown_cell(key.meaning));
    }
  };
  add_table(false);
  out += R"(
## Cluster settings

`agentctl cluster set KEY=VALUE...` changes these settings on all hosts, without a restart. `KEY=`
restores the default, and `agentctl cluster set` alone lists the values.

The `timing` keys may also appear in `agentd.yaml`, where they apply only to the first start. The
other keys are errors there.

)";
  add_table(true);
  return out;
}

}  // namespace cierzo::ctl
