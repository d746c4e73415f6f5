#include "agent/ctl/images/originals.hpp"

#include <algorithm>
#include <iterator>
#include <sstream>

#include "agent/ctl/output/format.hpp"
#include "manifests/value.hpp"
#include "resources/common/lookup.hpp"
#include "resources/common/text.hpp"
#include "resources/model/attribute_table.hpp"
#include "resources/os/subprocess.hpp"

namespace cierzo::ctl {
namespace {

ProgramResult try_virsh(const api::LocalHostView& host, std::vector<std::string> words,
                        bool read_only = true) {
  if (read_only) words.insert(words.begin(), "--readonly");
  words.insert(words.begin(), {"env", "LC_ALL=C.UTF-8", "LANGUAGE=", "virsh", "--quiet",
                               "--connect", host.hypervisor()});
  return run_program(words, answer_deadline, {}, {.output_max = manifests::text_max});
}

std::string ask_virsh(const api::LocalHostView& host, const std::vector<std::string>& words) {
  const ProgramResult ended = try_virsh(host, words);
  if (ended.ok) return ended.output;
  throw Refusal{exit_failed, "virsh " + words.front() + " failed: " + brief(ended.output),
                "check that libvirt-clients is installed and libvirtd runs"};
}

// Returns the IPv4 address of an interface of a running domain; empty if it is unknown.
std::string find_address(const std::vector<std::string>& listing, const std::string& mac) {
  for (const std::string& line : listing) {
    const std::size_t at = line.find(mac);  // The name before it may have spaces.
    if (mac.empty() || at == line.npos) continue;
    std::string listed, protocol, address;
    std::istringstream(line.substr(at)) >> listed >> protocol >> address;
    if (protocol == "ipv4") return address.substr(0, address.find('/'));
  }
  return {};
}

// Returns the bridge of a libvirt network; empty if it has none.
std::string find_network_bridge(const api::LocalHostView& host, const std::string& network) {
  for (const std::string& line :
       list_elements(try_virsh(host, {"net-info", "--network", network}).output)) {
    if (line.starts_with("Bridge:")) return std::string(trimmed(line.substr(line.find(':') + 1)));
  }
  return {};
}

}  // namespace

std::optional<Original> find_original(const api::LocalHostView& host, const std::string& domain) {
  std::string uuid;
  for (const std::string& line :
       list_elements(ask_virsh(host, {"list", "--all", "--uuid", "--name"}))) {
    std::string listed, name;
    std::istringstream words(line);
    std::getline(words >> listed >> std::ws, name);
    if (listed == domain || name.substr(0, name.find_last_not_of(' ') + 1) == domain) uuid = listed;
  }
  if (uuid.empty()) return std::nullopt;
  const auto is_listed = [&](const char* scope, const char* filter) {
    return ask_virsh(host, {"list", "--uuid", scope, filter}).contains(uuid);
  };
  const std::string xml = ask_virsh(host, {"dumpxml", "--inactive", uuid});
  Original original{read_original(xml), xml, !is_listed("--all", "--state-shutoff"),
                    is_listed("--all", "--autostart"), is_listed("--all", "--with-managed-save")};
  if (original.obstacles.empty() && is_listed("--all", "--transient")) {
    original.obstacles.push_back(
        "it is transient, and would vanish at its shutdown. Define it "
        "with virsh dumpxml and virsh define");
  }
  if (is_listed("--all", "--with-snapshot")) {
    original.warnings.push_back(
        "its snapshots are not copied. Do not revert it to one while the copy runs: if it then "
        "starts with other files, Cierzo stops the copy");
  }
  for (OriginalDisk& disk : original.disks) {
    if (disk.volume.empty()) continue;
    disk.path =
        list_elements(ask_virsh(host, {"vol-path", "--pool", disk.pool, "--vol", disk.volume}))
            .at(0);
  }
  return original;
}

Original open_appliance(const std::string& path, const ImageImporter& importer) {
  const auto archive = std::make_shared<const OvaArchive>(path, importer);
  const Appliance& appliance = archive->appliance();
  Original original{read_original(appliance.xml), appliance.xml};
  original.archive = archive;
  original.is_windows = appliance.is_windows;
  original.warnings = appliance.warnings;
  for (OriginalDisk& disk : original.disks) disk.path = appliance.disks.at(disk.target).file;
  return original;
}

std::string cdrom_suffix(std::size_t index) { return "-cd" + std::to_string(index + 1) + ".iso"; }

void observe_original(const api::LocalHostView& host, Original& original) {
  for (OriginalInterface& interface : original.interfaces) {
    if (interface.bridge.empty() && !interface.network.empty())
      interface.bridge = find_network_bridge(host, interface.network);
  }
  if (!original.running) return;
  const OriginalDomain live = read_original(ask_virsh(host, {"dumpxml", original.uuid}));
  original.has_agent = original.has_agent && live.has_agent;
  for (const OriginalDisk& disk : live.disks) {
    if (find_by(original.disks, &OriginalDisk::target, disk.target)) continue;
    original.warnings.push_back("its disk " + disk.target +
                                " is attached only until it shuts down, and is not imported. To "
                                "keep it, run virsh attach-disk with --config, and import again");
  }
  std::vector<std::string> listing;
  for (const std::string source : {"agent", "lease", "arp"}) {
    if (source == "agent" && !original.has_agent) continue;
    // libvirt lets no read-only client ask the guest agent.
    const ProgramResult ended = try_virsh(
        host, {"domifaddr", "--full", "--source", source, original.uuid}, source != "agent");
    if (ended.ok) std::ranges::move(list_elements(ended.output), std::back_inserter(listing));
  }
  for (OriginalInterface& interface : original.interfaces)
    interface.address = find_address(listing, interface.mac);
}

std::vector<std::string> commands_to_retire(const Original& original) {
  const std::string name = quote_argument(original.name);
  std::vector<std::string> commands;
  if (original.autostart) commands.push_back("virsh autostart --disable " + name);
  if (original.saved && !original.running) commands.push_back("virsh start " + name);
  if (original.saved || original.running) commands.push_back("virsh shutdown " + name);
  return commands;
}

}  // namespace cierzo::ctl
