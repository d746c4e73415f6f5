#include <gtest/gtest.h>

#include "resources/domain_xml/domain.hpp"
#include "resources/domain_xml/migration.hpp"

namespace cierzo::test::video_card_test {
namespace {

DomainInput input_with(const std::string& devices) {
  DomainInput input;
  input.instance.name.value = "www-vm-1";
  input.instance.mac = "52:54:00:00:00:01";
  input.disk_path = "/root.qcow2";
  input.disk_format = "qcow2";
  input.attachments = {{"br0"}};
  if (!devices.empty())
    input.instance.domain_template = "<domain><devices>" + devices + "</devices></domain>";
  return input;
}

TEST(VideoCard, AVmThatBootsThroughItsFirmwareHasOneButOpensNoPort) {
  for (const char* devices : {"", "<memballoon model='none'/>"}) {
    const std::string xml = domain_xml(input_with(devices));
    EXPECT_TRUE(xml.contains(R"(<model type="vga")")) << xml;
    EXPECT_TRUE(xml.contains(R"(slot="25")")) << xml;
    EXPECT_FALSE(xml.contains("<graphics")) << xml;
  }
}

TEST(VideoCard, ItTakesASlotThatTheTemplateLeavesFree) {
  const std::string xml = domain_xml(input_with(
      "<memballoon model='virtio'><address type='pci' bus='0x00' slot='0x19'/></memballoon>"));
  EXPECT_TRUE(xml.contains(R"(slot="24")")) << xml;
}

TEST(VideoCard, ATemplateOrAKernelDoesWithout) {
  EXPECT_FALSE(domain_xml(input_with("<video><model type='none'/></video>")).contains("vga"));
  EXPECT_FALSE(domain_xml(input_with("<hostdev mode='subsystem' type='pci'/>")).contains("vga"));
  DomainInput input = input_with("");
  input.kernel.emplace().kernel = "/vmlinuz";
  EXPECT_FALSE(domain_xml(input).contains("<video"));
}

TEST(VideoCard, ARunningVmGainsNoneInAMigration) {
  DomainInput former = input_with("");
  former.kernel.emplace().kernel = "/vmlinuz";
  EXPECT_FALSE(
      migrated_xml(domain_xml(former), domain_xml(input_with("")), "id").contains("<video"));
}

}  // namespace
}  // namespace cierzo::test::video_card_test
