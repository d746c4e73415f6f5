// The hardware of an appliance reaches the VM, or the import warns of its loss.
#include <gtest/gtest.h>

#include "manifests/join.hpp"
#include "resources/domain_xml/domain.hpp"
#include "resources/domain_xml/import/original.hpp"
#include "resources/domain_xml/import/ovf.hpp"

namespace cierzo::ovf_hardware_test {
namespace {

std::string tag(const std::string& name, const std::string& text) {
  return "<" + name + ">" + text + "</" + name + ">";
}

std::string item(int type, const std::string& fields = {}) {
  return tag("Item", tag("ResourceType", std::to_string(type)) + fields);
}

std::string system_with(const std::string& hardware, const std::string& sections = {}) {
  const std::string usual =
      item(4, tag("VirtualQuantity", "256")) +
      item(6, tag("InstanceID", "3") + tag("ResourceSubType", "buslogic lsilogicsas")) +
      item(17, tag("Parent", "3") + tag("HostResource", "ovf:/file/f"));
  return tag("VirtualSystem", sections + tag("VirtualHardwareSection", usual + hardware));
}

Appliance appliance_of(const std::string& content) {
  const std::string files =
      "<File id='f' href='a.vmdk'/><File id='cd' href='a.iso'/><File id='bad' href='/a.iso'/>";
  return read_ovf(tag("Envelope", tag("References", files) + content), "a.ovf");
}

TEST(OvfHardware, a_collection_is_refused_only_with_several_vms) {
  const std::string collection = tag("VirtualSystemCollection", system_with(""));
  EXPECT_EQ(appliance_of(collection).error, "");
  EXPECT_EQ(appliance_of(tag("VirtualSystemCollection", collection)).error, "");
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "several VMs",
                      appliance_of(collection + system_with("")).error);
}

TEST(OvfHardware, the_vm_has_the_topology_the_adapter_and_visible_sas_disks) {
  const Appliance appliance =
      appliance_of(system_with(item(3, tag("VirtualQuantity", "4") + tag("CoresPerSocket", "2")) +
                               item(10, tag("ResourceSubType", "VMXNET2 VMXNET3 virtio"))));
  EXPECT_TRUE(appliance.warnings.empty());
  DomainInput input;
  input.instance.domain_template = template_of_original(appliance.xml, {});
  input.instance.vcpus = 4;
  input.instance.volumes["added"].bus = "scsi";
  input.volumes = {{"added", "/added.qcow2", "qcow2"}};
  input.disk_path = "/root.qcow2";
  input.virtualization = "kvm";
  const std::string xml = domain_xml(input);
  for (const char* text : {R"(sockets="2" cores="2")", "vmxnet3", R"(controller="0" target="1")"})
    EXPECT_PRED_FORMAT2(testing::IsSubstring, text, xml);
  EXPECT_NE(xml.substr(xml.find("<wwn>"), 21), xml.substr(xml.rfind("<wwn>"), 21));
}

TEST(OvfHardware, a_volume_that_does_not_fit_on_its_controller_gets_another_one) {
  DomainInput input;
  std::string devices =
      "<interface type='bridge'><source bridge='br0'/></interface>"
      "<controller type='scsi' index='0' model='lsisas1068'/>";
  for (int target = 0; target < 7; ++target) {
    devices += std::string("<disk device='disk'><source file='/a'/><target bus='scsi' dev='sd") +
               static_cast<char>('b' + target) + "'/><address type='drive' target='" +
               std::to_string(target) + "'/></disk>";
  }
  input.instance.domain_template = tag("domain", tag("devices", devices));
  input.instance.volumes["added"].target = "sda";
  input.volumes = {{"added", "/added.qcow2", "qcow2"}};
  input.disk_path = "/root.qcow2";
  for (const char* text : {R"(controller="1" target="0")", R"(index="1" model="lsisas1068")"})
    EXPECT_PRED_FORMAT2(testing::IsSubstring, text, domain_xml(input));
}

TEST(OvfHardware, secure_boot_the_cd_and_windows_are_recognized) {
  const Appliance appliance =
      appliance_of(system_with(item(15, tag("HostResource", "ovf:/file/cd")) +
                                   "<Config key='firmware' value='efi'/>"
                                   "<ExtraConfig key='uefi.secureBoot.enabled' value='TRUE'/>",
                               "<OperatingSystemSection osType='windows9_64Guest'/>"));
  EXPECT_TRUE(appliance.has_secure_boot && appliance.is_windows);
  EXPECT_EQ(appliance.cdroms, std::vector<std::string>{"a.iso"});
  EXPECT_FALSE(
      appliance_of(system_with("", "<OperatingSystemSection osType='darwin'/>")).is_windows);
}

TEST(OvfHardware, each_loss_has_a_warning) {
  const std::map<std::string, std::string> cases = {
      {"vmxnet2 is replaced", item(10, tag("ResourceSubType", "VmxNet2"))},
      {"CoresPerSocket", item(3, tag("VirtualQuantity", "4") + tag("CoresPerSocket", "0"))},
      {"href must be", item(15, tag("HostResource", "ovf:/file/bad"))},
      {"floppy drives", item(14, tag("HostResource", "ovf:/file/cd"))},
      {"sound card", item(35)},
      {"device of type 99", item(99)},
      {"serial ports", item(21) + item(21)},
      {"nestedHVEnabled", "<Config key='nestedHVEnabled' value='true'/>"}};
  for (const auto& [words, hardware] : cases) {
    const Appliance appliance = appliance_of(system_with(hardware));
    EXPECT_PRED_FORMAT2(testing::IsSubstring, words, manifests::join(appliance.warnings, "\n"));
    EXPECT_TRUE(appliance.cdroms.empty());
  }
}

}  // namespace
}  // namespace cierzo::ovf_hardware_test
