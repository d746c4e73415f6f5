// Tests how templates from other hosts are fitted to an instance, and what they need from a host.
#include <gtest/gtest.h>

#include <regex>

#include "resources/domain_xml/disks.hpp"
#include "resources/domain_xml/domain.hpp"
#include "resources/domain_xml/inspect.hpp"
#include "resources/domain_xml/requirements.hpp"
#include "resources/domain_xml/template.hpp"

namespace cierzo::test::foreign_templates_test {
namespace {

using Texts = std::vector<std::string>;

DomainInput with_template(const std::string& devices, const std::string& others = {}) {
  DomainInput input;
  input.instance.name.value = "a-n-1";
  input.instance.memory_kib = 524288;
  input.instance.address = "10.77.2.1";
  input.instance.mac = "52:54:00:4d:02:01";
  input.instance.domain_template =
      "<domain type='qemu'>" + others + "<devices>" + devices + "</devices></domain>";
  input.identity = "a-n-1-0123456789abcdef";
  input.disk_format = "qcow2";
  input.attachments = {{"br0"}};
  input.virtualization = "qemu";
  return input;
}

// Returns the first group of each match in the domain's XML.
Texts found_in(const std::string& xml, const std::string& pattern) {
  const std::regex expression(pattern);
  return {std::sregex_token_iterator(xml.begin(), xml.end(), expression, 1), {}};
}

Texts found_in(const DomainInput& input, const std::string& pattern) {
  return found_in(domain_xml(input), pattern);
}

std::string on_bridge(const std::string& bridge, const std::string& more = {}) {
  return "<interface type='bridge'><source bridge='" + bridge + "'/>" + more + "</interface>";
}

const std::string bridges = "source bridge=\"(\\w+)", macs = "mac address=\"([^\"]+)";

using Need = Requirement::Kind;
using Needs = std::vector<Requirement>;
const Requirement haswell{Need::cpu_model, "Haswell", "qemu", {"hle"}};
const Requirement knows_hle{Need::cpu_model, "", "qemu", {"hle"}};

TEST(ForeignTemplates, TheUuidAndAllMacsLastAsLongAsTheDisk) {
  const std::string identifiers = "((<uuid>|mac address=\")[^<\"]+)";
  DomainInput input = with_template(on_bridge("br0") + on_bridge("br1") + on_bridge("br2"));
  const Texts first = found_in(input, identifiers);
  ASSERT_EQ(first.size(), 4U);
  EXPECT_NE(first[1], first[2]);
  ++input.incarnation.sequence;
  EXPECT_EQ(found_in(input, identifiers), first);
  EXPECT_EQ(domain_xml(input).find("0123456789abcdef"), std::string::npos);
  input.identity = "of another disk";
  EXPECT_NE(found_in(input, identifiers).back(), first.back()) << "the UUID";
}

TEST(ForeignTemplates, OnlyAStaticMacOfAFurtherInterfaceIsKept) {
  const std::string fixed = "<mac address='02:00:00:00:00:01' type='static'/>";
  const Texts found =
      found_in(with_template(on_bridge("br0", fixed) + on_bridge("br1", fixed) +
                             on_bridge("br2", "<mac address='02:00:00:00:00:02'/>")),
               macs);
  EXPECT_EQ(found.at(0), "52:54:00:4d:02:01");
  EXPECT_EQ(found.at(1), "02:00:00:00:00:01");
  EXPECT_NE(found.at(2), "02:00:00:00:00:02");
}

TEST(ForeignTemplates, EveryKindOfInterfaceIsPutOnTheBridgeOfItsAddress) {
  for (const std::string& interface :
       Texts{"<interface type='network'><source network='default' portgroup='x'/></interface>",
             "<interface type='user'><backend type='passt'/><ip address='10.0.2.0'/></interface>",
             "<interface type='direct'><source dev='eth0' mode='vepa'/></interface>",
             "<interface type='ethernet'><target dev='t0' managed='no'/><script "
             "path='/x'/></interface>",
             "<interface type='hostdev' managed='yes'><driver name='vfio'/></interface>",
             on_bridge("ovs0", "<virtualport type='openvswitch'/><vlan><tag id='7'/></vlan>"),
             on_bridge("br0", "<link state='down'/><mtu size='9000'/>")}) {
    const DomainInput input = with_template(interface);
    EXPECT_EQ(found_in(input, bridges), Texts{"br0"}) << interface;
    EXPECT_EQ(found_in(input, "(default|passt|eth0|managed|script|vfio|virtualport|vlan|down|mtu)"),
              Texts{})
        << interface;
  }
}

TEST(ForeignTemplates, AnInterfaceThatIsOnTheBridgeAlreadyGetsTheAddress) {
  const DomainInput input = with_template(on_bridge("br1") + on_bridge("br0"));
  EXPECT_EQ(found_in(input, bridges), (Texts{"br1", "br0"}));
  EXPECT_EQ(found_in(input, macs).at(1), input.instance.mac);
}

TEST(ForeignTemplates, AnInterfaceThatHasTheMacAddressAlreadyIsTheMainOne) {
  const std::string lan =
      "<interface type='direct'><source dev='eth0'/><mac address='52:54:00:4d:02:01'/></interface>";
  const std::string other_mac = "02:00:00:00:00:01";
  const std::string fixed = "<mac address='" + other_mac + "' type='static'/>";
  DomainInput input = with_template(on_bridge("storage", fixed) + lan);
  EXPECT_EQ(found_in(input, bridges), (Texts{"storage", "br0"}));
  EXPECT_EQ(found_in(input, macs), (Texts{other_mac, input.instance.mac}));
  EXPECT_EQ(find_requirements(input.instance),
            (Needs{{Need::first_interface, "eth0"}, {Need::interface, "storage"}}));

  input = with_template(lan + on_bridge("br0", fixed));
  EXPECT_EQ(found_in(input, macs), (Texts{input.instance.mac, other_mac}));
  EXPECT_EQ(find_requirements(input.instance),
            (Needs{{Need::first_interface, "eth0"}, {Need::interface, "br0"}}));
}

TEST(ForeignTemplates, TheMainInterfaceLosesItsVlanTagWithAWarningAndIsMonitored) {
  const DomainInput input = with_template(
      on_bridge("br0", "<target dev='main'/><vlan><tag id='42'/></vlan>") +
      on_bridge("br1", "<target dev='storage'/>") + on_bridge("br2", "<vlan><tag id='7'/></vlan>"));
  EXPECT_EQ(found_in(input, "tag id=\"(\\d+)"), Texts{"7"});
  EXPECT_EQ(bridge_ports(domain_xml(input)).at(0).bridge, "br0");
  const auto warnings = template_errors(input.instance.domain_template, "t.xml", "vm_domain");
  ASSERT_EQ(warnings.size(), 2U);
  EXPECT_FALSE(manifests::has_errors(warnings));
  EXPECT_TRUE(warnings[0].expected.starts_with("the VLAN tag 42 is removed"));
}

TEST(ForeignTemplates, SettingsThatFitTheNetworkStay) {
  DomainInput input = with_template(
      on_bridge("br0",
                "<mtu size='9000'/><vlan><tag id='7'/></vlan><filterref filter='clean-traffic'>"
                "<parameter name='IP' value='192.168.122.9'/></filterref>"));
  input.attachments[0].mtu = 9000;
  input.attachments[0].open_vswitch = true;
  EXPECT_EQ(found_in(input, "(9000|tag id|value=\"[0-9.]+|openvswitch)"),
            (Texts{"9000", "tag id", "value=\"10.77.2.1", "openvswitch"}));
}

TEST(ForeignTemplates, TheInterfaceGetsTheMtuOfItsBridge) {
  for (const char* own : {"", "<mtu size='9000'/>"}) {
    DomainInput input = with_template(on_bridge("br0", own));
    input.attachments[0].mtu = 1400;
    EXPECT_EQ(found_in(input, "<mtu size=\"(\\d+)"), Texts{"1400"});
  }
}

TEST(ForeignTemplates, APcGetsOnePanicDevice) {
  const std::string panics = "<panic model=\"(\\w+)";
  EXPECT_EQ(found_in(with_template(""), panics), Texts{"isa"});
  EXPECT_EQ(found_in(with_template("<panic model='isa'/>"), panics), Texts{"isa"});
  EXPECT_EQ(found_in(with_template("<panic model='hyperv'/>"), panics), (Texts{"hyperv", "isa"}));
  EXPECT_EQ(found_in(with_template("", "<os><type arch='aarch64'>hvm</type></os>"), panics),
            Texts{});
}

TEST(ForeignTemplates, AWatchdogOfTheTemplateIsKeptButDoesNotPauseTheVm) {
  DomainInput input = with_template("<watchdog model='ib700' action='pause'/>");
  input.instance.watchdog = true;
  EXPECT_EQ(found_in(input, "<watchdog ([^/]+) /"), Texts{"model=\"ib700\" action=\"reset\""});
}

TEST(ForeignTemplates, NothingRefersToTheRemovedNumaCells) {
  const DomainInput input = with_template(
      "<controller model='pcie-expander-bus'><target "
      "busNr='200'><node>1</node></target></controller>"
      "<memory model='virtio-pmem'><target><node>0</node></target></memory>",
      "<cpu><numa><cell id='0'/><cell "
      "id='1'/></numa></cpu><memtune><hard_limit>9</hard_limit></memtune>"
      "<memoryBacking><hugepages><page size='1' unit='G' nodeset='1'/>"
      "<page size='2' unit='MiB' nodeset='0'/><page size='16384'/></hugepages></memoryBacking>");
  EXPECT_EQ(found_in(input, "(<numa|<node|nodeset|pmem|memtune)"), Texts{});
  EXPECT_EQ(found_in(input, "<page size=\"(\\d+)"), Texts{"2"});
}

TEST(ForeignTemplates, DroppedMachineTypesAreMappedToTheirFamily) {
  const std::set<std::string> host{"pc", "pc-i440fx-2.4", "pc-i440fx-7.2", "q35", "pc-q35-7.2"};
  for (const auto& [wanted, chosen] :
       std::map<std::string, std::string>{{"pc-0.14", "pc"},
                                          {"pc-i440fx-1.7", "pc"},
                                          {"pc-i440fx-2.4", "pc-i440fx-2.4"},
                                          {"pc-i440fx-xenial", "pc"},
                                          {"rhel6.5.0", "pc"},
                                          {"pc-q35-rhel9.2.0", "q35"},
                                          {"pc-q35-2.11", "q35"},
                                          {"pc-q35-10.0", ""},
                                          {"virt-2.6", ""},
                                          {"nonsense", ""}}) {
    EXPECT_EQ(choose_machine_type(wanted, host), chosen) << wanted;
  }
  EXPECT_EQ(choose_machine_type("pc-0.14", {"pc", "pc-i440fx-rhel7.6.0"}), "pc");
  DomainInput input = with_template("", "<os><type machine='pc-0.14'>hvm</type></os>");
  input.machine_types = read_machine_types(
      "<capabilities><host><cpu><arch>x86_64</arch></cpu></host><guest><arch name='x86_64'>"
      "<machine>pc-i440fx-7.2</machine><machine canonical='pc-i440fx-7.2'>pc</machine></arch>"
      "</guest></capabilities>");
  EXPECT_EQ(found_in(input, "machine=\"([^\"]+)"), Texts{"pc"});
}

TEST(ForeignTemplates, RequirementsListWhatWouldMakeAStartFail) {
  const DomainInput input = with_template(
      "<emulator>/usr/libexec/qemu-kvm</emulator>"
      "<disk device='disk'><source file='/replaced.qcow2'/><readonly/></disk>"
      "<disk device='disk'><source file='/external.qcow2'/></disk>"
      "<disk device='cdrom'><source file='/srv/<%= vm[:name] %>.iso'/></disk>"
      "<disk device='cdrom'><source file='/optional.iso' startupPolicy='optional'/></disk>"
      "<disk device='cdrom'><source pool='isos' volume='a.iso'/></disk><disk device='cdrom'/>"
      "<interface type='network'><source network='default'/></interface>"
      "<interface type='direct'><source dev='br7'/></interface>"
      "<hostdev type='pci'><source><address bus='0x3' slot='0x1f' "
      "function='2'/></source></hostdev>"
      "<hostdev type='usb'><source><vendor id='0x46d'/><product "
      "id='0xc52b'/></source></hostdev>"
      "<tpm><backend type='emulator'/></tpm><graphics type='vnc' listen='0.0.0.0'/>"
      "<video><model type='qxl'/></video>"
      "<graphics type='spice'><listen type='address' address='10.0.0.5'/></graphics>",
      "<os><type arch='x86_64' machine='q35'>hvm</type><loader>/OVMF.fd</loader></os>"
      "<memoryBacking><hugepages><page size='2' unit='M'/></hugepages></memoryBacking>");
  EXPECT_EQ(find_requirements(input.instance), (Needs{{Need::address, "10.0.0.5"},
                                                      {Need::boot_file, "/OVMF.fd"},
                                                      {Need::file, "/srv/a-n-1.iso"},
                                                      {Need::first_network, "default"},
                                                      {Need::huge_pages, "2048"},
                                                      {Need::interface, "br7"},
                                                      {Need::machine_type, "q35", "x86_64"},
                                                      {Need::qemu_module, "qxl"},
                                                      {Need::qemu_module, "spice"},
                                                      {Need::pci_device, "0000:03:1f.2"},
                                                      {Need::program, "swtpm"},
                                                      {Need::program, "swtpm_setup"},
                                                      {Need::usb_device, "046d:c52b"},
                                                      {Need::volume, "a.iso", "isos"}}));
  EXPECT_EQ(find_requirements(Instance{}), Needs{});
}

TEST(ForeignTemplates, AFirstInterfaceThatIsNotMovedNeedsItsNetwork) {
  const DomainInput input = with_template(
      "<interface type='network'><source network='default'/></interface>" + on_bridge("br0"));
  const Requirement value{Need::first_network, "default", "", {"br0"}, false, "10.77.2.1"};
  Requirement elsewhere = value;
  elsewhere.address = "10.88.2.1";
  EXPECT_EQ(find_requirements(input.instance), (Needs{value, {Need::interface, "br0"}}));
  std::vector<NetworkConfig> networks(2);
  networks[0].cidr = "10.77.0.0/16";
  networks[0].bridge = "br0";
  networks[1].cidr = "10.88.0.0/16";
  networks[1].bridge = "br1";
  EXPECT_TRUE(keeps_first_interface_source(value, networks));
  EXPECT_FALSE(keeps_first_interface_source(elsewhere, networks));
  EXPECT_FALSE(keeps_first_interface_source({Need::first_network, "default"}, networks));
  EXPECT_TRUE(keeps_first_interface_source({Need::first_network, "default"}, {}));
}

TEST(ForeignTemplates, ACpuTopologyStaysIfItMatchesTheVcpus) {
  DomainInput input = with_template("", "<cpu><topology sockets='1' cores='4' threads='2'/></cpu>");
  input.instance.vcpus = 8;
  EXPECT_EQ(found_in(input, "threads=.(.)"), Texts{"2"});
  input.instance.vcpus = 4;
  EXPECT_EQ(found_in(input, "threads=.(.)"), Texts{"1"});
}

TEST(ForeignTemplates, UefiAndACheckedCpuModelAreRequirements) {
  const auto needs = [](const std::string& xml) {
    return find_requirements(with_template("", xml).instance);
  };
  EXPECT_EQ(needs("<os firmware='efi'/>"), (Needs{{Need::firmware}}));
  EXPECT_EQ(needs("<os firmware='efi'><loader>/a</loader></os>"), (Needs{{Need::boot_file, "/a"}}));
  const std::string model = "><model>Haswell</model><feature policy='disable' name='hle'/></cpu>";
  EXPECT_EQ(needs("<cpu check='full'" + model), Needs{haswell});
  for (const char* start : {"<cpu", "<cpu check='none'", "<cpu mode='host-model' check='full'"}) {
    EXPECT_EQ(needs(start + model), Needs{knows_hle}) << start;
  }
  EXPECT_NE(required_cpu_xml(haswell).find(R"("disable" name="hle")"), std::string::npos);
}

TEST(ForeignTemplates, CheckedCpuFeaturesAreRequirements) {
  const auto needs = [](const std::string& start) {
    const std::string rest =
        "<feature policy='require' name='vmx'/><feature name='aes'/>"
        "<feature policy='force' name='hle'/></cpu>";
    return find_requirements(with_template("", start + rest).instance);
  };
  const Requirement features = {Need::cpu_features, "", "qemu", {"vmx", "aes"}};
  EXPECT_EQ(needs("<cpu check='partial'><model>Haswell</model>"), (Needs{features, haswell}));
  EXPECT_EQ(needs("<cpu mode='host-model' check='full'>"), (Needs{features, knows_hle}));
  const Needs knows_all{{Need::cpu_model, "", "qemu", {"vmx", "aes", "hle"}}};
  EXPECT_EQ(needs("<cpu mode='host-model' check='none'>"), knows_all);
  EXPECT_EQ(needs("<cpu mode='host-passthrough' check='partial'>"), knows_all);
  EXPECT_EQ(needs("<cpu><model>Haswell</model>"), knows_all);  // Unchecked with TCG.
}

TEST(ForeignTemplates, ACpuFeatureIsMissingOnlyIfItAloneIsRejected) {
  const auto has = [](const std::string& cpu, const std::string& policy, const std::string& name) {
    return cpu.find(policy + "\" name=\"" + name) != std::string::npos;
  };
  const auto tcg = [&](const std::string& cpu) {
    return has(cpu, "require", "vmx") || !has(cpu, "disable", "vme");
  };
  EXPECT_EQ(missing_cpu_feature({"aes", "vmx"}, tcg), "vmx");
  EXPECT_EQ(missing_cpu_feature({"aes", "vme"}, tcg), "vme");
  EXPECT_EQ(missing_cpu_feature({"aes"}, tcg), "");
  EXPECT_EQ(missing_cpu_feature({"aes"}, [](const std::string&) { return true; }), "");
  // The hypervisor has one feature, and the physical CPU has the other.
  const auto split = [&](const std::string& cpu) {
    return has(cpu, "require", "hypervisor") && has(cpu, "require", "monitor");
  };
  EXPECT_EQ(missing_cpu_feature({"hypervisor", "monitor"}, split), "");
}

TEST(ForeignTemplates, SecureBootIsARequirement) {
  const auto needs = [](const std::string& xml) {
    return find_requirements(with_template("", "<os firmware='efi'>" + xml + "</os>").instance);
  };
  const Needs secure{{Need::firmware, "", "", {}, true}};
  EXPECT_EQ(needs("<loader secure='yes'/>"), secure);
  EXPECT_EQ(needs("<firmware><feature enabled='yes' name='secure-boot'/></firmware>"),
            (Needs{{Need::firmware, "", "", Texts{"secure-boot=yes"}, true}}));
  EXPECT_EQ(needs("<firmware><feature enabled='yes' name='enrolled-keys'/></firmware>"),
            (Needs{{Need::firmware, "", "", Texts{"enrolled-keys=yes"}, true}}));
  EXPECT_EQ(needs("<firmware><feature enabled='no' name='secure-boot'/></firmware>"),
            (Needs{{Need::firmware, "", "", Texts{"secure-boot=no"}}}));
  EXPECT_EQ(needs("<loader secure='yes'>/a</loader>"), (Needs{{Need::boot_file, "/a"}}));

  const std::string start = "<c><os><loader><enum name='secure'>",
                    end = "</enum></loader></os></c>";
  EXPECT_TRUE(lacks_secure_loader(start + "<value>no</value>" + end));
  EXPECT_FALSE(lacks_secure_loader(start + "<value>yes</value><value>no</value>" + end));
  EXPECT_FALSE(lacks_secure_loader(start + end));
  EXPECT_FALSE(lacks_secure_loader("<c/>"));
}

TEST(ForeignTemplates, FirmwareMustHaveTheKeysAndFitTheMachine) {
  std::string descriptor = R"({"interface-types": ["uefi"], "features": ["secure-boot"],
      "targets": [{"architecture": "x86_64", "machines": ["pc-q35-*"]}]})";
  const auto fits = [&](const char* machine, const char* feature) {
    return firmware_may_fit(descriptor, {Need::firmware, machine, "x86_64", Texts{feature}});
  };
  EXPECT_TRUE(fits("q35", "secure-boot=yes"));
  EXPECT_TRUE(fits("pc-q35-7.2", "enrolled-keys=no"));
  EXPECT_FALSE(fits("q35", "enrolled-keys=yes"));
  EXPECT_FALSE(fits("q35", "secure-boot=no"));
  EXPECT_FALSE(fits("pc", "secure-boot=yes"));
  descriptor.pop_back();
  EXPECT_TRUE(fits("pc", "secure-boot=yes")) << "an unknown fact excludes no host";
}

TEST(ForeignTemplates, AForbiddenCpuFeatureIsOnlyHiddenFromTheGuest) {
  const DomainInput input =
      with_template("", "<cpu><model>Haswell</model><feature policy='forbid' name='hle'/></cpu>");
  EXPECT_EQ(found_in(input, "policy=.([a-z]+). name=.hle"), Texts{"disable"});
}

TEST(ForeignTemplates, UnknownCapabilitiesExcludeNoHost) {
  EXPECT_TRUE(lacks_uefi("<c><os><enum name='firmware'/></os></c>"));
  EXPECT_FALSE(lacks_uefi("<c><os><enum name='firmware'><value>efi</value></enum></os></c>"));
  EXPECT_FALSE(lacks_uefi("<c/>"));
  const std::string models =
      "<c><cpu><mode name='custom'><model usable='no'>a</model>"
      "<model usable='unknown'>b</model></mode></cpu></c>";
  EXPECT_TRUE(lacks_cpu_model(models, "a"));
  EXPECT_FALSE(lacks_cpu_model(models, "b"));
  EXPECT_TRUE(lacks_cpu_model(models, "c"));
  EXPECT_FALSE(lacks_cpu_model("<c/>", "a"));
}

TEST(ForeignTemplates, VolumesAndTheSeedGetFreeSlots) {
  const auto disk = [](const std::string& name, const std::string& bus, const char* more = "") {
    return "<disk><source file='/other'/><target dev='" + name + "' bus='" + bus + "'/>" + more +
           "</disk>";
  };
  const auto added = [](const std::string& disks) {
    DomainInput input = with_template(disks);
    input.volumes = {{"data", "/data.qcow2", "qcow2"}};
    input.seed_path = "/seed.img";
    const Texts all = found_in(input, "target dev=\"(\\w+)\" bus");
    return all.at(all.size() - 2) + " " + all.back();
  };
  const std::string ends = disk("hda", "ide") + disk("hdd", "ide");
  EXPECT_EQ(added(ends), "vda hdb");
  EXPECT_EQ(added(ends + disk("hdb", "ide") + disk("hdc", "ide")), "vda sda");
  EXPECT_EQ(added(disk("sda", "virtio")), "vdb vdc");
  EXPECT_EQ(added(disk("xvda", "virtio")), "vdb vdc");
  EXPECT_EQ(added(disk("sda", "sata", "<address type='drive' unit='1'/>")), "vda sdc");
}

TEST(ForeignTemplates, AListenAddressIsReadInEverySpelling) {
  const auto needs_of = [](const std::string& address) {
    return find_requirements(
        with_template("<graphics type='vnc' listen='" + address + "'/>").instance);
  };
  for (const char* everywhere :
       {"0", "0.0", "0x0", "000.000.000.000", "::0", "0:0:0:0:0:0:0:0", "::ffff:0.0.0.0", "127.1",
        "2130706433", "0177.0.0.1", "0:0:0:0:0:0:0:1", "::FFFF:127.0.0.1", "localhost"}) {
    EXPECT_EQ(needs_of(everywhere), Needs{}) << everywhere;
  }
  for (const char* same : {"10.0.0.5", "10.5", "0xa000005", "::ffff:10.0.0.5"})
    EXPECT_EQ(needs_of(same), (Needs{{Need::address, "10.0.0.5"}})) << same;
  EXPECT_EQ(needs_of("FE80:0::05%eth0"), (Needs{{Need::address, "fe80::5"}}));
}

TEST(ForeignTemplates, ADiskServerOnThisHostIsRecognizedInEverySpelling) {
  const auto is_local = [](const std::string& server) {
    const DomainInput input = with_template(
        "<disk type='file'><source file='/root.qcow2'/><target dev='vda'/></disk>"
        "<disk type='network'><source protocol='nbd' name='a'><host name='" +
        server + "'/></source><target dev='vdb'/></disk>");
    return find_external_disks(input.instance).at(0).source.starts_with("loopback:");
  };
  for (const char* server : {"0", "::", "0::1", "2130706433", "LocalHost.", "ip6-localhost"})
    EXPECT_TRUE(is_local(server)) << server;
  for (const char* server : {"127.example.org", "10.0.0.127", "::2", "localhost.example.org"})
    EXPECT_FALSE(is_local(server)) << server;
}

TEST(ForeignTemplates, NothingDependsOnAReplacedSetting) {
  DomainInput input = with_template(
      "<interface type='network'><bandwidth><inbound average='9' floor='2'/></bandwidth>"
      "<teaming type='transient' persistent='ua-a'/></interface>"
      "<channel type='unix'><source path='/forward'/><target type='guestfwd'/></channel>",
      "<features><tcg/></features><sysinfo type='fwcfg'/>"
      "<sysinfo type='smbios'><system><entry name='uuid'>old</entry></system></sysinfo>"
      "<memoryBacking><hugepages><page size='1' unit='G'/></hugepages></memoryBacking>");
  input.virtualization = "kvm";
  EXPECT_EQ(found_in(input, "(floor|teaming|tcg|<entry|hugepages)"), Texts{});
  EXPECT_EQ(found_in(input, "(average|/forward)"), (Texts{"average", "/forward"}));
}

TEST(DirectIo, NoTemplateGivesAnExternalDiskThePageCache) {
  const std::string modes = "cache=\"(\\w+)";
  const auto disk = [](const std::string& mode, const std::string& more = {}) {
    return "<disk><driver cache='" + mode + "'/><source file='/nfs/a'/>" + more + "</disk>";
  };
  DomainInput input = with_template(disk("writeback") + disk("unsafe") + disk("writethrough") +
                                    disk("writeback", "<readonly/>"));
  input.disk_path = "/nfs/root";
  EXPECT_EQ(found_in(input, modes), (Texts{"writeback", "none", "directsync", "writeback"}));
  input.instance.disk = Disk::shared;
  EXPECT_EQ(found_in(input, modes), (Texts{"none", "none", "directsync", "writeback"}));
  input.instance.domain_template.clear();
  input.volumes = {{firmware_volume, "/nfs/root.firmware", "raw"}};
  EXPECT_EQ(found_in(input, modes), (Texts{"none", "none"}));
  input = with_template("",
                        "<qemu:commandline><qemu:arg value='-drive'/>"
                        "<qemu:arg value='file=/nfs/b'/></qemu:commandline>");
  EXPECT_EQ(found_in(input, "file=/nfs/b([^\"]*)"), Texts{",cache.direct=on"});
}

TEST(DirectIo, OnlyWritableExternalDisksOnNfs4GetNativeAio) {
  DomainInput input = with_template(
      "<disk><driver/><source file='/old'/></disk>"
      "<disk><driver cache='writethrough' io='threads'/><source file='/nfs/a'/></disk>"
      "<disk><driver cache='none'/><source file='/nfs/b'/><readonly/></disk>"
      "<disk><driver/><source file='/cephfs/c'/></disk>");
  input.disk_path = "/nfs/root";
  const auto native_files = [&] {
    const auto is_on_nfs4 = [](const std::string& path) { return path.starts_with("/nfs/"); };
    const std::string xml = with_native_aio(domain_xml(input), is_on_nfs4);
    return found_in(xml, "(io=\"native)").size();
  };
  EXPECT_EQ(native_files(), 1U) << "QEMU refuses native AIO with the page cache";
  input.instance.disk = Disk::shared;
  input.volumes = {{firmware_volume, "/nfs/root.firmware", "raw"}};
  EXPECT_EQ(native_files(), 3U);
}

TEST(Discard, OnlyALocalDiskLetsItsTemplateTurnItOff) {
  const std::string discard = "discard=\"(\\w+)";
  DomainInput input = with_template("");
  input.disk_path = "/disks/root";
  EXPECT_EQ(found_in(input, discard), Texts{"unmap"});
  input.instance.disk = Disk::shared;
  EXPECT_EQ(found_in(input, discard), Texts{});
  input = with_template("<disk><driver discard='ignore'/><target dev='vda'/></disk>");
  input.disk_path = "/disks/root";
  EXPECT_EQ(found_in(input, discard), Texts{"ignore"});
  input.instance.disk = Disk::replicated;
  EXPECT_EQ(found_in(input, discard), Texts{"unmap"});
}

TEST(Discard, ReplicatedScsiDisksMakeTheGuestTrimWithZeros) {
  const std::string targets = "target dev=\"([sv]d.)", overrides = "qemu:device alias=\"([^\"]+)";
  DomainInput input = with_template("<disk><driver queues='4'/><target dev='vda'/></disk>");
  input.disk_path = "/disks/root";
  VolumeDisk& volume = input.volumes.emplace_back();
  volume.name = "data";
  volume.path = "/disks/data";
  input.instance.disk = Disk::replicated;
  EXPECT_EQ(found_in(input, targets), (Texts{"vda", "vdb"}));
  EXPECT_EQ(found_in(input, overrides), Texts{});
  input.instance.scsi_disks = ScsiDisks::volumes;
  EXPECT_EQ(found_in(input, targets), (Texts{"vda", "sda"}));
  EXPECT_EQ(found_in(input, overrides), Texts{"ua-cierzo-sda"});
  input.instance.scsi_disks = ScsiDisks::all;
  EXPECT_EQ(found_in(input, targets), (Texts{"sda", "sdb"}));
  EXPECT_EQ(found_in(input, overrides), (Texts{"ua-cierzo-sda", "ua-cierzo-sdb"}));
  EXPECT_EQ(found_in(input, "(queues|virtio-scsi)"), Texts{"virtio-scsi"});
}

}  // namespace
}  // namespace cierzo::test::foreign_templates_test
