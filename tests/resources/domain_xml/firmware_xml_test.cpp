// The devices that `firmware`, `tpm`, `os`, `display` and `cdrom` give a VM.
#include <gtest/gtest.h>

#include "resources/domain_xml/backup.hpp"
#include "resources/domain_xml/devices/display.hpp"
#include "resources/domain_xml/devices/firmware.hpp"
#include "resources/domain_xml/domain.hpp"

namespace cierzo::test::firmware_xml_test {
namespace {

class FirmwareXml : public ::testing::Test {
 protected:
  FirmwareXml() {
    vm_.name.value = "win-vm-1";
    vm_.mac = "52:54:00:4d:01:0b";
    input_.disk_path = "/disks/root.qcow2";
    input_.disk_format = "qcow2";
    input_.nvram_path = "/nvram/win-vm-1.fd";
    input_.attachments = {{"br0"}};
    input_.virtualization = "qemu";
    input_.firmware_monitor = "/run/qmp";
  }
  void use_template(const std::string& os, const std::string& devices = {}) {
    vm_.domain_template = "<domain><os><type machine='pc'>hvm</type>" + os + "</os><devices>" +
                          devices + "</devices></domain>";
  }
  std::string xml() {
    input_.volumes.clear();
    if (has_firmware_state(vm_)) input_.volumes = {{firmware_volume, "/disks/fw.qcow2", "qcow2"}};
    return domain_xml(input_);
  }
  bool has(const std::string& text) { return xml().find(text) != std::string::npos; }

  DomainInput input_;
  Instance& vm_ = input_.instance;
};

TEST_F(FirmwareXml, windows_gets_its_clock_and_enlightenments_unless_the_template_has_them) {
  EXPECT_FALSE(has("<genid") || has("<clock"));
  vm_.os = GuestOs::windows;
  EXPECT_TRUE(has("localtime"));
  EXPECT_FALSE(has("hyperv"));  // Only KVM has them.
  input_.virtualization = "kvm";
  EXPECT_TRUE(has("<stimer") && has("hypervclock"));
  vm_.domain_template =
      "<domain><os><type arch='x86_64' machine='pc'>hvm</type></os><clock offset='utc'/>"
      "<features><hyperv/></features><devices/></domain>";
  EXPECT_TRUE(has("<genid"));
  EXPECT_FALSE(has("localtime") || has("<stimer"));
}

TEST_F(FirmwareXml, the_generation_id_changes_only_if_the_data_may_have_gone_back) {
  vm_.os = GuestOs::windows;
  vm_.stateful = true;
  const auto id = [&] { return xml().substr(xml().find("<genid>"), 43); };
  const auto changes_id = [&](const auto& change) {
    const std::string before = id();
    change();
    return id() != before;
  };
  const auto restart = [&] { ++input_.incarnation.sequence; };
  EXPECT_FALSE(changes_id(restart));
  EXPECT_TRUE(changes_id([&] { input_.last_rewind = "1a2b"; }));
  EXPECT_TRUE(changes_id([&] { vm_.name.value = "clone-vm-1"; }));
  vm_.stateful = false;
  EXPECT_TRUE(changes_id(restart));
}

TEST_F(FirmwareXml, the_attributes_need_no_template) {
  EXPECT_FALSE(has_firmware_state(vm_));
  vm_.firmware = Firmware::uefi;
  vm_.tpm = true;
  const FirmwareDevices devices = find_firmware_devices(xml());
  EXPECT_EQ(devices.variables_file, "/nvram/win-vm-1.fd");
  EXPECT_EQ(devices.tpm_version, "2.0");
  EXPECT_EQ(devices.volume.path, "/disks/fw.qcow2");
  EXPECT_TRUE(has(R"(<feature enabled="no" name="enrolled-keys" />)"));
  EXPECT_FALSE(has(R"(type="usb" model="none")"));
  vm_.firmware = Firmware::uefi_secure;
  EXPECT_TRUE(has(R"(<feature enabled="yes" name="enrolled-keys" />)"));
  using Need = Requirement::Kind;
  const std::vector<std::string> features{"enrolled-keys=yes", "secure-boot=yes"};
  EXPECT_EQ(find_requirements(vm_),
            (std::vector<Requirement>{{Need::firmware, "q35", "x86_64", features, true},
                                      {Need::program, "swtpm"},
                                      {Need::program, "swtpm_setup"}}));
}

TEST_F(FirmwareXml, a_template_gets_the_same_protection) {
  use_template("<loader type='pflash' readonly='yes'>/OVMF_CODE.fd</loader>");
  EXPECT_EQ(find_firmware_devices(xml()).variables_file, "/nvram/win-vm-1.fd");
  use_template("<loader type='pflash' readonly='yes' stateless='yes'>/OVMF.fd</loader>");
  EXPECT_FALSE(has_firmware_state(vm_));
  use_template("", "<tpm><backend type='passthrough'/></tpm>");
  EXPECT_FALSE(has_firmware_state(vm_));
  use_template("", "<tpm><backend type='emulator' version='1.2' persistent_state='yes'/></tpm>");
  EXPECT_EQ(find_firmware_devices(xml()).tpm_version, "1.2");
  EXPECT_FALSE(has("persistent_state"));
}

// The host deletes and writes that file as root.
TEST_F(FirmwareXml, a_template_never_names_the_file_of_the_variables) {
  vm_.tpm = true;
  use_template("<loader stateless='yes'/><nvram>/etc/shadow</nvram>");
  EXPECT_FALSE(has("/etc/shadow"));
}

TEST_F(FirmwareXml, the_guest_cannot_eject_the_volume) {
  vm_.tpm = true;
  EXPECT_TRUE(has(R"(<address type="pci" bus="0" slot="25" />)"));
  use_template("");
  EXPECT_TRUE(has(R"(<target hotplug="off" />)"));
}

TEST_F(FirmwareXml, the_volume_shares_no_controller_with_the_guests_devices) {
  vm_.tpm = true;
  use_template("",
               "<controller type='usb' index='0'/>"
               "<disk><target dev='sdh' bus='scsi'/></disk>");
  EXPECT_TRUE(has(R"(<address type="drive" controller="2" )"));
  EXPECT_TRUE(has(R"(name="bus" type="string" value="usb1.0")"));
}

TEST_F(FirmwareXml, a_test_vm_has_neither_the_volume_nor_its_monitor) {
  vm_.tpm = true;
  const std::string isolated = isolated_xml(xml(), {"verify", {input_.disk_path}, "tap"});
  for (const char* gone : {"fw.qcow2", "/run/qmp"})
    EXPECT_EQ(isolated.find(gone), isolated.npos) << gone;
}

TEST_F(FirmwareXml, vnc_replaces_every_server_on_the_network) {
  vm_.display = Display::vnc;
  use_template("",
               "<graphics type='spice' listen='0.0.0.0'/><channel type='spicevmc'/>"
               "<graphics type='vnc' listen='0.0.0.0'/>");
  EXPECT_FALSE(has("0.0.0.0") || has("spice"));
  EXPECT_TRUE(has(R"(<listen type="socket" />)") && has("tablet") && has("<video>"));
  EXPECT_EQ(find_vnc_socket("<domain><devices><graphics type='vnc'><listen socket='/vnc.sock'/>"
                            "</graphics></devices></domain>"),
            "/vnc.sock");
}

TEST_F(FirmwareXml, a_missing_iso_image_leaves_an_empty_drive) {
  input_.cdroms = {""};
  EXPECT_TRUE(has("device=\"cdrom\""));
  EXPECT_FALSE(has("file=\"\""));
}

TEST_F(FirmwareXml, uefi_boots_from_no_sata_cdrom) {
  input_.cdroms = {"/images/setup.iso", ""};
  vm_.domain_template =
      "<domain><os><type machine='q35'>hvm</type></os><devices><disk device='cdrom'>"
      "<target dev='sda' bus='sata'/></disk></devices></domain>";
  EXPECT_FALSE(has("usb-bot"));
  vm_.firmware = Firmware::uefi;
  const std::string text = xml();
  std::size_t at = 0;
  for (const char* next :
       {R"("sda" bus="sata")", R"("sdb" bus="scsi")", R"(controller="0")", R"("sdc" bus="scsi")",
        R"(controller="1")", "sdzzz", R"(controller="2")", "cdrom-bus0", "usb-bot", "usb.0",
        R"("15")", "cdrom-bus1", "usb-bot", "usb1.0", firmware_bus_id, "usb2.0"}) {
    at = text.find(next, at);
    ASSERT_NE(at, text.npos) << next << " in " << text;
  }
}

TEST_F(FirmwareXml, uefi_boots_from_no_ide_cdrom) {
  input_.cdroms = {"/images/setup.iso"};
  vm_.domain_template = "<domain><os><type machine='pc'>hvm</type></os><devices/></domain>";
  EXPECT_TRUE(has(R"("hda" bus="ide")"));
  vm_.firmware = Firmware::uefi;
  EXPECT_TRUE(has(R"("sdzya" bus="scsi")"));
  EXPECT_TRUE(has("cdrom-bus0"));
}

TEST_F(FirmwareXml, stateless_uefi_boots_from_usb_too) {
  input_.cdroms = {"/images/setup.iso"};
  vm_.domain_template =
      "<domain><os firmware='efi'><type machine='q35'>hvm</type><loader stateless='yes'/></os>"
      "<devices/></domain>";
  EXPECT_TRUE(has("cdrom-bus0"));
}

TEST_F(FirmwareXml, the_disk_boots_before_the_iso_images) {
  input_.cdroms = {"/images/setup.iso", "/images/drivers.iso"};
  use_template("<boot dev='cdrom'/>");
  const std::string text = xml();
  EXPECT_FALSE(has("<boot dev"));
  std::size_t at = 0;
  for (const char* next : {"root.qcow2", "order=\"1\"", "setup.iso", "\"ide\"", "order=\"2\"",
                           "drivers.iso", "order=\"3\""}) {
    at = text.find(next, at);
    ASSERT_NE(at, text.npos) << next << " in " << text;
  }
}

TEST_F(FirmwareXml, a_rescue_cd_boots_first_and_only_once) {
  input_.cdroms = {"/images/drivers.iso", "/images/rescue.iso"};
  use_template("<kernel>/images/linux</kernel>");
  EXPECT_TRUE(has("guest_agent"));
  input_.instance.spec.rescue_cd = "rescue.iso";
  const std::string text = xml();
  std::size_t at = 0;
  for (const char* next : {"root.qcow2", "order=\"2\"", "drivers.iso", "order=\"3\"",
                           "/images/rescue.iso", "order=\"1\""}) {
    at = text.find(next, at);
    ASSERT_NE(at, text.npos) << next << " in " << text;
  }
  EXPECT_TRUE(has("<on_reboot>destroy<"));
  EXPECT_TRUE(has("rescue_cd=\"rescue.iso\""));
  EXPECT_FALSE(has("<kernel>"));
  EXPECT_FALSE(has("guest_agent"));
  input_.cdroms.back().clear();
  EXPECT_THROW((void)xml(), std::invalid_argument) << "it would boot from its disk";
}

}  // namespace
}  // namespace cierzo::test::firmware_xml_test
