// A test VM must have no way to the network, the host or the disks of production.
#include <gtest/gtest.h>

#include "resources/domain_xml/backup.hpp"

namespace cierzo::test::backup_xml_test {
namespace {

constexpr const char* production = R"(<domain xmlns:qemu="q"><name>db</name>
  <metadata><cierzo:instance/></metadata><memoryBacking><hugepages/></memoryBacking>
  <devices>
    <disk type="file"><source file="/san/extra.img"/><target dev="vda"/></disk>
    <disk type="file"><source file="/snap"/><backingStore><source file="/own.raw"/></backingStore>
      <target dev="vdb"/></disk>
    <disk type="file"><source file="/copy.raw"/><target dev="vdc"/>
      <serial>cierzo-data</serial></disk>
    <disk type="file" device="cdrom"><source file="/seed.img"/><readonly/></disk>
    <disk type="network"><source protocol="rbd" name="vms/live"/></disk>
    <interface type="bridge"><source bridge="br0"/><mac address="52:54:00:00:00:01"/></interface>
    <interface type="direct"><source dev="eth0"/></interface>
    <filesystem><source dir="/srv"/></filesystem><hostdev/><vsock/><graphics type="vnc"/>
    <channel type="tcp"><target name="other"/></channel>
    <channel type="unix"><target name="org.qemu.guest_agent.0"/></channel>
    <device-of-a-later-libvirt/>
  </devices>
  <qemu:commandline><qemu:arg value="-netdev"/></qemu:commandline></domain>)";

TEST(IsolatedDomain, KeepsOnlyItsOwnDisksAndTheSandboxNetwork) {
  const std::string xml = isolated_xml(production, {"verify.db", {"/copy.raw"}, "tap"});
  for (const char* gone :
       {"cierzo:instance", "/san", "/snap", "vms/live", "br0", "eth0", "/srv", "hostdev", "vsock",
        "vnc", "other", "later", "netdev", ">db<", "hugepages"}) {
    EXPECT_EQ(xml.find(gone), xml.npos) << gone << " in " << xml;
  }
  for (const char* kept : {"verify.db", "/copy.raw", "/seed.img", "52:54:00:00:00:01",
                           "guest_agent", R"(<target dev="tap0")"}) {
    EXPECT_NE(xml.find(kept), xml.npos) << kept << " not in " << xml;
  }
}

TEST(BackupTargets, AreTheRootDiskAndTheVolumesWhereverTheyAre) {
  VmMetadata metadata;
  metadata.volumes["data"] = {};
  std::string xml = production;
  xml.replace(xml.find("cierzo-data"), 11, volume_serial("data"));
  const BackupTargets targets = backup_targets(xml, metadata, "/own.raw");
  ASSERT_EQ(targets.size(), 2U);
  EXPECT_EQ(targets.at("").device, "vdb");
  EXPECT_EQ(targets.at("data").device, "vdc");
  metadata.volumes["detached"] = {};
  EXPECT_THROW((void)backup_targets(xml, metadata, "/own.raw"), std::invalid_argument);
}

TEST(IsolatedDomain, ConnectsOnlyTheInterfaceThatHasTheAddress) {
  const std::string original = R"(<domain><devices>
    <interface><mac address="52:54:00:00:00:01"/><address slot="0x03"/></interface>
    <interface><mac address="52:54:00:00:00:02"/><address slot="0x04"/></interface>
    </devices></domain>)";
  const std::string xml = isolated_xml(original, {"verify.db", {}, "tap", "52:54:00:00:00:02"});
  EXPECT_LT(xml.find("0x03"), xml.find("tap1")) << xml;
  EXPECT_LT(xml.find("tap1"), xml.find("0x04")) << xml;
  EXPECT_NE(xml.find("tap0", xml.find("0x04")), xml.npos) << xml;
  EXPECT_EQ(isolated_taps(xml), (std::vector<std::string>{"tap0", "tap1"}));
}

}  // namespace
}  // namespace cierzo::test::backup_xml_test
