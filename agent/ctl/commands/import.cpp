// agentctl import DOMAIN: prints a manifest for a libvirt VM of this host, and writes its domain
// template. It changes neither the VM nor the cluster; `apply` copies the disks.
#include <algorithm>
#include <filesystem>

#include "agent/ctl/confirm.hpp"
#include "agent/ctl/images/originals.hpp"
#include "agent/ctl/output/format.hpp"
#include "manifests/ascii.hpp"
#include "manifests/join.hpp"
#include "manifests/print.hpp"
#include "resources/common/ip_address.hpp"
#include "resources/common/units.hpp"
#include "resources/model/network/network.hpp"
#include "resources/os/files.hpp"

namespace cierzo::ctl {
namespace {

struct ImportOptions {
  std::string domain, name, ip, template_file;
};

constexpr std::size_t resource_name_bytes_max = 40;

std::string resource_name_for(std::string domain) {
  std::ranges::replace_if(
      domain, [](char c) { return !manifests::is_alnum(c); }, '-');
  domain.erase(0, domain.find_first_not_of('-'));
  return domain.empty() ? "imported" : domain.substr(0, resource_name_bytes_max);
}

// The choices that make up the manifest.
struct Adoption {
  std::string name, image, address, template_file;
  bool keeps_address = true;  // The guest configures the address itself.
};

std::string adoption_manifest(const api::LocalHostView& host, const Original& original,
                              const Adoption& adoption) {
  using manifests::Hash;
  Hash attributes = {{"ensure", {std::string("running")}},
                     {"imported_from", {original.uuid}},
                     {"vm_mem", {print_memory(original.memory_kib)}},
                     {"vm_ncpu", {std::int64_t{original.vcpus}}},
                     {"vm_domain", {adoption.template_file}},
                     {"network", {std::string(adoption.keeps_address ? "image" : "agent")}}};
  if (!original.mac.empty()) attributes.push_back({"starting_mac_address", {original.mac}});
  if (original.disks.size() > 1) {
    attributes.push_back({"pool", {manifests::Array{{host.name()}}}});
    attributes.push_back({"disk", {std::string("local")}});
  }
  const Hash role = {{"ip", {adoption.address}}, {"image", {adoption.image}}, {"stateful", {true}}};
  attributes.push_back({"server", {role}});
  return "# A copy of the libvirt VM " + original.name + " on " + host.name() + ".\n" +
         manifests::print_yaml({{"generic", adoption.name, std::move(attributes)}});
}

void describe_adoption(const api::LocalHostView& host, const Original& original,
                       const Adoption& adoption, api::ImportView& view) {
  view.add_effects("copy " + original.disks.front().path + " to the image " + adoption.image);
  for (std::size_t i = 1; i < original.disks.size(); ++i) {
    const OriginalDisk& disk = original.disks[i];
    view.add_effects("copy " + disk.path + " to " + copied_disk_path(host, original, disk));
  }
  view.add_effects("start the copy as " + adoption.name +
                   "-server-1, with the original's MAC address and a new UUID");
  view.add_effects(adoption.keeps_address ? "expect the guest to configure " + adoption.address +
                                                " itself; if it does not, set `network: agent`"
                                          : "set the address " + adoption.address +
                                                ", the host name and /etc/hosts in the guest");
  view.add_effects("leave " + original.name +
                   " and its disks unchanged, and keep it from starting while the copy runs");
  api::append(*view.mutable_warnings(), original.warnings);
  if (original.macs.size() > 1) {
    view.add_warnings("it has several interfaces, and " + adoption.address + " goes to " +
                      original.mac +
                      ", which is attached to the bridge of that address. To choose another, give "
                      "its address with --ip while the VM runs");
  }
  if (original.disks.size() > 1) {
    view.add_warnings(
        "only a boot disk can be replicated, so the copy stays on " + host.name() +
        " and does not fail over. To change that, move the other disks' data to volumes");
  }
  if (const auto commands = commands_to_retire(original); !commands.empty())
    view.add_warnings("apply refuses until you have run: " + manifests::join(commands, " && "));
}

void write_template(const api::LocalHostView& host, const Original& original,
                    const std::string& file) {
  std::map<std::string, std::string> copies;
  for (std::size_t i = 1; i < original.disks.size(); ++i)
    copies[original.disks[i].target] = copied_disk_path(host, original, original.disks[i]);
  const std::string text = template_of_original(original.xml, copies, original.mac);
  std::error_code error;
  if (!std::filesystem::exists(file, error)) return write_private(file, text);
  if (file_text(file) == text) return;
  throw Refusal{exit_failed, file + " exists and has other content",
                "remove it, or choose another file with --template"};
}

// Returns the MAC address of the interface that has the address. Failing that, it takes one that is
// on the bridge of that address, or of any guest network if `address` is empty, or else the first.
std::string find_main_mac(const api::LocalHostView& host, const Original& original,
                          const std::string& address) {
  if (original.running && !address.empty() && original.macs.size() > 1) {
    Original candidate = original;
    for (const std::string& mac : original.macs) {
      candidate.mac = mac;
      if (find_address(host, candidate) == address) return mac;
    }
  }
  std::vector<std::string> connected;
  for (const auto& [cidr, bridge] : host.bridges()) {
    const auto mac = original.macs_by_bridge.find(bridge);
    const bool fits = address.empty() || network_of({{{}, cidr, bridge, {}, {}}}, address);
    if (fits && mac != original.macs_by_bridge.end()) connected.push_back(mac->second);
  }
  const auto first = std::ranges::find_first_of(original.macs, connected);
  return first == original.macs.end() ? original.mac : *first;
}

int run_import(Context& context, const ImportOptions& options) {
  const bool uses_dhcp = options.ip == to_string(Addressing::dhcp);
  if (!options.ip.empty() && !uses_dhcp && !parse_address(options.ip))
    throw Refusal{exit_usage, "--ip must be an IP address, or dhcp"};
  if (!options.name.empty() && options.name != resource_name_for(options.name))
    throw Refusal{exit_usage, "--name must consist of at most 40 letters, digits and hyphens"};
  const auto host = api_get<api::LocalHostView>(context, "/v1/host");
  auto original = find_original(host, options.domain);
  if (!original) {
    throw Refusal{exit_failed, host.name() + " has no libvirt VM " + options.domain,
                  "run the command on the VM's host; to list its VMs, run: virsh list --all"};
  }
  if (!original->obstacles.empty())
    throw Refusal{exit_failed, original->name + " cannot be imported", {}, original->obstacles};
  original->mac = find_main_mac(host, *original, uses_dhcp ? "" : options.ip);
  const std::string current = original->running ? find_address(host, *original) : "";
  Adoption adoption;
  adoption.name = options.name.empty() ? resource_name_for(original->name) : options.name;
  adoption.image = adoption.name + "-imported.qcow2";
  adoption.address = options.ip.empty() ? current : options.ip;
  adoption.keeps_address =
      uses_dhcp || is_ipv6(options.ip) || current.empty() || current == adoption.address;
  adoption.template_file = std::filesystem::absolute(
      options.template_file.empty() ? adoption.name + ".template.xml" : options.template_file);
  if (adoption.address.empty()) {
    throw Refusal{exit_failed, "the address of " + original->name + " is unknown",
                  "give it with: agentctl import --ip ADDRESS " + quote_argument(original->name)};
  }
  // A manifest of the same name would change that resource.
  const auto status = api_get<api::StatusView>(context, "/v1/status");
  if (find_named(status.resources(), adoption.name))
    throw Refusal{exit_failed, "a resource " + adoption.name + " already exists",
                  "choose another name with --name"};
  write_template(host, *original, adoption.template_file);

  api::ImportView view;
  view.set_manifest(adoption_manifest(host, *original, adoption));
  view.set_template_file(adoption.template_file);
  describe_adoption(host, *original, adoption, view);
  print(context, view, view.manifest());
  context.out.flush();
  if (context.output != Output::table) return exit_done;
  context.err << "Wrote the domain template " << adoption.template_file << ".\n"
              << "Applying this manifest on " << host.name() << " will:\n";
  for (const std::string& effect : view.effects()) context.err << "  - " << effect << "\n";
  print_warnings(context, view.warnings());
  return exit_done;
}

std::vector<Option> declare_import(ImportOptions& options) {
  return {
      Option("DOMAIN", &options.domain, "Name or UUID of a libvirt VM on this host").require(),
      Option("--ip ADDRESS", &options.ip, "Address of the VM, or dhcp (default: its current one)"),
      Option("--name NAME", &options.name, "Name of the resource (default: the VM's)"),
      Option("--template FILE", &options.template_file,
             "Where to write the domain template (default: NAME.template.xml)")};
}

const Registration import_subcommand({.name = "import",
                                      .summary = "Print a manifest for an existing libvirt VM",
                                      .description = R"(
Prints the manifest, writes its domain template, and says what applying it will
do. The VM may still be running. `apply` copies its disks on the same host, and
refuses while it runs or has autostart. Cierzo never changes or deletes the
original.
)",
                                      .examples = {"agentctl import wiki",
                                                   "agentctl import --ip 10.77.1.60 wiki"}},
                                     declare_import, run_import);

}  // namespace
}  // namespace cierzo::ctl
