#include "resources/domain_xml/import/addressing.hpp"

#include <algorithm>
#include <functional>

#include "manifests/join.hpp"
#include "resources/common/ip_address.hpp"
#include "resources/common/lookup.hpp"
#include "resources/common/text.hpp"

namespace cierzo {
namespace {

constexpr const char *dhcp_word = "dhcp", *unmanaged_word = "unmanaged";

bool has_dhcp(const NetworkConfig* network) { return network && !network->dhcp_servers.empty(); }

bool share_link(const NetworkConfig* a, const NetworkConfig* b) {
  return a && b && a->bridge == b->bridge && a->vlan == b->vlan;
}

class InterfaceChooser {
 public:
  InterfaceChooser(const OriginalDomain& original, const std::vector<NetworkConfig>& networks,
                   const AddressingOptions& options)
      : original_(original), networks_(networks), options_(options), all_(original.interfaces) {
    if (all_.empty()) all_.emplace_back();  // Every instance has one.
  }

  ImportedInterfaces choose() {
    check_options();
    for (std::size_t i = 0; i < all_.size() && made_.error.empty(); ++i) {
      links_.push_back(options_.networks.empty()
                           ? find_link(all_[i])
                           : find_by(networks_, &NetworkConfig::name, options_.networks[i]));
    }
    const std::size_t main = made_.error.empty() ? find_main() : 0;
    for (std::size_t i = 0; i < all_.size() && made_.error.empty(); ++i) {
      if (options_.ips.size() == all_.size()) {
        declare(i, options_.ips[i]);
      } else if (i != main) {
        declare(i, unmanaged_word);
      } else {
        declare(i, options_.ips.empty() ? guess_addressing(i) : options_.ips.front());
      }
    }
    if (made_.declared.empty()) fail("none of its interfaces is on a guest network", name_them());
    return made_;
  }

 private:
  void fail(std::string error, std::string hint) {
    if (made_.error.empty()) made_ = {std::move(error), std::move(hint)};
  }
  std::string name_them() const {
    return "name a network for each interface with --network; the networks are: " +
           manifests::join(networks_, ", ", &NetworkConfig::name);
  }
  std::string subject(std::size_t i) const {
    return "its interface " + (all_[i].mac.empty() ? std::to_string(i + 1) : all_[i].mac);
  }

  void check_options() {
    const std::string has = "it has " + counted(all_.size(), "interface");
    if (options_.ips.size() > 1 && options_.ips.size() != all_.size())
      fail(has, "give --ip one value, or one for each interface");
    if (!options_.networks.empty() && options_.networks.size() != all_.size())
      fail(has, "give --network one name for each interface");
    for (const std::string& name : options_.networks) {
      if (!find_by(networks_, &NetworkConfig::name, name))
        fail("there is no guest network " + name, name_them());
    }
  }

  // Returns the network that the interface is connected to, or null.
  const NetworkConfig* find_link(const OriginalInterface& own) const {
    // An appliance has no connection to keep, and must not choose one by its name.
    if (original_.uuid.empty()) return networks_.size() == 1 ? &networks_[0] : nullptr;
    if (own.bridge.empty()) return nullptr;
    for (const int vlan : {own.vlan, 0}) {
      for (const bool needs_dhcp : {true, false}) {
        for (const NetworkConfig& network : networks_) {
          if (network.bridge == own.bridge && network.vlan == vlan &&
              (!needs_dhcp || has_dhcp(&network)))
            return &network;
        }
      }
    }
    return nullptr;
  }

  bool has_usable_address(std::size_t i) const {
    const std::string& address = all_[i].address;
    return !address.empty() &&
           (networks_.empty() || share_link(links_[i], network_of(networks_, address)));
  }

  std::size_t find_main() const {
    const std::string given = options_.ips.size() == 1 ? options_.ips.front() : "";
    const std::function<bool(std::size_t)> preferences[] = {
        [&](std::size_t i) { return !given.empty() && all_[i].address == given; },
        [&](std::size_t i) { return share_link(links_[i], network_of(networks_, given)); },
        [&](std::size_t i) { return given == dhcp_word && has_dhcp(links_[i]); },
        [&](std::size_t i) { return has_usable_address(i); },
        [&](std::size_t i) { return given.empty() && has_dhcp(links_[i]); },
        [&](std::size_t i) { return links_[i] != nullptr; }};
    for (const auto& is_preferred : preferences) {
      for (std::size_t i = 0; i < all_.size(); ++i) {
        if (is_preferred(i)) return i;
      }
    }
    return 0;
  }

  // Nothing shows how a guest has got its address. A wrong static address would fail its health
  // checks, whereas a missing lease only leaves them unknown.
  std::string guess_addressing(std::size_t i) {
    if (has_dhcp(links_[i]) && !(original_.has_agent && has_usable_address(i))) {
      made_.warnings.push_back(subject(i) +
                               " is expected to use DHCP. If its address is static, give it with "
                               "--ip");
      return dhcp_word;
    }
    if (!has_usable_address(i)) {
      fail(all_[i].address.empty() ? "its address is unknown"
                                   : "its address " + all_[i].address + " is in no guest network",
           "give one with: --ip ADDRESS");
    } else if (has_dhcp(links_[i])) {
      made_.warnings.push_back(all_[i].address +
                               " is expected to be static. If it comes from DHCP, add --ip dhcp");
    }
    return all_[i].address;
  }

  const NetworkConfig* find_only_dhcp_network() const {
    const auto serves = [](const NetworkConfig& network) { return has_dhcp(&network); };
    if (std::ranges::count_if(networks_, serves) != 1) return nullptr;
    return &*std::ranges::find_if(networks_, serves);
  }

  void declare(std::size_t i, const std::string& ip) {
    const OriginalInterface& own = all_[i];
    const NetworkConfig* network = links_[i];
    Interface declared{.mac = own.mac};
    if (ip == unmanaged_word) {
      declared.addressing = Addressing::unmanaged;
      if (!network && !original_.uuid.empty()) {
        made_.warnings.push_back(subject(i) +
                                 " is on no guest network, and keeps its connection. The VM can "
                                 "run only on hosts that have it; to change that, use --network");
        return;
      }
      if (!network) return fail(subject(i) + " is on no guest network", name_them());
    } else if (ip == dhcp_word) {
      declared.addressing = Addressing::dhcp;
      if (!network) network = find_only_dhcp_network();
      if (!has_dhcp(network))
        return fail(subject(i) + " is on no guest network that has dhcp_servers", name_them());
    } else {
      declared.addresses = {ip};
      network = network_of(networks_, ip);
      if (!network && !networks_.empty())
        return fail(ip + " is in no guest network", "see: agentctl network list");
      if (!options_.networks.empty() && !share_link(network, links_[i]))
        return fail(ip + " is not in the network " + options_.networks[i], name_them());
      note_new_address(own, ip);
    }
    if (declared.addresses.empty()) declared.network = network->name;
    if (share_link(network, find_link(own)) && network->vlan != own.vlan) declared.vlan = own.vlan;
    if (network && !own.bridge.empty() && network->bridge != own.bridge)
      made_.warnings.push_back(subject(i) + " moves from " + own.bridge + " to " + network->bridge);
    if (original_.uuid.empty() && !own.mac.empty()) {
      made_.warnings.push_back("the OVA sets the MAC address " + own.mac +
                               ". Remove it from the manifest if another system may have it");
    }
    made_.declared.push_back(std::move(declared));
  }

  void note_new_address(const OriginalInterface& own, const std::string& ip) {
    if (own.address.empty() || own.address == ip || is_ipv6(ip)) return;
    if (original_.has_agent) {
      made_.is_readdressed = true;
    } else {
      made_.warnings.push_back("its guest has the address " + own.address + ". Change it to " + ip +
                               " in the guest, because Cierzo cannot");
    }
  }

  const OriginalDomain& original_;
  const std::vector<NetworkConfig>& networks_;
  const AddressingOptions& options_;
  std::vector<OriginalInterface> all_;
  std::vector<const NetworkConfig*> links_;  // Parallel to `all_`.
  ImportedInterfaces made_;
};

}  // namespace

ImportedInterfaces choose_interfaces(const OriginalDomain& original,
                                     const std::vector<NetworkConfig>& networks,
                                     const AddressingOptions& options) {
  return InterfaceChooser(original, networks, options).choose();
}

}  // namespace cierzo
