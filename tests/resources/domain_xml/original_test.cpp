// Reading a foreign domain, and making a template of it.
#include "resources/domain_xml/import/original.hpp"

#include <gtest/gtest.h>

#include "manifests/join.hpp"
#include "resources/domain_xml/import/addressing.hpp"
#include "resources/domain_xml/template.hpp"

namespace cierzo::original_test {
namespace {

std::string original_with(const std::string& devices) {
  return R"(<domain type='kvm'><name>wiki</name><uuid>1-2</uuid><description>&lt;%</description>
    <memory unit='KiB'>4096</memory><currentMemory unit='KiB'>2048</currentMemory>
    <vcpu current='2'>8</vcpu><devices>)" +
         devices + R"(<disk type='block' device='disk'><source dev='/dev/vg/root'/>
      <target dev='vdb'/><boot order='1'/></disk>
    <interface type='network'><mac address='52:54:00:00:00:01'/></interface>
    <channel><target name='org.qemu.guest_agent.0'/></channel></devices></domain>)";
}

TEST(OriginalDomain, TheTemplateNamesNoDiskThatTheOriginalWritesTo) {
  const std::string xml = original_with(R"(
    <disk type='volume' device='disk'><driver type='qcow2'/><source pool='tank' volume='data'/>
      <target dev='vda'/></disk>
    <disk type='file' device='cdrom'><source file='/iso/tools.iso'/><target dev='sda'/></disk>
    <graphics type='vnc' listen='0.0.0.0'><listen type='address' address='0.0.0.0'/></graphics>)");
  const OriginalDomain original = read_original(xml);
  EXPECT_EQ(original.memory_kib, 2048U);
  EXPECT_EQ(original.vcpus, 2);
  EXPECT_EQ(original.interfaces.at(0).mac, "52:54:00:00:00:01");
  EXPECT_TRUE(original.has_agent && original.has_display);
  ASSERT_EQ(original.disks.size(), 2U);
  EXPECT_EQ(original.disks[0].path + " " + original.disks[0].format, "/dev/vg/root raw");
  EXPECT_EQ(original.disks[1].pool + "/" + original.disks[1].volume, "tank/data");
  EXPECT_TRUE(original.obstacles.empty());
  ASSERT_EQ(original.warnings.size(), 2U);
  EXPECT_TRUE(original.warnings[0].starts_with("/iso/tools.iso"));
  EXPECT_TRUE(original.warnings[1].starts_with("the copy does not keep its spare vCPUs"));

  const std::string text = template_of_original(xml, {});
  EXPECT_TRUE(template_errors(text, "wiki.xml", "vm_domain").empty());
  for (const char* gone : {"/dev/vg", "tank", "<uuid>", "0.0.0.0"})
    EXPECT_EQ(text.find(gone), text.npos) << gone;
  for (const char* kept : {"\"vda\"", "/iso/tools.iso"})
    EXPECT_NE(text.find(kept), text.npos) << kept;
}

TEST(OriginalDomain, DisksThatCannotBeCopiedAreObstacles) {
  for (const std::string inside :
       {"<source protocol='rbd' name='a/b'/>", "<source file='/a'><slices/></source>",
        "<source file='/a'><encryption format='luks'/></source>"}) {
    const auto original = read_original(original_with("<disk device='disk'>" + inside + "</disk>"));
    EXPECT_EQ(original.obstacles.size(), 1U) << inside;
  }
  EXPECT_FALSE(read_original("<domain><devices/></domain>").obstacles.empty());
  EXPECT_FALSE(read_original("<domain").obstacles.empty());
}

TEST(OriginalDomain, AShareableDiskStaysExternal) {
  const std::string xml = original_with(
      "<disk device='disk'><source dev='/dev/san'/><target dev='sdb'/><shareable/></disk>");
  const OriginalDomain original = read_original(xml);
  EXPECT_EQ(original.disks.size(), 1U);
  ASSERT_EQ(original.warnings.size(), 2U);
  EXPECT_TRUE(original.warnings[0].starts_with("its disk sdb is shareable"));
  EXPECT_NE(template_of_original(xml, {}).find("/dev/san"), std::string::npos);
}

TEST(OriginalDomain, AnExplicitBackingChainIsRead) {
  const OriginalDomain original = read_original(original_with(R"(<disk><source file='/top'/>
    <backingStore><format type='qcow2'/><source dev='/base'/><backingStore/>
    </backingStore></disk>)"));
  EXPECT_EQ(original.disks.at(1).backing,
            (std::vector<BackingFile>{{"/base", "qcow2"}, {"", "raw"}}));
}

TEST(OriginalDomain, TheDevicesOfASpiceDisplayGoWithIt) {
  const std::string text = template_of_original(
      original_with("<graphics type='spice'/><redirdev type='spicevmc'/><audio type='spice'/>"),
      {});
  EXPECT_EQ(text.find("spice"), text.npos) << text;
}

// Returns the declared interfaces, or the error.
std::string chosen(const AddressingOptions& options, const std::string& seen = {}) {
  OriginalDomain original = read_original(original_with(R"(
    <interface type='bridge'><mac address='a'/><source bridge='storage'/></interface>
    <interface type='bridge'><mac address='b'/><source bridge='br0'/></interface>
    <interface type='bridge'><mac address='c'/><source bridge='br1'/>
      <vlan><tag id='7'/></vlan></interface>)"));
  original.interfaces.pop_back();
  original.interfaces[1].address = seen;
  const ImportedInterfaces made = choose_interfaces(
      original,
      {{"lan", "10.0.0.0/24", "br0", {}, {}}, {"wan", {}, "br1", {}, {}, true, 0, {"192.0.2.1"}}},
      options);
  return made.error + manifests::join(made.declared, "; ", [](const Interface& interface) {
           return interface.mac + " " + interface.network + " " + std::to_string(interface.vlan) +
                  " " +
                  (interface.addresses.empty() ? std::string(to_string(interface.addressing))
                                               : interface.addresses[0]);
         });
}

TEST(ImportedInterfaces, KeepTheirNetworksAndMacAddresses) {
  EXPECT_EQ(chosen({}, "10.0.0.5"), "b  0 10.0.0.5; c wan 7 unmanaged");
  EXPECT_EQ(chosen({{"10.0.0.6"}}), "b  0 10.0.0.6; c wan 7 unmanaged");
  EXPECT_EQ(chosen({}), "b lan 0 unmanaged; c wan 7 dhcp");
  EXPECT_EQ(chosen({{"dhcp", "unmanaged", "dhcp"}, {"wan", "lan", "wan"}}),
            "a wan 0 dhcp; b lan 0 unmanaged; c wan 7 dhcp");
}

TEST(ImportedInterfaces, OptionsThatDoNotFitAreErrors) {
  EXPECT_EQ(chosen({{"dhcp", "dhcp"}}), "it has 3 interfaces");
  EXPECT_EQ(chosen({{"10.9.0.1"}}), "10.9.0.1 is in no guest network");
  EXPECT_EQ(chosen({{}, {"lan", "lan", "dmz"}}), "there is no guest network dmz");
  EXPECT_EQ(chosen({{"unmanaged", "dhcp", "dhcp"}}),
            "its interface b is on no guest network that has dhcp_servers");
}

TEST(ImportedInterfaces, TheTemplateKeepsTheMacAddressesOfTheOthers) {
  const std::string text = template_of_original(original_with(R"(
    <interface type='bridge'><mac address='a'/></interface>
    <interface type='bridge'><mac address='b'/><vlan><tag id='7'/></vlan></interface>)"),
                                                {{.mac = "b"}});
  EXPECT_NE(text.find(R"("a" type="static")"), text.npos);
  EXPECT_EQ(text.find(R"("b" type="static")"), text.npos);
  EXPECT_EQ(text.find("<vlan"), text.npos);
}

}  // namespace
}  // namespace cierzo::original_test
