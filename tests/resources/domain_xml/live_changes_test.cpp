// What a running VM can get of its CDs, links and limits, and the devices that libvirt gets for it.
#include "resources/domain_xml/devices/live_changes.hpp"

#include <gtest/gtest.h>

#include "resources/domain_xml/domain.hpp"
#include "resources/domain_xml/migration.hpp"

namespace cierzo::test::live_changes_test {
namespace {

using Texts = std::vector<std::string>;

DomainInput input_with(const Texts& cdroms, const std::string& domain_template = {}) {
  DomainInput input;
  input.instance.name.value = "db-vm-1";
  input.instance.image = "a.qcow2";
  input.instance.mac = "52:54:00:00:00:01";
  input.instance.domain_template = domain_template;
  input.cdroms = input.instance.cdroms = cdroms;
  input.instance.spec = spec_of(input.instance);
  input.disk_path = "/root.qcow2";
  input.disk_format = "qcow2";
  input.attachments = {{"br0"}};
  input.virtualization = "kvm";
  return input;
}

VmSpec spec_with(const Texts& cdroms, const std::string& domain_template = {}) {
  return input_with(cdroms, domain_template).instance.spec;
}

TEST(LiveChanges, OnlyAFurtherDriveNeedsARestart) {
  EXPECT_FALSE(needs_restart(spec_with({}), spec_with({"a.iso"})));
  EXPECT_TRUE(needs_restart(spec_with({"a.iso"}), spec_with({"a.iso", "b.iso"})));
  EXPECT_TRUE(needs_restart(spec_with({}, "<domain/>"), spec_with({"a.iso"}, "<domain/>")));
  const VmSpec emptied = spec_after_live_resize(spec_with({"a.iso", "b.iso"}), spec_with({}));
  EXPECT_EQ(emptied, spec_with({}));
  EXPECT_FALSE(needs_restart(emptied, spec_with({"b.iso", "c.iso"})));
}

TEST(LiveChanges, AVmMigratesWithTheDevicesThatItHas) {
  DomainInput source = input_with({"a.iso", "b.iso"});
  source.instance.limits = {1536 << 10, 500, 1000 << 10};
  source.instance.link_down = true;
  source.instance.spec = spec_of(source.instance);
  DomainInput destination = input_with({});
  EXPECT_TRUE(with_sizes_of(destination.instance, source.instance.spec) == source.instance);

  destination.instance.spec = spec_after_live_resize(source.instance.spec, spec_with({}));
  source.cdroms = {"", ""};
  const std::string xml = migrated_xml(domain_xml(source), domain_xml(destination), "", "");
  EXPECT_NE(xml.find(R"(cdrom_drives="2")"), xml.npos) << xml;
}

TEST(LiveChanges, OnlyTheDrivesWithAnotherMediumChange) {
  const std::string running = domain_xml(input_with(
      {"a.iso", "b.iso"},
      "<domain><devices><disk device='cdrom'><source file='/own.iso'/><target dev='hdb'/></disk>"
      "</devices></domain>"));
  EXPECT_EQ(drives_with_media(running, {"a.iso", "b.iso"}), Texts{});
  const Texts ejected = drives_with_media(running, {"a.iso"});
  ASSERT_EQ(ejected.size(), 1U);
  EXPECT_NE(ejected[0].find(cdrom_alias(1)), std::string::npos);
  EXPECT_EQ(ejected[0].find("<source"), std::string::npos);
  EXPECT_EQ(drives_with_media(running, {}).size(), 2U);
  EXPECT_THROW((void)drives_with_media(running, {"a.iso", "b.iso", "c.iso"}),
               std::invalid_argument);
}

TEST(LiveChanges, AnInterfaceThatTheTemplateDisconnectsStaysDown) {
  const std::string down =
      "<interface type='bridge'><source bridge='br0'/><link state='down'/></interface>";
  const std::string running =
      domain_xml(input_with({}, "<domain><devices>" + down + down + "</devices></domain>"));
  const Texts raised = interfaces_with_link(running, false);
  ASSERT_EQ(raised.size(), 1U);
  EXPECT_NE(raised[0].find("52:54:00:00:00:01"), std::string::npos);
}

TEST(LiveChanges, AnInterfaceInAVlanGetsAndLosesItsLimit) {
  DomainInput input = input_with({});
  input.attachments[0].vlan = 20;
  input.instance.limits.network_bandwidth = 1'000'000;
  const std::string running = domain_xml(input);
  const std::vector<BridgePort> tagged{{"tap", "br0", input.instance.mac, 20}};
  const std::string raised = interfaces_with_limit(running, tagged, 2'000'000).at(0);
  EXPECT_NE(raised.find(R"(<outbound average="2000")"), raised.npos);
  EXPECT_EQ(raised.find(R"("1000")"), raised.npos);
  EXPECT_EQ(interfaces_with_limit(running, tagged, 0).at(0).find("<bandwidth"), std::string::npos);
}

TEST(LiveChanges, TheFirmwareVolumeAndTheDrivesHaveNoLimit) {
  DomainInput input = input_with({"a.iso"});
  input.volumes = {{"data", "/data.qcow2", "qcow2"}, {firmware_volume, "/firmware.qcow2", "qcow2"}};
  EXPECT_EQ(limited_disks(domain_xml(input)), (Texts{"vda", "vdb"}));
}

}  // namespace
}  // namespace cierzo::test::live_changes_test
