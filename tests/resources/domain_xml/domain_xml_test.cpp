// Tests the domain XML against the golden files in tests/resources/domains, which CIERZO_REWRITE=1
// regenerates, and checks that no value becomes markup.
#include "resources/domain_xml/domain.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>
#include <fstream>
#include <iterator>
#include <stdexcept>

#include "resources/domain_xml/devices/padding.hpp"
#include "resources/domain_xml/inspect.hpp"
#include "resources/domain_xml/migration.hpp"
#include "resources/domain_xml/standby.hpp"
#include "resources/domain_xml/template.hpp"
#include "resources/domain_xml/templates/grants.hpp"
#include "tests/support/source_path.hpp"

namespace cierzo::test::domain_xml_test {
namespace {

const std::string golden_directory = source_path("tests/resources/domains/");

std::string file(const std::string& name) {
  std::ifstream in(golden_directory + name);
  return {std::istreambuf_iterator<char>(in), {}};
}

void expect_golden(const std::string& name, const std::string& text) {
  if (std::getenv("CIERZO_REWRITE")) {
    std::ofstream(golden_directory + name) << text;
    return;
  }
  EXPECT_EQ(text, file(name)) << name;
}

DomainInput plain() {
  DomainInput input;
  Instance& i = input.instance;
  i.name.value = "myweb-server-1";
  i.resource.value = "myweb";
  i.roles = {RoleName{"server"}};
  i.positions = {1};
  i.address = "10.77.1.11";
  i.mac = "52:54:00:4d:01:0b";
  i.image = "web.qcow2";
  i.memory_kib = 163840;
  i.vcpus = 2;
  i.spec = {"web.qcow2", 163840, 2, Disk::local, GuestAccess::ssh, {{"channel", "ssh as root"}}};
  input.incarnation = {{7, HostId{2}}, 31};
  input.disk_path = "/var/lib/cierzo/disks/myweb-server-1.qcow2";
  input.disk_format = "qcow2";
  input.nvram_path = "/var/lib/cierzo/nvram/myweb-server-1.fd";
  input.attachments = {{"br0"}};
  input.virtualization = "qemu";
  input.console_log = "/var/log/cierzo/myweb-server-1.log";
  return input;
}

TEST(UnusableTemplates, AreRefusedWithTheirReason) {
  const auto reason = [](const std::string& text) -> std::string {
    DomainInput input = plain();
    input.instance.domain_template = text;
    try {
      return domain_xml(input);
    } catch (const std::invalid_argument& error) {
      return error.what();
    }
  };
  EXPECT_EQ(reason("<domain><%= vm[:x] %></domain>"), "the template has an invalid placeholder");
  EXPECT_EQ(reason("<network/>"), "the root element of the template is not <domain>");
  std::string nested;
  for (int depth = 0; depth < 40; ++depth) nested = "<domain>" + nested + "</domain>";
  EXPECT_EQ(reason(nested), "the elements of the template are nested too deeply");
}

TEST(DomainXml, BuiltInTemplate) { expect_golden("built-in.xml", domain_xml(plain())); }

TEST(DomainXml, OnlyAnOldEmulatorGetsPaddedMemory) {
  const auto is_padded = [](const DomainInput& input) {
    return domain_xml(input).find("id=padded.ram,size=163848K") != std::string::npos;
  };
  DomainInput old = plain();
  old.qemu_version = 8'002'002;
  EXPECT_TRUE(is_padded(old));
  DomainInput rounded = old, fixed = old, kvm = old, growing = old;
  rounded.instance.memory_kib -= 4;
  EXPECT_TRUE(is_padded(rounded));
  fixed.qemu_version = 9'000'000;
  kvm.virtualization = "kvm";
  growing.instance.memory_max_kib = 4 << 20;  // QEMU would refuse the options beside a NUMA cell.
  for (const DomainInput& input : {fixed, kvm, growing}) EXPECT_FALSE(is_padded(input));
  const auto needs_pause = [](const DomainInput& input) {
    return loses_writes_in_live_migration(domain_xml(input), [&] { return input.qemu_version; });
  };
  for (const DomainInput& input : {old, fixed, kvm}) EXPECT_FALSE(needs_pause(input));
  EXPECT_TRUE(needs_pause(growing));
  kvm.instance.domain_template = domain_xml(old);
  EXPECT_EQ(domain_xml(kvm).find("qemu:arg"), std::string::npos) << "a dump keeps no padding";
}

TEST(DomainXml, AnEmulatedPcHasRoomForASecondVcpu) {
  const auto has = [](const DomainInput& input, const char* part) {
    return domain_xml(input).contains(part);
  };
  DomainInput emulated = plain();
  emulated.instance.vcpus = 1;
  EXPECT_TRUE(has(emulated, R"(<vcpu current="1">2<)"));

  DomainInput growing = emulated;
  growing.instance.memory_max_kib = 4 << 20;
  EXPECT_TRUE(has(growing, R"(<cell id="0" cpus="0-1")"));

  DomainInput with_topology = emulated;
  with_topology.instance.domain_template =
      "<domain type='qemu'><os><type>hvm</type></os>"
      "<cpu><topology sockets='1' cores='1' threads='1'/></cpu></domain>";
  EXPECT_TRUE(has(with_topology, R"(<topology sockets="2" cores="1" threads="1")"));

  DomainInput windows = emulated;
  windows.instance.os = GuestOs::windows;
  EXPECT_TRUE(has(windows, R"(<topology sockets="2" cores="1")")) << "it can migrate to QEMU 10";

  DomainInput kvm = emulated;
  kvm.virtualization = "kvm";
  kvm.instance.domain_template = domain_xml(emulated);
  EXPECT_TRUE(has(kvm, "<vcpu>1<"));
  EXPECT_FALSE(has(kvm, "<topology"));

  DomainInput without_hotplug = emulated;
  without_hotplug.instance.domain_template =
      "<domain type='qemu'><os><type arch='aarch64' machine='virt'>hvm</type></os></domain>";
  EXPECT_TRUE(has(without_hotplug, "<vcpu>1<"));
}

TEST(DomainXml, AStandbyGetsItsVolumesAndLinksOnlyInTheTakeover) {
  DomainInput input = plain();
  const Volumes& volumes = input.instance.volumes = {{"data", {1 << 20, "/srv"}}};
  input.volumes = {{"data", "/disks/data.qcow2", "qcow2"}};
  const std::string whole = domain_xml(input), standby = standby_xml(whole, volumes);
  EXPECT_EQ(standby.find("/disks/data.qcow2"), standby.npos);
  for (const char* text : {R"(<link state="down")", R"(standby="yes")", "pcie-root-port"})
    EXPECT_NE(standby.find(text), standby.npos) << text;
  EXPECT_NE(volume_devices(whole, volumes).at(0).find("/disks/data.qcow2"), whole.npos);
  EXPECT_NE(connected_interfaces(whole, standby).at(0).find(R"(<link state="up")"), whole.npos);
  EXPECT_TRUE(connected_interfaces(standby, standby).empty()) << "a template may keep a link down";
}

TEST(DomainXml, FailsWithoutABridgeUnlessTheTemplateHasAnInterface) {
  DomainInput input = plain();
  input.attachments.clear();
  EXPECT_THROW((void)domain_xml(input), std::invalid_argument);
  input.instance.domain_template =
      "<domain><devices><interface type='network'/></devices></domain>";
  EXPECT_NO_THROW((void)domain_xml(input)) << "the template has an interface";
}

TEST(DomainXml, AReplicatedDiskPausesOnErrorsAndKeepsItsFlushes) {
  DomainInput input = plain();
  input.instance.domain_template = R"(<domain><os><type>hvm</type></os><devices>
    <disk device="disk"><driver cache="unsafe" iothread="1" error_policy="report"/>
    <source file="/old.qcow2"/><target dev="vda"/></disk></devices></domain>)";
  input.volumes = {{"data", "/data.qcow2", "qcow2"}};
  input.qemu_version = 10'000'000;
  EXPECT_NE(domain_xml(input).find("iothread="), std::string::npos);
  input.instance.disk = Disk::replicated;
  const std::string xml = domain_xml(input);
  EXPECT_NE(xml.find(R"(error_policy="stop")"), xml.rfind(R"(error_policy="stop")")) << xml;
  for (const char* gone : {"unsafe", "iothread=", "report"}) {
    EXPECT_EQ(xml.find(gone), std::string::npos) << gone;
  }
}

TEST(DomainXml, DirectKernel) {
  DomainInput input = plain();
  input.kernel = DirectKernel{"/boot/vmlinuz", "/boot/initrd", "console=ttyS0 root=/dev/vda"};
  input.virtualization = "kvm";
  expect_golden("direct-kernel.xml", domain_xml(input));
}

TEST(DomainXml, TheConsoleOfARunningDomainIsFound) {
  const std::string devices = "<domain><devices><serial type='pty'><source path='/dev/pts/3'/>";
  EXPECT_EQ(console_device(devices + "</serial></devices></domain>"), "/dev/pts/3");
  EXPECT_EQ(console_device("<domain><devices><serial type='file'><source path='/x'/></serial>"
                           "</devices></domain>"),
            "")
      << "a file is not interactive";
  EXPECT_EQ(console_device("rubbish"), "");
}

TEST(DomainXml, ReadsTheStateOfTheGuestAgentChannel) {
  const auto with = [](const std::string& state) {
    return "<domain><devices><channel type='unix'><target name='other' state='disconnected'/>"
           "</channel><channel type='unix'><target type='virtio' name='org.qemu.guest_agent.0'" +
           state + "/></channel></devices></domain>";
  };
  EXPECT_TRUE(guest_agent_connected(with(" state='connected'")));
  EXPECT_FALSE(guest_agent_connected(with(" state='disconnected'")));
  EXPECT_TRUE(guest_agent_connected(with(""))) << "an unknown state needs a ping";
  EXPECT_TRUE(guest_agent_connected("rubbish"));
  EXPECT_FALSE(guest_agent_connected("<domain><devices/></domain>"));
}

// The templates are `virsh dumpxml` output of running domains (libvirt 9, emulated). Only the
// settings of the original VM are removed. uefi.template.xml has every known obstacle: two firmware
// choices, CPU pinning, NUMA cells, a second UUID, KVM features, and a Ceph boot disk after a data
// disk.
TEST(DomainXml, DumpedTemplates) {
  for (const std::string name : {"dumped", "uefi", "ide"}) {
    DomainInput input = plain();
    input.instance.domain_template = file(name + ".template.xml");
    EXPECT_TRUE(template_errors(input.instance.domain_template, "t", "x").empty());
    expect_golden(name + ".xml", domain_xml(input));
  }
}

// The BIOS boots the kernel that an image's sidecar names.
TEST(DomainXml, DirectKernelDisablesUefi) {
  DomainInput input = plain();
  input.instance.domain_template = file("uefi.template.xml");
  input.kernel = DirectKernel{"/boot/vmlinuz", "", ""};
  const std::string xml = domain_xml(input);
  for (const char* of_uefi : {"firmware=", "<loader", "<nvram"}) {
    EXPECT_EQ(xml.find(of_uefi), xml.npos) << of_uefi;
  }
}

// The seed follows the boot disk on its bus. It is a CD-ROM if that bus has no read-only disks.
TEST(DomainXml, TheSeedUsesTheBusOfTheBootDisk) {
  const auto seed = [](const std::string& target) {
    DomainInput input = plain();
    input.seed_path = "/seeds/<&.img";
    if (!target.empty()) {
      input.instance.domain_template =
          "<domain><devices><disk><target " + target + "/></disk></devices></domain>";
    }
    const std::string xml = domain_xml(input);
    const std::size_t source = xml.find("file=\"/seeds/&lt;&amp;.img\"");
    const std::size_t begin = xml.rfind("<disk", source);
    std::string text = xml.substr(begin, xml.find("</disk>", source) - begin);
    text.erase(std::remove(text.begin(), text.end(), '\n'), text.end());
    return text;
  };
  const std::string tail =
      "  <driver name=\"qemu\" type=\"raw\" />      "
      "<source file=\"/seeds/&lt;&amp;.img\" />      <target ";
  const std::string disk = "<disk type=\"file\" device=\"disk\">    " + tail;
  const std::string cdrom = "<disk type=\"file\" device=\"cdrom\">    " + tail;
  const std::string end = " />      <readonly />    ";
  EXPECT_EQ(seed(""), disk + "dev=\"vdb\" bus=\"virtio\"" + end);
  EXPECT_EQ(seed("dev='sdc' bus='scsi'"), disk + "dev=\"sdd\" bus=\"scsi\"" + end);
  EXPECT_EQ(seed("dev='sda' bus='sata'"), cdrom + "dev=\"sdb\" bus=\"sata\"" + end);
  EXPECT_EQ(seed("dev='hda'"), cdrom + "dev=\"hdb\" bus=\"ide\"" + end);
  EXPECT_THROW(seed("dev='vdz' bus='virtio'"), std::invalid_argument);
}

TEST(DomainXml, ThesisTemplate) {
  DomainInput input = plain();
  input.instance.domain_template = file("thesis.template.xml");
  EXPECT_TRUE(template_errors(input.instance.domain_template, "t", "x").empty());
  expect_golden("thesis.xml", domain_xml(input));
}

TEST(DomainXml, NoValueBecomesMarkup) {
  const std::string nasty = "<&\"'>]]>";
  for (const char* name : {"", "dumped.template.xml", "thesis.template.xml"}) {
    DomainInput input = plain();
    if (*name) input.instance.domain_template = file(name);
    Instance& i = input.instance;
    i.name.value += nasty;
    i.resource.value += nasty;
    i.roles[0].value += nasty;
    i.mac += nasty;
    i.spec.image += nasty;
    i.spec.settings["channel"] += nasty;
    input.disk_path += nasty;
    input.disk_format += nasty;
    for (Attachment& attachment : input.attachments) attachment.bridge += nasty;
    input.virtualization += nasty;
    input.console_log += nasty;
    input.kernel = DirectKernel{nasty, nasty, nasty};
    const std::string xml = domain_xml(input);
    expect_golden("nasty-" + std::string(*name ? name : "built-in.xml"), xml);
    EXPECT_EQ(xml.find(nasty), std::string::npos);
    // The metadata element survives a round trip.
    const std::size_t begin = xml.find("<cierzo:instance");
    const std::string end_tag = "</cierzo:instance>";
    const auto read = read_metadata(xml.substr(begin, xml.find(end_tag) + end_tag.size() - begin));
    ASSERT_TRUE(read);
    EXPECT_EQ(read->instance, i.name);
    EXPECT_EQ(read->resource, i.resource);
    EXPECT_EQ(read->roles, i.roles);
    EXPECT_EQ(read->spec, i.spec);
    EXPECT_EQ(read->incarnation, input.incarnation);
  }
}

TEST(DomainXml, MetadataSurvivesARoundTrip) {
  VmMetadata metadata{InstanceName{"a-b-1"},
                      ResourceName{"a"},
                      {RoleName{"b"}, RoleName{"c"}},
                      {{3, HostId{1}}, 9},
                      {.image = "<x>", .memory_kib = 1, .disk = Disk::shared},
                      OnIsolation::ignore,
                      Disk::shared,
                      true};
  const std::string xml = metadata_xml(metadata);
  EXPECT_EQ(xml.find("xmlns"), std::string::npos);  // libvirt adds its own and rejects two.
  const auto read = read_metadata(xml);
  ASSERT_TRUE(read);
  EXPECT_EQ(read->roles, metadata.roles);
  EXPECT_EQ(read->on_isolation, OnIsolation::ignore);
  EXPECT_EQ(read->disk, Disk::shared);
  EXPECT_TRUE(read->new_disk);
  EXPECT_EQ(read->spec, metadata.spec);
  for (const char* wrong : {"", "<", "<other/>", "<instance/>", "<domain name='x'/>"}) {
    EXPECT_FALSE(read_metadata(wrong)) << wrong;
  }
}

// An abridged dump of a running domain, from libvirt 9.
const std::string running = R"(<domain type='qemu'>
  <name>myweb-server-1</name>
  <uuid>4640d4db-f559-4800-bcdf-743003291b11</uuid>
  <metadata>
    <cierzo:instance xmlns:cierzo="https://cierzo.org/xmlns/instance/1" name="myweb-server-1" term="1"/>
  </metadata>
  <os>
    <type arch='x86_64' machine='pc-q35-7.2'>hvm</type>
    <kernel>/here/vmlinuz</kernel>
    <initrd>/here/initrd</initrd>
    <cmdline>as it was booted</cmdline>
  </os>
  <cpu mode='host-passthrough' check='none' migratable='on'/>
  <devices>
    <disk type='file' device='disk'>
      <driver name='qemu' type='qcow2'/>
      <source file='/here/myweb-server-1.qcow2' index='1'/>
      <backingStore type='file' index='2'><source file='/here/web.qcow2'/></backingStore>
      <target dev='vda' bus='virtio'/>
      <address type='pci' domain='0x0000' bus='0x04' slot='0x00' function='0x0'/>
    </disk>
    <interface type='bridge'>
      <mac address='52:54:00:4d:01:0b'/>
      <source bridge='br-here'/>
      <target dev='vnet0'/>
      <address type='pci' domain='0x0000' bus='0x01' slot='0x00' function='0x0'/>
    </interface>
    <serial type='pty'>
      <source path='/dev/pts/0'/>
      <log file='/here/console.log' append='off'/>
      <target type='isa-serial' port='0'/>
    </serial>
    <console type='pty' tty='/dev/pts/0'>
      <source path='/dev/pts/0'/>
      <log file='/here/console.log' append='off'/>
      <target type='serial' port='0'/>
    </console>
  </devices>
  <seclabel type='dynamic' model='dac' relabel='yes'/>
</domain>
)";

TEST(DomainXml, MigrationKeepsTheHardwareAndUsesTheDestinationsFiles) {
  DomainInput destination = plain();
  destination.kernel = DirectKernel{"/there/vmlinuz", "/there/initrd", "as it would be booted now"};
  destination.disk_path = "/there/myweb-server-1.qcow2";
  destination.console_log = "/there/console.log";
  destination.attachments = {{"br-there"}};
  const std::string moved = migrated_xml(running, domain_xml(destination), "myweb-server-1-7f");
  expect_golden("moved.xml", moved);
  EXPECT_EQ(moved.find("/here/"), std::string::npos) << "no path of the source remains";
  const std::size_t ours = moved.find("<cierzo:instance");
  EXPECT_EQ(migrated_disk_id(moved.substr(ours, moved.find("</metadata>") - ours)),
            "myweb-server-1-7f");
  EXPECT_EQ(disk_target(running, "/here/myweb-server-1.qcow2"), "vda");
  EXPECT_EQ(disk_target(running, "/here/other.qcow2"), "");
  EXPECT_TRUE(uses_host_passthrough(running));
  EXPECT_FALSE(uses_host_passthrough("<domain><cpu mode='maximum'/></domain>"));
}

TEST(DomainXml, MigrationFailsIfTheDestinationLacksADisk) {
  std::string two = running;
  two.insert(two.find("<interface"),
             "<disk type='file'><source file='/data'/><target dev='vdb'/></disk>");
  EXPECT_THROW((void)migrated_xml(two, domain_xml(plain()), ""), std::invalid_argument);
}

TEST(DomainXml, ReadsTheQemuUserFromTheCapabilities) {
  const auto user = qemu_user(
      "<capabilities><host><secmodel><model>apparmor</model><doi>0</doi></secmodel><secmodel>"
      "<model>dac</model><doi>0</doi><baselabel type='kvm'>+64055:+106</baselabel></secmodel>"
      "</host></capabilities>");
  EXPECT_EQ(user.user, 64055U);
  EXPECT_EQ(user.group, 106U);
  EXPECT_EQ(qemu_user("<capabilities/>").user, 0U);
}

TEST(DomainXml, InvalidTemplatesAreRejected) {
  for (const char* wrong : {"", "text", "<domain>", "<network/>", "<domain><%= vm[:ip] %></domain>",
                            "<domain><% exit %></domain>", "<domain><%= vm[:name] </domain>",
                            "<domain a<%= vm[:disk] %>='b'/>"}) {
    EXPECT_FALSE(template_errors(wrong, "t", "x").empty()) << wrong;
    DomainInput input = plain();
    input.instance.domain_template = wrong;
    if (*wrong == 0) continue;  // An empty template selects the built-in one.
    EXPECT_THROW((void)domain_xml(input), std::invalid_argument) << wrong;
  }
}

TEST(DomainXml, large_files_get_a_metadata_cache_that_needs_no_grant_and_migrates) {
  DomainInput input = plain();
  input.backing = {{"/images/web.qcow2", "qcow2"}};
  input.qcow2_sizes = {{input.disk_path, 8ULL << 30}};
  const std::string small = domain_xml(input);
  EXPECT_EQ(small.find("metadata_cache"), small.npos);
  input.qcow2_sizes = {{input.disk_path, 2ULL << 40}, {"/images/web.qcow2", 1ULL << 40}};
  const std::string large = domain_xml(input);
  EXPECT_NO_THROW(require_granted_host_access(large, input));
  for (const std::string& xml : {large, migrated_xml(small, large, "id")}) {
    EXPECT_NE(xml.find(">402718720</max_size>"), xml.npos) << xml;
    EXPECT_NE(xml.find(">201392128</max_size>"), xml.npos) << xml;
  }
}

}  // namespace
}  // namespace cierzo::test::domain_xml_test
