// agentctl list [TEXT]: prints one line for each VM. Without a leader it shows the local view of
// the host and exits with code 4.
#include <fmt/core.h>

#include "agent/ctl/api_client.hpp"
#include "agent/ctl/output/format.hpp"
#include "agent/ctl/subcommand.hpp"
#include "manifests/ascii.hpp"

namespace cierzo::ctl {
namespace {

// The list is useful without the load, so a host that does not answer must not delay it for long.
constexpr Duration vm_load_deadline = std::chrono::seconds(3);

api::VmListView collect_vm_list(const Context& context, const std::string& search) {
  const auto status = api_get<api::StatusView>(context, "/v1/status");
  const auto usage = ask_view<api::UsageView>(context, "GET", "/v1/usage", {}, vm_load_deadline);
  std::map<std::pair<std::string, std::string>, api::UsageFigures> figures;  // By VM and host.
  if (const auto* known = std::get_if<api::UsageView>(&usage)) {
    for (const api::UsageRow& row : known->instances())
      figures[{row.name(), row.host()}] = row.usage();
  }
  api::VmListView view;
  view.set_local_view(status.local_view());
  for (const api::ResourceRow& resource : status.resources()) {
    for (const api::InstanceRow& vm : resource.instances()) {
      const std::string words = fmt::format("{} {} {} {} {}", vm.name(), resource.name(), vm.host(),
                                            api::word(vm.state()), addresses_text(vm));
      if (!manifests::to_lowercase(words).contains(manifests::to_lowercase(search))) continue;
      api::VmListRow& row = *view.add_vms();
      row.set_resource(resource.name());
      *row.mutable_instance() = vm;
      *row.mutable_usage() = value_or(figures, {vm.name(), vm.host()});
    }
  }
  return view;
}

std::string backup_age_text(const api::InstanceRow& vm) {
  if (!vm.has_backup_age_seconds()) return "-";
  const std::chrono::seconds age(api::to_integer(vm.backup_age_seconds()));
  const auto days = std::chrono::floor<std::chrono::days>(age).count();
  return (days >= 3 ? counted(days, "day") : format_duration(age)) + " ago";
}

std::string show_vm_list(const api::VmListView& view, bool color) {
  std::vector<Row> rows;
  for (const api::VmListRow& row : view.vms()) {
    const api::InstanceRow& vm = row.instance();
    Cell state = state_cell(vm.state());
    if (vm.state() == api::InstanceState::running) {
      if (!is_serving(vm)) {
        state = {"unhealthy", Paint::bad};
      } else if (vm.has_replication() && vm.replication().state() != api::SyncState::in_sync) {
        state = replication_cell(vm.replication());
        state.text.insert(0, "running, ");
      }
    }
    const api::UsageFigures& used = row.usage();
    rows.push_back({{shown_name(vm)},
                    state,
                    {or_dash(vm.host())},
                    {or_dash(vm.address())},
                    {vm.has_cpus() ? std::to_string(vm.cpus()) : "-"},
                    {vm.has_memory_bytes() ? size_text(vm.memory_bytes()) : "-"},
                    {vm.has_disk_bytes() ? size_text(vm.disk_bytes()) : "-"},
                    {used.has_cpu_percent() ? fmt::format("{:.0f} %", used.cpu_percent()) : "-"},
                    {backup_age_text(vm)}});
  }
  return table({{"NAME"},
                {"STATE"},
                {"HOST"},
                {"ADDRESS"},
                {"CPUS"},
                {"MEMORY"},
                {"DISKS"},
                {"LOAD"},
                {"BACKUP"}},
               rows, color);
}

int run_vm_list(Context& context, const std::string& search) {
  const api::VmListView view = collect_vm_list(context, search);
  if (view.local_view())
    context.err << "warning: there is no leader, so this may be outdated; see: agentctl status\n";
  const bool is_complete = search.empty() && !view.local_view();
  print(context, view,
        !view.vms().empty() ? show_vm_list(view, context.color)
        : is_complete       ? "there are no VMs yet; see: agentctl create --help\n"
                            : "no VMs to show\n");
  return view.local_view() ? exit_no_leader : exit_done;
}

std::vector<Option> declare_vm_list(std::string& search) {
  return {Option("TEXT", &search, "Part of a VM's name, resource, host, state or address")
              .complete(Completion::resource_or_instance)};
}

const Registration vm_list_subcommand({.name = "list",
                                       .summary = "List the VMs with their sizes, load and backups",
                                       .description = R"(
The sizes are the declared ones. LOAD is the use of the VM's CPUs. BACKUP is the
last backup that has the VM. A dash stands for none or unknown.
`agentctl status` explains any problem.
)",
                                       .examples = {"agentctl list", "agentctl list node2"}},
                                      declare_vm_list, run_vm_list);

}  // namespace
}  // namespace cierzo::ctl
