#include "agent/api/handlers/new_vm_draft.hpp"

#include <algorithm>
#include <sstream>

#include "manifests/ascii.hpp"
#include "manifests/join.hpp"
#include "manifests/nearest.hpp"
#include "manifests/print.hpp"
#include "resources/common/ip_address.hpp"
#include "resources/common/text.hpp"
#include "resources/model/attribute_table.hpp"
#include "resources/schema/new_vm/free_addresses.hpp"
#include "resources/storage/cloud_images.hpp"

namespace cierzo::api {
namespace {

class NewVmDrafter {
 public:
  NewVmDrafter(const NewVmRequest& request, const ClusterState& cluster,
               const ClusterAddresses& addresses, const DesiredResource* existing)
      : request_(request), cluster_(cluster), addresses_(addresses), existing_(existing) {}

  NewVmDraft draft() && {
    // The parser has a stricter rule, but an error could not be traced to such a name.
    const std::string& name = request_.name();
    if (name.empty() || name.size() > manifests::name_max || !manifests::is_alnum_or(name, "-"))
      reject("name", "must be a short word of letters, digits and hyphens");
    set(attributes_, "ensure", "running");
    choose_hardware();
    choose_guest();
    choose_interface();
    choose_images();
    role_.push_back({"stateful", {true}});
    attributes_.push_back({"vm", {std::move(role_)}});
    if (errors_.empty())
      answer_.set_manifest(manifests::print_yaml({{"generic", request_.name(), attributes_}}));
    answer_.set_instance(request_.name() + "-vm-1");
    if (!answer_.ssh_user().empty() && !answer_.address().empty())
      answer_.set_ssh_command("ssh " + answer_.ssh_user() + "@" + answer_.address());
    return {std::move(answer_), std::move(errors_)};
  }

 private:
  void reject(const char* field, std::string text) { errors_.push_back({field, std::move(text)}); }

  // Adds the value or else the default, unless both are empty. Returns what it has added.
  static std::string set(manifests::Hash& to, const char* key, const std::string& value,
                         const std::string& fallback = {}) {
    const std::string& chosen = value.empty() ? fallback : value;
    if (!chosen.empty()) to.push_back({key, {chosen}});
    return chosen;
  }

  // The sizes for Windows are the least that the installer of Windows 11 accepts.
  void choose_hardware() {
    if (const ValueError error = check_memory_unit(request_.memory())) reject("memory", *error);
    set(attributes_, "vm_mem", request_.memory(), is_windows_ ? "4G" : is_iso_ ? "2G" : "1G");
    const std::int64_t cpus = request_.has_cpus() ? request_.cpus() : is_windows_ ? 2U : 1U;
    attributes_.push_back({"vm_ncpu", {cpus}});
    const std::string blank_size = is_windows_ ? "64G" : "32G";
    set(attributes_, "disk_size", request_.disk_size(),
        is_iso_  ? blank_size
        : cloud_ ? cloud_->disk_size
                 : "");
    set(attributes_, "firmware", request_.firmware());
    if (request_.tpm()) attributes_.push_back({"tpm", {true}});
    set(attributes_, "os", request_.os());
    set(attributes_, "display", "vnc");
  }

  void choose_guest() {
    answer_.set_guest_setup(set(attributes_, "guest_setup", request_.guest_setup(),
                                is_iso_ || is_windows_ ? "image" : "cloud-init"));
    const bool is_closed = answer_.guest_setup() == "image" || (cloud_ && !cloud_->runs_commands);
    answer_.set_channel(
        set(attributes_, "channel", request_.channel(), is_closed ? "none" : "agent"));
    if (answer_.guest_setup() != "cloud-init") return;
    manifests::Array keys;
    std::istringstream lines(request_.ssh_keys());
    for (std::string line; std::getline(lines, line);) {
      const std::string key(trimmed(line, " \t\r"));
      // The other lines of a private key must not appear in a message either.
      if (key.contains("PRIVATE KEY"))
        return reject("ssh_keys", "this is a private key; use the public key (.pub) instead");
      if (!key.empty() && !key.starts_with('#')) keys.push_back({key});
    }
    if (keys.empty())
      return answer_.add_warnings("without an SSH key, nobody can log in to a cloud image");
    attributes_.push_back({"ssh_authorized_keys", {std::move(keys)}});
    if (cloud_) answer_.set_ssh_user(cloud_->user);
  }

  [[nodiscard]] bool has_image(const std::string& image) const {
    return std::ranges::any_of(cluster_.hosts, [&](const HostView& host) {
      return host.state != cierzo::HostState::lost && host.images.contains(image);
    });
  }

  [[nodiscard]] std::string describe_unknown_image(const std::string& image) const {
    std::vector<std::string> known;
    for (const CloudImage& cloud_image : cloud_images()) known.push_back(cloud_image.name);
    const std::string advice = "import it, or choose one of " + manifests::join(known, ", ");
    for (const HostView& host : cluster_.hosts) {
      for (const auto& [name, digest] : host.images) {
        if (name != image) known.push_back(name);
      }
    }
    return "no available host has the image " + manifests::shown({image}) + "; " +
           manifests::did_you_mean(has_image(image + ".qcow2") ? image + ".qcow2" : image, known,
                                   advice);
  }

  void choose_images() {
    const std::string image = cloud_ ? cloud_->image() : request_.image();
    if (image.empty()) return reject("image", "required");
    if (!has_image(image)) {
      answer_.set_missing_image(image);
      if (!cloud_ && !request_.will_import()) reject("image", describe_unknown_image(image));
    }
    set(role_, "image", is_iso_ ? std::string(blank_image) : image);
    manifests::Array cdroms;
    if (is_iso_) cdroms.push_back({image});
    if (const std::string& drivers = request_.drivers(); !drivers.empty()) {
      if (!has_image(drivers)) reject("drivers", "no available host has this image; import it");
      cdroms.push_back({drivers});
    }
    if (!cdroms.empty()) attributes_.push_back({"cdrom", {std::move(cdroms)}});
  }

  // Returns null after an error, and for an address that the admission has to judge. It never picks
  // one of several networks, because that one could be the Internet.
  const NetworkConfig* choose_network() {
    const std::string& ip = request_.ip();
    const std::vector<NetworkConfig>& all = addresses_.networks;
    const std::string names =
        manifests::join(all, ", ", [](const auto& network) { return network.name; });
    if (!request_.network().empty()) {
      const NetworkConfig* named = find_by(all, &NetworkConfig::name, request_.network());
      if (!named) reject("network", "there is no such network; the cluster has: " + names);
      return named;
    }
    if (parse_address(ip)) return network_of(all, ip);
    const auto gives_address = [&](const NetworkConfig& network) {
      return ip == "unmanaged" || !network.dhcp_servers.empty() ||
             (ip.empty() && !network.range.empty());
    };
    if (all.size() == 1) return &all.front();
    if (std::ranges::count_if(all, gives_address) == 1)
      return &*std::ranges::find_if(all, gives_address);
    reject("network", all.empty() ? "the cluster has no guest network; add one first"
                                  : "required; choose one of " + names);
    return nullptr;
  }

  // Returns an address or "dhcp", or an empty string after an error.
  std::string choose_ip(const NetworkConfig& network) {
    if (request_.vlan() != 0 && static_cast<int>(request_.vlan()) != network.vlan) {
      reject("ip", "required, because the addresses of " + network.name + " are for another VLAN");
      return {};
    }
    // Installers and appliances ask DHCP by themselves.
    if (!network.dhcp_servers.empty() &&
        (network.range.empty() || answer_.guest_setup() == "image"))
      return "dhcp";
    if (existing_ && !existing_->instances.empty()) return existing_->instances.front().address;
    const std::vector<std::string> unused = free_addresses(network, addresses_, cluster_);
    if (!unused.empty()) return unused.front();
    reject("ip", "the network " + network.name +
                     (network.range.empty()
                          ? " has neither a range nor DHCP; give an address, or set its range"
                          : " has no free address in its range " + network.range +
                                "; give an address, or extend the range"));
    return {};
  }

  void choose_interface() {
    std::string ip = request_.ip();
    if (!ip.empty() && ip != "dhcp" && ip != "unmanaged" && !parse_address(ip))
      return reject("ip", "must be one address without a prefix length, dhcp or unmanaged");
    const NetworkConfig* network = choose_network();
    if (network && ip.empty()) ip = choose_ip(*network);
    const auto address = parse_address(ip);
    if (address) answer_.set_address(address->text());
    if (address && network) describe_static_address(*network);
    if (address && request_.vlan() == 0 && network == network_of(addresses_.networks, ip)) {
      set(role_, "ip", ip);
      return;
    }
    manifests::Hash interface;
    if (network) set(interface, "network", network->name);
    set(interface, "ip", ip);
    if (request_.vlan() != 0) interface.push_back({"vlan", {std::int64_t{request_.vlan()}}});
    manifests::Array interfaces;
    interfaces.push_back({std::move(interface)});
    role_.push_back({"interfaces", {std::move(interfaces)}});
  }

  void describe_static_address(const NetworkConfig& network) {
    if (!in_network(answer_.address(), network.cidr))
      return reject("ip", answer_.address() + " is not in the network " + network.name);
    const auto lacks_it = [&](const HostView& host) {
      return !host.networks.empty() && std::ranges::count(host.networks, network.cidr) == 0;
    };
    if (!cluster_.hosts.empty() && std::ranges::all_of(cluster_.hosts, lacks_it)) {
      return reject("network", "no host has the bridge " + network.bridge + " of the network " +
                                   network.name + "; create it, or correct the network");
    }
    if (answer_.guest_setup() == "image") {
      answer_.add_notes(
          "give the guest the address " + answer_.address() +
          network.cidr.substr(network.cidr.find('/')) +
          (network.gateway.empty() ? "" : ", gateway " + network.gateway) +
          (network.dns.empty() ? "" : ", DNS " + manifests::join(network.dns, " and ")));
    } else if (answer_.guest_setup() == "cloud-init" && network.dns.empty()) {
      answer_.add_warnings("the network " + network.name +
                           " has no DNS server, so the guest cannot find its package mirror");
    }
  }

  const NewVmRequest& request_;
  const ClusterState& cluster_;
  const ClusterAddresses& addresses_;
  const DesiredResource* const existing_;
  const CloudImage* const cloud_ = find_cloud_image(request_.image());
  const bool is_iso_ = is_iso_name(request_.image()), is_windows_ = request_.os() == "windows";
  manifests::Hash attributes_, role_;
  NewVmAnswer answer_;
  std::vector<FieldError> errors_;
};

}  // namespace

NewVmDraft draft_new_vm(const NewVmRequest& request, const ClusterState& cluster,
                        const ClusterAddresses& addresses, const DesiredResource* existing) {
  return NewVmDrafter(request, cluster, addresses, existing).draft();
}

}  // namespace cierzo::api
