// agentctl catalog export [FILE]: exports the catalog, including secrets and the list of hosts.
//
// agentctl catalog import FILE: imports it into this or another cluster. The import is one atomic
// apply unless it is too large for one request. The disks of VMs are not included.

#include <algorithm>
#include <map>

#include "agent/api/http/server.hpp"
#include "agent/ctl/confirm.hpp"
#include "agent/ctl/manifest_loader.hpp"
#include "agent/ctl/output/format.hpp"
#include "agent/ctl/wait.hpp"
#include "agent/proto/codec.hpp"
#include "resources/model/attribute_table.hpp"

namespace cierzo::ctl {
namespace {

struct CatalogOptions : ChangeOptions {
  std::string file;
  bool dry_run = false;
};

constexpr std::size_t catalog_file_max = 64 * 1024 * 1024;  // Base64 of a full catalog takes 8 MiB.

std::string describe_contents(const api::CatalogExport& view) {
  return counted(view.declared().resources().size(), "resource") + " with secrets, " +
         counted(view.declared().types().size(), "type") + ", " +
         counted(view.hosts().size(), "host") +
         (view.notify_targets().empty()
              ? ""
              : ", " + counted(view.notify_targets().size(), "notification target")) +
         (view.settings().empty() ? "" : ", " + counted(view.settings().size(), "setting"));
}

// An import does not add hosts, because each must be reachable and have its key. This prints the
// commands that add them.
void report_hosts(Context& context, const api::CatalogExport& view, const api::StatusView& now) {
  for (const api::HostChange& host : view.hosts()) {
    if (find_named(now.hosts(), host.name())) continue;
    context.err << host.name() << ": host is in the file but not in this cluster; to add it, run: "
                << "agentctl host add " << quote_argument(host.name()) << " --id " << host.id()
                << " --address " << quote_argument(host.address()) << " --key "
                << quote_argument(host.key())
                << (host.zone().empty() ? "" : " --zone " + quote_argument(host.zone())) << "\n";
  }
}

void report_other_resources(Context& context, const Declarations& declared,
                            const api::StatusView& now) {
  for (const api::ResourceRow& resource : now.resources()) {
    if (find_by(declared.resources, &Resource::name, ResourceName{resource.name()})) continue;
    context.err << resource.name() << ": resource is not in the file and stays unchanged\n";
  }
}

// Returns a resource with its text and its stopped instances, and those of its types that are not
// in `known`.
Declarations with_types(const Resource& resource, const Declarations& catalog,
                        const Declarations& known) {
  Declarations more;
  more.resources.push_back(resource);
  if (const std::string* text = find_value(catalog.manifests, resource.name.value))
    more.manifests[resource.name.value] = *text;
  for (const auto& [role, spec] : resource.roles) {
    for (const Slot& slot : spec.slots) {
      if (catalog.stopped.contains(slot.vm.value)) more.stopped.insert(slot.vm.value);
    }
  }
  for (const std::string& key : {resource.type_digest, resource.type}) {
    const auto type = catalog.types.find(key);
    if (type != catalog.types.end() && !known.types.contains(key)) more.types.insert(*type);
  }
  return more;
}

// Splits the catalog into parts that each fit into one request.
std::vector<Declarations> split_catalog(const Declarations& catalog) {
  std::vector<Declarations> parts(catalog.resources.empty() ? 0 : 1);
  std::size_t bytes = 0;
  for (const Resource& resource : catalog.resources) {
    Declarations more = with_types(resource, catalog, parts.back());
    std::size_t added = api::to_json(to_request(more)).size();
    if (bytes > 0 && bytes + added > api::body_max) {
      parts.emplace_back();
      bytes = 0;
      more = with_types(resource, catalog, {});
      added = api::to_json(to_request(more)).size();
    }
    bytes += added;
    parts.back().resources.push_back(resource);
    parts.back().types.merge(more.types);
    parts.back().stopped.merge(more.stopped);
    parts.back().manifests.merge(more.manifests);
  }
  return parts;
}

// A target that exists stays as it is, because its password may be newer than the file.
void import_notify_targets(Context& context, const CatalogOptions& options,
                           const api::CatalogExport& view, api::ApplyAnswer& all) {
  if (view.notify_targets().empty()) return;
  const auto now = api_get<api::NotifyTargetsView>(context, "/v1/notifications");
  for (const api::NotifyTargetRequest& target : view.notify_targets()) {
    if (find_named(now.targets(), target.name())) {
      context.err << target.name() << ": notification target exists and stays unchanged\n";
      continue;
    }
    if (options.dry_run) {
      context.messages() << target.name() << ": notification target would be added\n";
      continue;
    }
    if (!options.yes) {
      require_terminal(context, "", "catalog import --yes " + quote_argument(options.file));
      try {
        require_confirmation(context, "Add the notification target " + target.name() + "?");
      } catch (const Declined&) {
        continue;
      }
    }
    api::append(*all.mutable_changes(), api_post(context, "/v1/notifications", target).changes());
    context.messages() << target.name() << ": notification target added\n";
  }
}

// A setting that this cluster has set stays as it is, because it may be newer than the file.
void import_settings(Context& context, const CatalogOptions& options,
                     const api::CatalogExport& view, api::ApplyAnswer& all) {
  if (view.settings().empty()) return;
  const auto now = api_get<api::ClusterSettingsView>(context, "/v1/cluster/settings");
  if (now.local_view()) throw Refusal{exit_no_leader, "there is no leader", "try again"};
  api::ClusterSettingsRequest request;
  request.set_dry_run(true);
  std::string effects;
  for (const auto& [key, value] :
       std::map<std::string, std::string>(view.settings().begin(), view.settings().end())) {
    const auto row = std::ranges::find(now.settings(), key, &api::ClusterSettingRow::key);
    if (row == now.settings().end()) {
      context.err << key << ": setting is unknown to this version and is not imported\n";
    } else if (!row->is_set()) {
      (*request.mutable_settings())[key] = value;
      effects += key + ": " + row->value() + " => " + value + "\n";
    } else if (row->value() != value) {
      context.err << key << ": setting stays " << row->value() << "; the file has " << value
                  << "\n";
    }
  }
  if (request.settings().empty()) return;
  context.messages() << effects;
  const bool asks = !options.yes && !options.dry_run;
  if (asks) require_terminal(context, "", "catalog import --yes " + quote_argument(options.file));
  // The preview warns if a shorter retention period deletes disks.
  api::ApplyAnswer answer = api_post(context, "/v1/cluster/settings", request);
  print_warnings(context, answer.warnings());
  try {
    if (asks) require_confirmation(context, "Change these settings of the cluster?");
  } catch (const Declined&) {
    return;
  }
  request.set_dry_run(false);
  if (!options.dry_run) answer = api_post(context, "/v1/cluster/settings", request);
  api::append(*all.mutable_changes(), answer.changes());
}

// Each part is planned against the present catalog, without the parts before it.
int preview_import(Context& context, const CatalogOptions& options, const api::CatalogExport& view,
                   const std::vector<Declarations>& parts) {
  api::ApplyAnswer all;
  import_settings(context, options, view, all);
  for (const Declarations& part : parts) {
    const api::PlanView plan = plan_declarations(context, options, part);
    context.messages() << show_plan(plan);
    api::append(*all.mutable_changes(), plan.changes());
    api::append(*all.mutable_warnings(), plan.warnings());
  }
  import_notify_targets(context, options, view, all);
  return print_dry_run(context, all, {});
}

int run_catalog_export(Context& context, const CatalogOptions& options) {
  const auto view = api_get<api::CatalogExport>(context, "/v1/catalog");
  const std::string text = api::to_json(view) + "\n";
  if (options.file.empty() || options.file == "-") {
    if (context.live) {
      throw Refusal{exit_usage, "the catalog contains secrets and is not printed to a terminal",
                    "write it to a file with: agentctl catalog export FILE"};
    }
    context.out << text;
    return exit_done;
  }
  write_private(options.file, text);
  context.err << options.file << ": " << describe_contents(view)
              << "; VM disks are not included. Keep the file private.\n";
  return exit_done;
}

// Returns an error if a role overrides an attribute that this release would ignore.
std::string find_unknown_override(const Declarations& declared) {
  for (const Resource& resource : declared.resources) {
    for (const auto& [role, spec] : resource.roles) {
      for (const std::string& name : spec.overrides.names) {
        if (find_built_in(name) == nullptr)
          return resource.name.value + "." + role.value + " has the unknown attribute " + name;
      }
    }
  }
  return {};
}

int run_catalog_import(Context& context, const CatalogOptions& options) {
  std::string error;
  const std::string text = read_input(context, options.file, catalog_file_max);
  api::CatalogExport view;
  std::optional<Declarations> declared;
  error = api::parse_json(text, view).value_or(api::JsonError{}).text;
  if (error.empty()) declared = read_declarations(view.declared(), error);
  if (declared && view.format() != api::catalog_export_format)
    error = "not a catalog export that this version can read";
  if (!error.empty()) {
    throw Refusal{exit_failed, options.file + ": " + error + "; nothing was changed",
                  "create the file with: agentctl catalog export FILE"};
  }
  if (declared->resources.empty() && view.notify_targets().empty() && view.settings().empty()) {
    context.err << options.file << ": contains no resources; nothing to import\n";
    return exit_done;
  }
  const auto status = api_get<api::StatusView>(context, "/v1/status");
  // An older agent would drop the fields that it does not know. (rule 38: format levels)
  if (view.format_level() > std::min(status.format_level(), supported_format_levels.highest)) {
    throw Refusal{exit_failed,
                  options.file + ": it has format level " + std::to_string(view.format_level()) +
                      ", which is too high for this cluster or this agentctl; nothing was changed",
                  "install Cierzo " + view.software() +
                      " or later on all hosts, then run: agentctl cluster upgrade"};
  }
  if (error = find_unknown_override(*declared); !error.empty()) {
    throw Refusal{exit_failed, options.file + ": " + error + "; nothing was changed",
                  "Cierzo " + view.software() + " wrote the file; apply the manifests instead"};
  }
  context.err << options.file << ": exported at " << view.created_at() << ": "
              << describe_contents(view) << "\n";
  report_hosts(context, view, status);
  report_other_resources(context, *declared, status);
  std::vector<Declarations> parts = split_catalog(*declared);
  for (Declarations& part : parts) {
    part.new_disks = options.new_disks;
    part.allow_restart = options.allow_restart;
  }
  if (options.dry_run) return preview_import(context, options, view, parts);
  // All parts are stored before waiting, so that a VM that cannot start does not block the others.
  Stored all;
  all.answer.set_outcome(api::ApplyOutcome::accepted);
  // The settings come first, because they limit the starts of the imported VMs.
  import_settings(context, options, view, all.answer);
  for (std::size_t i = 0; i < parts.size(); ++i) {
    if (parts.size() > 1) {
      context.err << "part " << i + 1 << " of " << parts.size() << ": "
                  << counted(parts[i].resources.size(), "resource") << "\n";
    }
    try {
      auto [answer, goals] =
          store_declarations(context, options, std::move(parts[i]),
                             "catalog import --yes " + quote_argument(options.file));
      api::append(*all.answer.mutable_changes(), answer.changes());
      api::append(*all.answer.mutable_warnings(), answer.warnings());
      all.goals.merge(goals);
    } catch (...) {
      if (parts.size() > 1) {
        context.err
            << "part " << i + 1
            << " and later parts were not imported; run the same command again to continue\n";
      }
      throw;
    }
  }
  try {
    import_notify_targets(context, options, view, all.answer);
  } catch (Refusal& refusal) {
    refusal.message =
        "the resources are imported, but not all notification targets: " + refusal.message;
    throw;
  }
  return finish_change(context, options, std::move(all.answer), all.goals, true);
}

std::vector<Option> declare_catalog_export(CatalogOptions& options) {
  return {
      Option("FILE", &options.file, "File to write, with mode 0600 (default: standard output)")};
}

const Registration catalog_group({.name = "catalog", .summary = "Export or import the catalog"});

const Registration catalog_export_subcommand(
    {.name = "catalog export",
     .summary = "Export resources, types, settings and hosts",
     .description = R"(
The file contains the notification targets too, and all secrets in plain text.
It does not contain VM disks. Needs the role admin.
)",
     .examples = {"agentctl catalog export /root/catalog.json"}},
    declare_catalog_export, run_catalog_export);

std::vector<Option> declare_catalog_import(CatalogOptions& options) {
  return {Option("FILE", &options.file, "Exported catalog, or - for standard input").require(),
          dry_run_option(options.dry_run),
          yes_option(options.yes),
          new_disks_option(options.new_disks),
          allow_restart_option(options.allow_restart),
          no_wait_option(options),
          timeout_option(options)};
}

const Registration catalog_import_subcommand(
    {.name = "catalog import",
     .summary = "Apply the resources of an exported catalog",
     .description = R"(
Other resources and the host list are unchanged. In a new cluster, VMs start
with empty disks. Up to 4 MiB is one atomic change; larger files are imported in
parts. Settings that this cluster has not set are taken over first, and missing
notification targets are added afterward. Needs confirmation.
)",
     .examples = {"agentctl catalog import /root/catalog.json"}},
    declare_catalog_import, run_catalog_import);

}  // namespace
}  // namespace cierzo::ctl
