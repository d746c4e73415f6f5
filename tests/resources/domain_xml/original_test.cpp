// Reading a foreign domain, and making a template of it.
#include "resources/domain_xml/original.hpp"

#include <gtest/gtest.h>

#include "resources/domain_xml/template.hpp"

namespace cierzo {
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
  EXPECT_EQ(original.mac, "52:54:00:00:00:01");
  ASSERT_EQ(original.disks.size(), 2U);
  EXPECT_EQ(original.disks[0].path + " " + original.disks[0].format, "/dev/vg/root raw");
  EXPECT_EQ(original.disks[1].pool + "/" + original.disks[1].volume, "tank/data");
  EXPECT_TRUE(original.obstacles.empty());
  ASSERT_EQ(original.warnings.size(), 1U);
  EXPECT_TRUE(original.warnings[0].starts_with("/iso/tools.iso"));

  const std::string text = template_of_original(xml, {{"vda", "/copies/vda.qcow2"}}, original.mac);
  EXPECT_TRUE(template_errors(text, "wiki.xml", "vm_domain").empty());
  for (const char* gone : {"/dev/vg", "tank", "<uuid>", "0.0.0.0"})
    EXPECT_EQ(text.find(gone), text.npos) << gone;
  for (const char* kept : {"/copies/vda.qcow2", "/iso/tools.iso"})
    EXPECT_NE(text.find(kept), text.npos) << kept;
}

TEST(OriginalDomain, DisksThatCannotBeCopiedAreObstacles) {
  for (const std::string inside :
       {"<source protocol='rbd' name='a/b'/>", "<source file='/a'/><shareable/>",
        "<source file='/a'><encryption format='luks'/></source>"}) {
    const auto original = read_original(original_with("<disk device='disk'>" + inside + "</disk>"));
    EXPECT_EQ(original.obstacles.size(), 1U) << inside;
  }
  EXPECT_FALSE(read_original("<domain><devices/></domain>").obstacles.empty());
  EXPECT_FALSE(read_original("<domain").obstacles.empty());
}

TEST(OriginalDomain, AVlanTagCausesAWarning) {
  const OriginalDomain original = read_original(
      original_with("<interface type='bridge'><vlan><tag id='42'/></vlan></interface>"));
  ASSERT_EQ(original.warnings.size(), 1U);
  EXPECT_TRUE(original.warnings[0].starts_with("the VLAN tag 42 is removed"));
}

TEST(OriginalDomain, AnyInterfaceCanBeTheMainOne) {
  const std::string xml = original_with(R"(
    <interface type='bridge'><mac address='52:54:00:00:00:0a'/></interface>
    <interface type='bridge'><mac address='52:54:00:00:00:0b'/></interface>)");
  const OriginalDomain original = read_original(xml);
  ASSERT_EQ(original.macs.size(), 3U);
  const std::string text = template_of_original(xml, {}, original.macs[1]);
  EXPECT_NE(text.find(R"(:0a" type="static")"), text.npos);
  EXPECT_EQ(text.find(R"(:0b" type="static")"), text.npos);
}

}  // namespace
}  // namespace cierzo
