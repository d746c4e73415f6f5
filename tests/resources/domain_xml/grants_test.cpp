// Tests the host's check of the final domain XML. A false refusal would block a failover.
#include "resources/domain_xml/templates/grants.hpp"

#include <gtest/gtest.h>

#include <fstream>
#include <iterator>
#include <random>

#include "resources/desired/host_access.hpp"
#include "resources/domain_xml/backup.hpp"
#include "resources/domain_xml/standby.hpp"
#include "tests/support/source_path.hpp"

namespace cierzo::test::grants_test {
namespace {

const TemplateAllowances on_leader = template_allowances({"/images", {}, {"br0", "br1"}});

const std::string operator_template = R"(<domain type='kvm'><uuid><%= vm[:uuid] %></uuid>
  <description><![CDATA[<a>]]></description><metadata><a:b xmlns:a='urn:a'/></metadata>
  <os><type machine='pc'>hvm</type><nvram>/old.fd</nvram></os><devices>
  <disk type='block'><source dev='<%= vm[:disk] %>'/><target dev='hda'/></disk>
  <disk type='file' device='cdrom'><driver type='raw'/><source file='/images/a.iso'/>
    <target dev='hdb'/><readonly/></disk>
  <interface type='bridge'><source bridge='br0'/></interface>
  <interface type='bridge'><source bridge='br1'/></interface>
  <graphics type='spice'><listen type='address'/></graphics><serial type='pty'/>
  </devices></domain>)";

DomainInput admitted(const std::string& domain_template) {
  DomainInput input;
  input.instance.name.value = "a-n-1";
  input.instance.address = "10.0.0.1";
  input.instance.mac = "52:54:00:00:00:01";
  input.instance.domain_template = domain_template;
  input.instance.grants = needed_grants(input.instance, on_leader);
  input.disk_path = "/disks/a <&> b.qcow2";
  input.disk_format = "qcow2";
  input.nvram_path = "/disks/a.fd";
  input.console_log = "/logs/a.log";
  input.firmware_monitor = "/run/a.qmp";
  input.attachments = {{"br7"}};
  input.virtualization = "qemu";
  return input;
}

std::string refusal_of(const std::string& xml, const DomainInput& input,
                       XmlKind kind = XmlKind::domain) {
  try {
    require_granted_host_access(xml, input, kind);
    return {};
  } catch (const std::invalid_argument& error) {
    return error.what();
  }
}

// Turns on each setting that changes the XML if `toss` says so.
void add_features(DomainInput& input, const std::function<bool()>& toss) {
  Instance& vm = input.instance;
  const auto add_volume = [&](const std::string& name, const Volume& volume) {
    vm.volumes[name] = volume;
    input.volumes.push_back({name, "/disks/" + name, toss() ? "raw" : "qcow2"});
  };
  if (toss()) input.virtualization = "kvm";
  if (toss()) input.qemu_version = 7'002'022;
  if (toss()) input.disk_format = "raw";
  if (toss()) input.backing = {{"/images/a.qcow2", "qcow2"}, {"/images/b.raw", "raw"}};
  if (toss())
    input.kernel = {"/images/kernel", toss() ? "" : "/images/initrd",
                    toss() ? " " : "a=\"b\" \r\n"};
  if (toss()) input.seed_path = "/disks/seed.img";
  if (toss()) input.cdroms = {"/images/a.iso", "", "/images/b.iso"};
  if (toss()) add_volume("data", {.bytes = 512, .mount = "/data"});
  if (toss()) add_volume("plain", {.bytes = 512, .bus = "sata", .serial = "s"});
  if (toss()) add_volume(firmware_volume, {.bytes = 512});
  if (toss()) vm.firmware = toss() ? Firmware::uefi : Firmware::uefi_secure;
  if (toss()) vm.scsi_disks = toss() ? ScsiDisks::all : ScsiDisks::volumes;
  if (toss()) vm.display = Display::vnc;
  if (toss()) vm.os = GuestOs::windows;
  if (toss()) vm.memory_max_kib = 4 * vm.memory_kib;
  if (toss()) vm.vcpus_max = 4;
  vm.tpm = toss();
  vm.watchdog = toss();
  vm.disk =
      toss() ? (toss() ? Disk::local : Disk::shared) : (toss() ? Disk::rbd : Disk::replicated);
  if (vm.disk == Disk::rbd) input.ceph.emplace().monitors = {"10.0.0.9:6789", "[fd00::9]"};
  if (toss()) {
    vm.interfaces = {interfaces_of(vm)[0], {"wan", Addressing::dhcp, {}, "52:54:00:00:00:02"}};
    input.attachments.push_back({"br8"});
  }
  for (Attachment& to : input.attachments)
    to = {to.bridge, toss() ? 9000 : default_mtu, toss(), toss() ? 20 : 0};
  if (vm.interfaces.empty() && !vm.domain_template.empty() && toss()) input.attachments.clear();
}

TEST(Grants, AHostAcceptsEveryKindOfVmThatTheLeaderHasAdmitted) {
  std::vector<std::string> templates = {
      "", operator_template,
      "<domain><devices><interface type='network'><source network='default'/></interface>"
      "</devices></domain>"};
  for (const std::string& text : templates)
    ASSERT_TRUE(check_template(admitted(text).instance, on_leader).unlisted.empty()) << text;
  for (const char* name : {"dumped", "ide", "thesis", "uefi"}) {
    std::ifstream file(source_path("tests/resources/domains/") + name + ".template.xml");
    templates.emplace_back(std::istreambuf_iterator<char>(file), std::istreambuf_iterator<char>());
  }
  std::mt19937 random(1);
  for (std::size_t round = 0; round < 300 * templates.size(); ++round) {
    DomainInput input = admitted(templates[round % templates.size()]);
    add_features(input, [&] { return random() % 2 == 0; });
    const std::string xml = domain_xml(input);
    ASSERT_EQ(refusal_of(xml, input), "") << xml;
    const Volumes& volumes = input.instance.volumes;
    ASSERT_EQ(refusal_of(standby_xml(xml, volumes), input), "") << xml;
    for (const std::string& disk : volume_devices(xml, volumes))
      ASSERT_EQ(refusal_of(disk, input, XmlKind::device), "") << disk;
    const std::string isolated =
        isolated_xml(xml, {"verify", {input.disk_path, "/disks/data"}, "tap"});
    ASSERT_EQ(refusal_of(isolated, input, XmlKind::sandbox), "") << isolated;
  }
}

TEST(Grants, AHostRefusesWhatTheLeaderHasNotSeen) {
  DomainInput input = admitted(operator_template);
  input.qemu_version = 7'002'022;
  input.backing = {{"/images/a.qcow2", "qcow2"}};
  const std::string xml = domain_xml(input);
  ASSERT_EQ(refusal_of(xml, input), "");
  for (const auto& [from, to] : std::vector<std::pair<std::string, std::string>>{
           {"</interface>", "<script path='/x'/></interface>"},
           {"</devices>", "<hostdev/></devices>"},
           {"</devices>", "</devices><devices/>"},
           {"</os>", "<kernel>/etc/shadow</kernel></os>"},
           {"</domain>", "<seclabel type='none'/></domain>"},
           {"</domain>", "<qemu:override><qemu:property name='romfile'/></qemu:override></domain>"},
           {"</qemu:commandline>", "<qemu:env name='LD_PRELOAD' value='/x'/></qemu:commandline>"},
           {"memory-backend-ram", "memory-backend-file"},
           {"<domain", "<!DOCTYPE domain><domain"},
           {"type=\"bridge\"", "type=\"ethernet\""},
           {"<readonly />", ""},
           {"<backingStore />", ""},
           {"br1", "storage"},
           {"b.qcow2", "c.qcow2"},
           {"/images/a.qcow2", "/etc/shadow"},
           {"/images/a.iso", "/images/b.iso"},
           {"/disks/a.fd", "/etc/shadow"},
           {"/logs/a.log", "/etc/cron.d/a"}}) {
    const std::string changed = std::string(xml).replace(xml.find(from), from.size(), to);
    EXPECT_NE(refusal_of(changed, input), "") << from << " -> " << to;
  }
  EXPECT_NE(refusal_of("<disk><source file='/etc/shadow'/></disk>", input, XmlKind::device), "");
}

TEST(Grants, TheGrantOfATemplateCoversOnlyThatText) {
  DomainInput input = admitted("<domain><devices><hostdev/></devices></domain>");
  EXPECT_EQ(refusal_of(domain_xml(input), input), "");
  input.instance.domain_template += "\n";
  EXPECT_TRUE(refusal_of(domain_xml(input), input).starts_with("a-n-1 has no grant for <hostdev"));
}

}  // namespace
}  // namespace cierzo::test::grants_test
