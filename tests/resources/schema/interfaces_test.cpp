// The interfaces of a manifest: their syntax, what they expand to, and their domain XML.
#include <gtest/gtest.h>

#include "manifests/join.hpp"
#include "manifests/print.hpp"
#include "resources/backup/rename.hpp"
#include "resources/desired/desired.hpp"
#include "resources/desired/host_access.hpp"
#include "resources/desired/script_input.hpp"
#include "resources/domain_xml/backup.hpp"
#include "resources/domain_xml/domain.hpp"
#include "resources/domain_xml/inspect.hpp"
#include "resources/domain_xml/migration.hpp"
#include "resources/filter/ruleset.hpp"
#include "resources/guest/nocloud_seed.hpp"
#include "resources/schema/conflicts.hpp"
#include "resources/schema/export/declaration.hpp"
#include "tests/resources/read.hpp"

namespace cierzo::test::interfaces_test {
namespace {

Read read_role(const std::string& role, const std::string& name = "r") {
  return read_manifest("generic:\n  " + name + ":\n    ensure: running\n    n: " + role + "\n",
                       "m.yaml");
}

DesiredResource desired_role(const std::string& role, const Leases& leases = {}) {
  Read read = read_role(role);
  if (!read.resource) throw std::runtime_error(manifests::join(read.messages, "\n"));
  read.resource->leases = leases;
  return make_desired(std::make_shared<const Resource>(*read.resource),
                      std::make_shared<const Type>(*read.own_type));
}

bool has_text(const std::string& text, const std::string& part) {
  return text.find(part) != text.npos;
}

const std::string firewall_role =
    "{image: a.qcow2, interfaces: [{network: wan, ip: dhcp, vlan: 30}, "
    "{ip: 10.0.0.1, ipv6: 'FD00:0::1'}, {network: dmz, ip: unmanaged, mac: '52:54:00:AA:00:01'}]}";

const std::vector<NetworkConfig> three_networks{
    {"lan", "10.0.0.0/24", "br0", "10.0.0.254", {"10.0.0.53"}},
    {"lan6", "fd00::/64", "br0", "fe80::1", {}},
    {"wan", "", "br1", "", {}, true, 0, {"192.0.2.1"}},
    {"dmz", "10.9.0.0/24", "br1", "", {}, true, 90}};

TEST(Interfaces, TheLongFormOfOneAddressIsTheShortForm) {
  const Instance vm = desired_role("{ip: 10.0.0.5, image: a.qcow2}").instances.at(0);
  EXPECT_EQ(desired_role("{interfaces: [{ip: 10.0.0.5}], image: a.qcow2}").instances.at(0), vm);
  EXPECT_EQ(vm.mac, "52:54:00:00:00:05");
  EXPECT_TRUE(vm.spec.settings.empty()) << "a setting would restart the existing VMs";
}

TEST(Interfaces, TheFirstStaticInterfaceHasTheAddressAndTheDefaultMac) {
  const Instance vm = desired_role(firewall_role).instances.at(0);
  EXPECT_EQ(vm.address, "10.0.0.1");
  EXPECT_EQ(to_string(vm.interfaces.at(1)), "10.0.0.1 fd00::1 with MAC 52:54:00:00:00:01");
  EXPECT_EQ(vm.mac, vm.interfaces[1].mac);
  EXPECT_NE(vm.interfaces[0].mac, vm.mac);
  EXPECT_EQ(vm.interfaces[2].mac, "52:54:00:aa:00:01");
  EXPECT_EQ(vm.requirements.size(), 3U);
}

TEST(Interfaces, ALeaseReachesScriptsAndTheHostsFileWithoutARestart) {
  const std::string role = "{ip: dhcp, count: 2, image: a.qcow2}";
  const DesiredResource before = desired_role(role);
  ASSERT_EQ(before.instances.size(), 2U);
  EXPECT_FALSE(has_text(before.hosts_file, "r-n-"));
  const DesiredResource after = desired_role(role, {{before.instances[1].mac, {"10.0.0.77", 60}}});
  EXPECT_TRUE(after.hosts_file.ends_with("\n10.0.0.77 r-n-2\n")) << after.hosts_file;
  const auto environment = script_input(after, after.instances[1], {"n"}).environment;
  EXPECT_EQ(environment.at("CIERZO_ADDRESS"), "10.0.0.77");
  EXPECT_EQ(environment.at("CIERZO_ADDRESSES_N"), "10.0.0.77");
  EXPECT_EQ(environment.at("CIERZO_NAMES_N"), "r-n-2");
  EXPECT_EQ(after.instances[1].spec, before.instances[1].spec);
}

TEST(Interfaces, Ipv6RangesExpand) {
  const auto vms = desired_role("{ips: 'fd00::f-11', image: a.qcow2}").instances;
  EXPECT_EQ(manifests::join(vms, " ", &Instance::address), "fd00::f fd00::10 fd00::11");
  EXPECT_NE(vms[0].mac, vms[1].mac);
}

TEST(Interfaces, BadInputHasAPosition) {
  const std::pair<std::string, std::string> cases[] = {
      {"interfaces: []", "must be a list of 1 to 16"},
      {"interfaces: [dhcp]", "must be a mapping"},
      {"interfaces: [{network: a}]", "required: an address, dhcp or unmanaged"},
      {"interfaces: [{ips: []}]", "has no address"},
      {"interfaces: [{ip: dhcp, vlan: 4095}]", "from 1 to 4094"},
      {"interfaces: [{ip: dhcp, vlna: 4}]", "did you mean 'vlan'"},
      {"interfaces: [{ip: dhcp, mac: 'ff:00:00:00:00:01'}]", "unicast MAC"},
      {"interfaces: [{ip: dhcp, network: 'a b'}]", "name of a guest network"},
      {"interfaces: [{ips: 10.0.0.1-2}, {ip: 10.1.0.1}]", "has 1 address for 2 VMs"},
      {"interfaces: [{ip: 10.0.0.1}, {ip: 10.0.0.1}]", "duplicate address 10.0.0.1"},
      {"interfaces: [{ip: 10.0.0.1, ipv6: 10.0.0.2}]", "must be IPv6 addresses"},
      {"ip: 10.0.0.1, interfaces: [{ip: dhcp}]",
       "has both an address and `interfaces`; put the address into one"},
      {"ip: unmanaged", "requires a network"},
      {"ip: 'fe80::1'", "is a link-local address"},
      {"ips: 'fd00::1-fd01::2'",
       "must be an IPv6 address, or a range of up to 4096 such as fd00::11-1a"},
      {"ip: dhcp, overflow: {cloud: c, max: 1, image: i, types: [t]}", "a static IPv4 address"},
      {"interfaces: [{network: a, ip: unmanaged}], guest_setup: cloud-init, channel: ssh",
       "requires an interface with a static address or DHCP"}};
  for (const auto& [fields, expected] : cases) {
    const Read read = read_role("{image: a.qcow2, " + fields + "}");
    const std::string messages = manifests::join(read.messages, "\n");
    EXPECT_FALSE(read.resource) << fields;
    EXPECT_TRUE(messages.starts_with("m.yaml:4:") && has_text(messages, expected)) << messages;
  }
}

TEST(Interfaces, AnExportedResourceHasTheSameVms) {
  for (const std::string& role :
       {firewall_role, std::string("{ip: dhcp, count: 3, image: a.qcow2}"),
        std::string("{ips: 'fd00::1-3', image: a.qcow2}"),
        std::string("{image: a.qcow2, interfaces: [{ips: 10.0.0.1-2}, {ips: 10.1.0.1-2}]}"),
        std::string("[{ip: dhcp, image: a.qcow2}, {ip: 10.0.0.1, image: b.qcow2}]")}) {
    const DesiredResource before = desired_role(role);
    const std::string text =
        manifests::print_yaml({export_declaration(*before.resource, *before.type)});
    const Read read = read_manifest(text, "get.yaml");
    ASSERT_TRUE(read.resource) << text << manifests::join(read.messages, "\n");
    EXPECT_EQ(read.resource->type_digest, before.resource->type_digest) << text;
    EXPECT_EQ(make_desired(std::make_shared<const Resource>(*read.resource), before.type).instances,
              before.instances)
        << text;
  }
}

TEST(Interfaces, FurtherAddressesAndMacsConflictWithOtherResources) {
  const Resource first = *desired_role(firewall_role).resource;
  const Places places;
  for (const std::string interface : {"{ip: 'fd00::1'}", "{ip: dhcp, mac: '52:54:00:aa:00:01'}"}) {
    const Resource second =
        read_role("{image: a.qcow2, interfaces: [{ip: 10.0.0.9}, " + interface + "]}", "other")
            .resource.value();
    EXPECT_EQ(conflicts({{&first, nullptr}, {&second, &places}}).size(), 1U) << interface;
  }
}

TEST(Interfaces, OnlyAnAdminChoosesAVlanTag) {
  EXPECT_EQ(find_host_access(desired_role(firewall_role), nullptr, {}).size(), 1U);
  const std::string named = "{image: a.qcow2, interfaces: [{network: dmz, ip: dhcp}]}";
  EXPECT_TRUE(find_host_access(desired_role(named), nullptr, {}).empty());
}

TEST(Interfaces, ARestoredCopySharesNoAddressWithTheOriginal) {
  const DesiredResource original = desired_role(firewall_role);
  Resource copy = *original.resource;
  ASSERT_EQ(rename_resource(copy, *original.type, {"copy", {{"fd00::1", "fd00::2"}}, "10.0.0.2"}),
            "");
  const auto vm = make_desired(std::make_shared<const Resource>(copy), original.type).instances[0];
  EXPECT_EQ(manifests::join(vm.interfaces[1].addresses, " "), "10.0.0.2 fd00::2");
  for (std::size_t i = 0; i < 3; ++i)
    EXPECT_NE(vm.interfaces[i].mac, original.instances[0].interfaces[i].mac);
}

TEST(Interfaces, AHostSaysWhatItsNetworksLack) {
  const auto problem = [](const Interface& interface) {
    return interface_problem(three_networks, interface);
  };
  EXPECT_EQ(problem({{}, Addressing::dhcp}), "");
  EXPECT_EQ(problem({{}, Addressing::fixed, {"10.0.0.1", "fd00::1"}}), "");
  EXPECT_EQ(problem({"lan", Addressing::dhcp}),
            "has no DHCP servers in the settings of the network lan");
  EXPECT_EQ(problem({"wna", Addressing::dhcp}),
            "has no network named wna (it has lan, lan6, wan, dmz)");
  EXPECT_EQ(problem({{}, Addressing::fixed, {"10.5.0.1"}}),
            "has no network that contains 10.5.0.1");
  EXPECT_EQ(
      problem({{}, Addressing::fixed, {"10.9.0.1", "fd00::1"}}),
      "has fd00::1 in the network lan6, which is on another bridge or VLAN than the network dmz");
  const Interface dhcp{{}, Addressing::dhcp};
  EXPECT_EQ(interface_problem({}, dhcp),
            "has no network with DHCP servers (see: agentctl network list)");
  EXPECT_EQ(interface_problem({three_networks[2], three_networks[2]}, dhcp),
            "has several networks with DHCP, so `interfaces` must name one");
}

TEST(Interfaces, AnInterfaceIsPinnedOnlyToTheAddressesOfItsOwnLink) {
  const Instance vm = desired_role(firewall_role).instances.at(0);
  const PortFilters filters = port_filters({}, declared_interfaces(vm), three_networks);
  EXPECT_FALSE(filters.contains(2));
  EXPECT_EQ(filters.at(0).leases, std::vector<std::string>{vm.interfaces[0].mac});
  EXPECT_TRUE(filters.at(0).further.empty());
  EXPECT_TRUE(filters.at(1).leases.empty());
  EXPECT_EQ(filters.at(1).further, std::vector<std::string>{"fd00::1"});
}

TEST(Interfaces, CloudInitConfiguresAllButTheUnmanagedOnes) {
  Instance vm = desired_role(firewall_role).instances.at(0);
  vm.interfaces[0].mac = "52:00:00:00:00:09";
  EXPECT_EQ(
      seed_files(vm, guest_interfaces(vm.interfaces, three_networks), "x").at("network-config"),
      R"(version: 2
ethernets:
  eth0:
    match: {macaddress: "52:00:00:00:00:09"}
    set-name: eth0
    dhcp4: true
    dhcp-identifier: mac
  eth1:
    match: {macaddress: "52:54:00:00:00:01"}
    set-name: eth1
    addresses: ["10.0.0.1/24", "fd00::1/64"]
    routes: [{to: 0.0.0.0/0, via: "10.0.0.254", metric: 2000}, )"
      R"({to: "::/0", via: "fe80::1", metric: 2000}]
    nameservers: {addresses: ["10.0.0.53"]}
)");
}

DomainInput firewall_domain(int vlan) {
  DomainInput input;
  input.instance = desired_role(firewall_role).instances.at(0);
  input.attachments = {{"tagged0", default_mtu, false, vlan}, {"br0"}, {"br1"}};
  return input;
}

// libvirt would put the port into the default VLAN, and QEMU announces a migrated VM at once.
TEST(Interfaces, LibvirtNeverLearnsTheBridgeOfATaggedPort) {
  const std::string tagged = domain_xml(firewall_domain(30));
  const std::string plain = domain_xml(firewall_domain(0));
  for (const std::string& xml :
       {tagged, migrated_xml(tagged, tagged, "1"), migrated_xml(plain, tagged, "1")}) {
    EXPECT_EQ(manifests::join(bridge_ports(xml), " ", &BridgePort::bridge), "br0 br1");
    EXPECT_FALSE(has_text(xml, "<source bridge=\"tagged0\"")) << xml;
    EXPECT_TRUE(has_text(xml, "<target dev=\"" + tap_name({"r-n-1"}, 0, false))) << xml;
    EXPECT_FALSE(has_unfiltered_interface(xml));
  }
  EXPECT_EQ(bridge_ports(migrated_xml(tagged, plain, "1")).size(), 3U);
}

TEST(Interfaces, ARestartedAgentFindsThemInTheMetadata) {
  VmMetadata metadata;
  metadata.instance = {"a"};
  metadata.interfaces = declared_interfaces(firewall_domain(0).instance);
  metadata.interfaces.allowed_addresses = {"10.0.0.7", "fd00::/64"};
  metadata.tagged_ports = {{"czv00", "br1", "52:00:00:00:00:09", 30}};
  const VmMetadata read = read_metadata(metadata_xml(metadata)).value();
  EXPECT_EQ(read.interfaces, metadata.interfaces);
  EXPECT_EQ(read.tagged_ports, metadata.tagged_ports);
}

TEST(Interfaces, ATestVmKeepsThemAllAndOnlyTheMainOneIsConnected) {
  const DomainInput input = firewall_domain(0);
  const std::string xml =
      isolated_xml(domain_xml(input), {"verify.r", {}, "tap", input.instance.mac});
  for (const Interface& interface : input.instance.interfaces)
    EXPECT_TRUE(has_text(xml, interface.mac));
  EXPECT_FALSE(has_text(xml, "bridge")) << xml;
  const std::size_t connected = xml.find("tap0");
  EXPECT_EQ(xml.rfind("tap0"), connected);
  EXPECT_EQ(xml.rfind("52:", connected), xml.find(input.instance.mac));
}

}  // namespace
}  // namespace cierzo::test::interfaces_test
