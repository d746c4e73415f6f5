// agentctl import SOURCE: makes a manifest for a libvirt VM of this host or for an OVA, writes its
// domain template, and applies the manifest, which copies the disks. It never changes the original.
#include <algorithm>
#include <filesystem>
#include <sstream>

#include "agent/cluster/networks.hpp"
#include "agent/ctl/confirm.hpp"
#include "agent/ctl/images/originals.hpp"
#include "agent/ctl/images/space_guard.hpp"
#include "agent/ctl/images/step_printer.hpp"
#include "agent/ctl/manifest_loader.hpp"
#include "agent/ctl/output/format.hpp"
#include "manifests/ascii.hpp"
#include "manifests/join.hpp"
#include "manifests/print.hpp"
#include "resources/common/ip_address.hpp"
#include "resources/common/units.hpp"
#include "resources/desired/host_access.hpp"
#include "resources/domain_xml/import/addressing.hpp"
#include "resources/os/files.hpp"
#include "resources/schema/network/interfaces.hpp"
#include "resources/schema/volumes.hpp"

namespace cierzo::ctl {
namespace {

struct ImportOptions : ChangeOptions {
  std::string source, name, ip, network, template_file;
  bool print = false;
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
  std::string source{};  // The value of `imported_from`.
  std::string name{}, image{}, template_file{};
  ImportedInterfaces interfaces{};
  Volumes volumes{};
  std::map<std::string, std::string> cdroms{};  // The files in an OVA, by their image names.
};

std::string adoption_manifest(const api::LocalHostView& host, const Original& original,
                              const Adoption& adoption) {
  using manifests::Hash;
  Hash attributes = {
      {"ensure", {std::string("running")}},
      {"imported_from", {adoption.source}},
      {"vm_mem", {print_memory(original.memory_kib)}},
      {"vm_ncpu", {std::int64_t{original.vcpus}}},
      {"vm_domain", {adoption.template_file}},
      {"guest_setup", {std::string(adoption.interfaces.is_readdressed ? "agent" : "image")}}};
  if (!original.has_agent) attributes.push_back({"channel", {std::string("none")}});
  // The template of a domain has its firmware, because the variables fit only that one.
  if (original.archive && !original.variables_file.empty()) {
    const bool is_secure = original.archive->appliance().has_secure_boot;
    attributes.push_back({"firmware", {std::string(is_secure ? "uefi-secure" : "uefi")}});
  }
  if (original.archive && original.has_tpm) attributes.push_back({"tpm", {true}});
  if (original.has_display) attributes.push_back({"display", {std::string("vnc")}});
  if (original.is_windows) attributes.push_back({"os", {std::string("windows")}});
  manifests::Array cdroms;
  for (const auto& [image, file] : adoption.cdroms) cdroms.push_back({image});
  if (!cdroms.empty()) attributes.push_back({"cdrom", {std::move(cdroms)}});
  Hash role;
  const std::vector<cierzo::Interface>& interfaces = adoption.interfaces.declared;
  if (const cierzo::Interface& first = interfaces.front();
      interfaces.size() == 1 && !first.addresses.empty() && first.vlan == 0) {
    if (!first.mac.empty()) attributes.push_back({"starting_mac_address", {first.mac}});
    role.push_back({"ip", {first.addresses.front()}});
  } else {
    Slot slot;
    slot.interfaces = interfaces;
    role.push_back({"interfaces", interfaces_value({slot})});
  }
  role.push_back({"image", {adoption.image}});
  role.push_back({"stateful", {true}});
  if (!adoption.volumes.empty()) role.push_back({"volumes", volumes_value(adoption.volumes)});
  attributes.push_back({"server", {std::move(role)}});
  return "# A copy of the " + std::string(original.archive ? "appliance " : "libvirt VM ") +
         original.name + " on " + host.name() + ".\n" +
         manifests::print_yaml({{"generic", adoption.name, std::move(attributes)}});
}

void describe_adoption(const Original& original, const Adoption& adoption, api::ImportView& view) {
  const std::string& boot = original.disks.front().path;
  view.add_effects((boot.empty() ? "create the blank image " : "copy " + boot + " to the image ") +
                   adoption.image);
  for (const auto& [image, file] : adoption.cdroms)
    view.add_effects("copy " + file + " to the image " + image);
  for (std::size_t i = 1; i < original.disks.size(); ++i) {
    const OriginalDisk& disk = original.disks[i];
    view.add_effects(disk.path.empty() ? "create the blank volume " + disk.target
                                       : "copy " + disk.path + " to the volume " + disk.target);
  }
  if (!original.archive && !original.variables_file.empty())
    view.add_effects("copy its UEFI variables from " + original.variables_file);
  if (!original.archive && original.has_tpm) view.add_effects("copy the state of its TPM");
  view.add_effects("start the copy as " + adoption.name + "-server-1, with a new UUID");
  for (const cierzo::Interface& interface : adoption.interfaces.declared)
    view.add_effects("connect the interface " + to_string(interface));
  view.add_effects(adoption.interfaces.is_readdressed
                       ? "set the addresses, the host name and /etc/hosts in the guest"
                       : "expect the guest to configure its network itself");
  if (!original.archive) {
    view.add_effects("leave " + original.name +
                     " and its disks unchanged, and keep it from starting while the copy runs");
  }
  api::append(*view.mutable_warnings(), original.warnings);
  api::append(*view.mutable_warnings(), adoption.interfaces.warnings);
  if (!original.has_agent) {
    view.add_warnings(
        "no QEMU guest agent was found, so the manifest has `channel: none`. Add a health check "
        "such as `health_check: {tcp: 443}`, so that Cierzo notices when the guest hangs");
  }
  if (const auto commands = commands_to_retire(original); !commands.empty())
    view.add_warnings("apply refuses until you have run: " + manifests::join(commands, " && "));
}

void write_template(const std::string& text, const std::string& file) {
  std::error_code error;
  if (!std::filesystem::exists(file, error)) return write_private(file, text);
  if (file_text(file) == text) return;
  throw Refusal{exit_failed, file + " exists and has other content",
                "remove it, or choose another file with --template"};
}

AddressingOptions addressing_options(const ImportOptions& options) {
  const auto split = [](const std::string& list) {
    std::vector<std::string> values;
    std::istringstream text(list);
    for (std::string value; std::getline(text, value, ',');) values.push_back(value);
    return values;
  };
  AddressingOptions made{split(options.ip), split(options.network)};
  for (std::string& ip : made.ips) {
    if (const auto address = parse_address(ip)) {
      ip = address->text();
    } else if (ip != to_string(Addressing::dhcp) && ip != to_string(Addressing::unmanaged)) {
      throw Refusal{exit_usage, "--ip must be an IP address, dhcp or unmanaged, or a list of them"};
    }
  }
  return made;
}

std::vector<NetworkConfig> guest_networks(const api::LocalHostView& host) {
  std::vector<NetworkConfig> networks;
  for (const api::NetworkRow& row : host.networks()) networks.push_back(network_of_row(row));
  return networks;
}

// Returns a volume for each further disk. It also checks the boot disk of an OVA, so that a
// manifest is printed only for one that can be applied. Like the boot disk, the volumes count with
// the space that they use: the sizes of sparse disks often add up to more than a host has.
Volumes measure_volumes(const Original& original, const ImageImporter& importer,
                        std::string& subject) {
  Volumes volumes;
  for (const OriginalDisk& disk : original.disks) {
    Volume volume{.target = disk.target, .thin = true};
    subject = disk.path;
    if (!original.archive) {
      volume.bytes = importer.size_of(disk.path, disk.format);
    } else if (disk.path.empty()) {
      volume.bytes = original.archive->appliance().disks.at(disk.target).bytes;
    } else {
      const CheckedDisk checked = original.archive->unpack(disk.path, importer);
      volume.bytes = importer.size_of(checked.content.file.path(), checked.format);
    }
    if (volume.bytes == 0 || volume.bytes > appliance_disk_bytes_max)
      refuse(disk.path + " is empty, or is larger than 64 TiB");
    if (&disk != &original.disks.front()) volumes[disk.target] = volume;
  }
  return volumes;
}

void adopt_cdroms(Original& original, const ImageImporter& importer, std::string& subject,
                  Adoption& adoption) {
  const std::vector<std::string>& files = original.archive->appliance().cdroms;
  for (std::size_t i = 0; i < files.size(); ++i) {
    subject = files[i];
    if (original.archive->unpack_iso(files[i], importer)) {
      adoption.cdroms[adoption.name + std::string(imported_image_mark) + cdrom_suffix(i)] =
          files[i];
    } else {
      original.warnings.push_back("its CD " + files[i] +
                                  " is missing or is no ISO image, and is not imported");
    }
  }
  if (adoption.cdroms.empty() && original.disks.front().path.empty())
    refuse("it boots from " + subject + ", which is missing or is no ISO image");
}

Original find_source(const api::LocalHostView& host, const std::string& source,
                     const ImageImporter& importer) {
  if (manifests::to_lowercase(source).ends_with(".ovf")) {
    throw Refusal{exit_failed, source + " is only the descriptor of an appliance",
                  "pack it with its files, and import that: tar -cf NAME.ova *.ovf *.mf *.vmdk*"};
  }
  // The name of a domain cannot contain a slash.
  if (source.contains('/') || manifests::to_lowercase(source).ends_with(".ova"))
    return open_appliance(source, importer);
  auto original = find_original(host, source);
  if (!original) {
    throw Refusal{exit_not_found, host.name() + " has no libvirt VM " + source,
                  "run the command on the VM's host; to list its VMs, run: virsh list --all"};
  }
  if (!original->obstacles.empty())
    throw Refusal{exit_failed, original->name + " cannot be imported", {}, original->obstacles};
  observe_original(host, *original);
  return *original;
}

api::ImportView adopt_source(Context& context, const ImportOptions& options,
                             const api::LocalHostView& host) {
  const AddressingOptions addressing = addressing_options(options);
  Context to_stderr = context;  // The standard output is for the manifest.
  to_stderr.output = Output::json;
  StepPrinter printer(to_stderr);
  std::string subject;
  bool is_slow = false;
  const SpaceGuard space(context, host);
  const ImageImporter importer(host.images(),
                               [&](const std::string& step, const std::string& done) {
                                 if (!is_slow) return;
                                 space.check();
                                 printer.print(subject + ": " + step, done);
                               });
  Original original = find_source(host, options.source, importer);
  Adoption adoption;
  adoption.source =
      original.archive ? std::filesystem::canonical(options.source).string() : original.uuid;
  adoption.name = options.name.empty() ? resource_name_for(original.name) : options.name;
  adoption.image = adoption.name + std::string(imported_image_mark) + ".qcow2";
  adoption.template_file = std::filesystem::absolute(
      options.template_file.empty() ? adoption.name + ".template.xml" : options.template_file);
  adoption.interfaces = choose_interfaces(original, guest_networks(host), addressing);
  if (const ImportedInterfaces& chosen = adoption.interfaces; !chosen.error.empty())
    throw Refusal{exit_failed, original.name + " cannot be imported: " + chosen.error, chosen.hint};
  // A manifest of the same name would change that resource.
  const auto status = api_get<api::StatusView>(context, "/v1/status");
  if (find_named(status.resources(), adoption.name))
    throw Refusal{exit_failed, "a resource " + adoption.name + " already exists",
                  "choose another name with --name"};
  is_slow = original.archive != nullptr;
  adoption.volumes = measure_volumes(original, importer, subject);
  if (original.archive) adopt_cdroms(original, importer, subject, adoption);
  write_template(template_of_original(original.xml, adoption.interfaces.declared),
                 adoption.template_file);

  api::ImportView view;
  view.set_manifest(adoption_manifest(host, original, adoption));
  view.set_template_file(adoption.template_file);
  describe_adoption(original, adoption, view);
  std::uint64_t needed = 0;
  for (const OriginalDisk& disk : original.disks) {
    // Reading the tables of a disk in use can fail, and this is only an estimate.
    if (!original.archive)
      (void)guarded([&] { needed += importer.space_for(disk.path, disk.format); });
  }
  if (needed > space.usable()) {
    view.add_warnings("its disks may need " + print_disk_space(needed) + ", but only " +
                      print_disk_space(space.usable()) +
                      " can be used on this host. Free space before you shut the VM down");
  }
  return view;
}

int apply_import(Context& context, const ImportOptions& options, const api::ImportView& view) {
  context.err << "Wrote the domain template " << view.template_file() << ".\n";
  print_warnings(context, view.warnings());
  std::istringstream manifest(view.manifest());
  Context reader{{manifest, context.out, context.err}};
  reader.types = context.types;
  LoadedManifests declared = load_manifests(reader, {"-"});
  require_valid(context, declared);
  return apply_declarations(context, options, std::move(declared.request));
}

int run_import(Context& context, const ImportOptions& options) {
  (void)addressing_options(options);  // A usage error needs no agent.
  if (!options.name.empty() && options.name != resource_name_for(options.name))
    throw Refusal{exit_usage, "--name must consist of at most 40 letters, digits and hyphens"};
  const auto host = api_get<api::LocalHostView>(context, "/v1/host");
  api::ImportView view;
  report_file_errors(options.source, [&] { view = adopt_source(context, options, host); });
  if (!options.print) return apply_import(context, options, view);
  print(context, view, view.manifest());
  context.out.flush();
  if (context.output != Output::table) return exit_done;
  context.err << "Wrote the domain template " << view.template_file() << ".\n"
              << "Applying this manifest on " << host.name() << " will:\n";
  for (const std::string& effect : view.effects()) context.err << "  - " << effect << "\n";
  print_warnings(context, view.warnings());
  return exit_done;
}

std::vector<Option> declare_import(ImportOptions& options) {
  return {
      Option("SOURCE", &options.source, "Name or UUID of a libvirt VM on this host, or an OVA file")
          .require(),
      Option("--ip ADDRESS,...", &options.ip,
             "Address, dhcp or unmanaged: one for the main interface, or one for each, separated "
             "by commas (default: the current address, or dhcp)"),
      Option("--network NAME,...", &options.network,
             "Guest network of each interface, separated by commas (default: that of its bridge)"),
      Option("--name NAME", &options.name, "Name of the resource (default: the VM's)"),
      Option("--template FILE", &options.template_file,
             "Where to write the domain template (default: NAME.template.xml)"),
      Option("--print", &options.print, "Print the manifest instead of applying it"),
      no_wait_option(options),
      timeout_option(options)};
}

const Registration import_subcommand(
    {.name = "import",
     .summary = "Copy an existing libvirt VM or an OVA into the cluster",
     .description = R"(
Writes the VM's domain template, declares a resource and copies all disks on
this host. It refuses while the VM runs or has autostart. Cierzo never changes
or deletes the original.

With --print, the VM may still be running, which also reveals its address.
Review the manifest, shut the VM down, and apply the manifest on the same host.
)",
     .examples = {"agentctl import --ip 10.77.1.60 wiki", "agentctl import --print wiki >wiki.yaml",
                  "agentctl import --ip dhcp,unmanaged --network lan,wan firewall.ova"}},
    declare_import, run_import);

}  // namespace
}  // namespace cierzo::ctl
