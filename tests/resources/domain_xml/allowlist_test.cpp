// Tests which templates and images give a VM something of its host.
#include "resources/domain_xml/templates/allowlist.hpp"

#include <gtest/gtest.h>

#include "resources/desired/bounds.hpp"
#include "resources/desired/host_access.hpp"
#include "resources/domain_xml/domain.hpp"

namespace cierzo::test::allowlist_test {
namespace {

const OperatorAllowances allowed{"/images", {"/srv/labs"}, {"br0"}};

DesiredResource resource_with(const std::string& devices, const std::string& others = {}) {
  DesiredResource desired;
  Resource resource;
  resource.name.value = "a";
  desired.resource = std::make_shared<const Resource>(resource);
  Instance& instance = desired.instances.edit().emplace_back();
  instance.name.value = "a-n-1";
  instance.image = "a.qcow2";
  instance.memory_kib = 524288;
  instance.domain_template =
      "<domain type='kvm' xmlns:q='http://libvirt.org/schemas/domain/qemu/1.0'>" + others +
      "<devices><disk type='file' device='disk'><source file='/old.qcow2'/><target dev='vda'/>"
      "</disk><interface type='network'><source network='default'/></interface>" +
      devices + "</devices></domain>";
  return desired;
}

bool needs_admin(const DesiredResource& desired) {
  return !find_host_access(desired, nullptr, allowed).empty();
}

std::string cdrom_of(const std::string& path, const std::string& more = "<readonly/>") {
  return "<disk type='file' device='cdrom'><source file='" + path + "'/><target dev='sda'/>" +
         more + "</disk>";
}

TEST(Allowlist, AdmitsOrdinaryDevices) {
  EXPECT_FALSE(needs_admin(
      resource_with(cdrom_of("/images/install.iso") +
                        "<emulator>/usr/bin/qemu-system-x86_64</emulator><serial type='pty'/>"
                        "<rng model='virtio'><backend model='random'>/dev/urandom</backend></rng>"
                        "<video><model type='virtio'/><address type='pci' slot='2'/></video>",
                    "<cpu mode='host-model'/><features><acpi/></features>")));
}

TEST(Allowlist, RefusesEveryDeviceThatReachesTheHost) {
  for (const std::string& device : std::vector<std::string>{
           "<interface type='ethernet'><script path='/x'/></interface>",
           "<interface type='bridge'><source bridge='storage'/></interface>",
           "<interface type='direct'><source dev='eth0'/></interface>",
           "<disk type='block'><source dev='/dev/sda'/><target dev='vdb'/></disk>",
           "<filesystem type='mount'><source dir='/'/><target dir='root'/></filesystem>",
           "<serial type='file'><source path='/etc/cron.d/x'/></serial>",
           "<serial type='pty'><log file='/etc/cron.d/x'/></serial>",
           "<channel type='unix'><source path='/run/a.sock'/><target type='guestfwd'/></channel>",
           "<interface><model type='virtio'/></interface>",
           "<emulator>/<address>tmp/</address>usr/bin/qemu-system-x86_64</emulator>",
           "<channel type='unix'><target type='virtio' name='../../etc/shadow'/></channel>",
           "<hostdev mode='subsystem' type='pci'/>", "<emulator>/tmp/x</emulator>",
           "<rng model='virtio'><backend model='random'>/etc/shadow</backend></rng>",
           "<graphics type='vnc' listen='0.0.0.0'/>", "<unknown/>", cdrom_of("/etc/shadow"),
           cdrom_of("/images/../etc/a.iso"), cdrom_of("/images/install.iso", "")}) {
    EXPECT_TRUE(needs_admin(resource_with(device))) << device;
  }
  for (const char* other :
       {"<q:commandline><q:arg value='-S'/></q:commandline>",
        "<os><kernel>/etc/shadow</kernel></os>", "<os/><os/>",
        "<os><loader readonly='yes'>/usr/share/OVMF/<!-- -->../../../etc/shadow</loader></os>",
        "<sysinfo type='fwcfg'><entry name='a' file='/etc/shadow'/></sysinfo>"}) {
    EXPECT_TRUE(needs_admin(resource_with("", other))) << other;
  }
}

TEST(Allowlist, ADisplayMayListenOnlyOnLoopbackInAnySpelling) {
  const auto count_refusals = [](const std::string& address) {
    return needs_admin(resource_with("<graphics type='vnc' listen='" + address + "'/>")) +
           needs_admin(resource_with("<graphics type='vnc'><listen type='address' address='" +
                                     address + "'/></graphics>"));
  };
  for (const char* own : {"127.0.0.1", "127.1", "0:0:0:0:0:0:0:1", "localhost"})
    EXPECT_EQ(count_refusals(own), 0) << own;
  for (const char* other : {"", "0", "::0", "127.example.org", "127.0.0.1 x", "::1%lo,to=9"})
    EXPECT_EQ(count_refusals(other), 2) << other;
}

TEST(Allowlist, APlaceholderCannotHideAnElement) {
  DesiredResource desired =
      resource_with("<!-- <%= vm[:uuid] %>><![CDATA[ --><hostdev/><!-- ]]><!-- -->");
  desired.instances.edit()[0].name.value = "a-n-a--";
  EXPECT_TRUE(needs_admin(desired));
}

// In UTF-16, a value of odd length would shift the bytes after it, and hide the end of a comment.
TEST(Allowlist, ATemplateIsReadOnlyAsUtf8) {
  const auto wide = [](std::string_view text) {
    std::string bytes;
    for (const char c : text) bytes += {c, '\0'};
    return bytes;
  };
  const std::string uuid = "<%= vm[:uuid] %>";
  for (const char* name : {"a-n-1", "a-n-10"}) {
    DesiredResource desired = resource_with("");
    Instance& instance = desired.instances.edit()[0];
    instance.name.value = name;
    instance.domain_template = wide("<domain><devices><!--") + uuid + wide("--><hostdev/><!--") +
                               uuid + wide("--></devices></domain>");
    EXPECT_TRUE(needs_admin(desired)) << name;
    DomainInput input;
    input.instance = instance;
    input.attachments = {{"br0"}};
    EXPECT_THROW((void)domain_xml(input), std::invalid_argument) << name;
  }
}

// The file of the boot disk is not checked, because Cierzo replaces it.
TEST(Allowlist, AValueOfTheHostCannotChooseTheBootDisk) {
  DesiredResource desired = resource_with("");
  desired.instances.edit()[0].domain_template =
      "<domain><devices><disk><source file='/etc/shadow'/><boot order='1<%= vm[:uuid] %>'/></disk>"
      "<disk><boot order='2'/></disk></devices></domain>";
  EXPECT_TRUE(needs_admin(desired));
}

TEST(Allowlist, ADeeplyNestedTemplateIsNotPrinted) {
  std::string nested;
  for (int i = 0; i < 40; ++i) nested = "<a>" + nested + "</a>";
  EXPECT_EQ(check_template(resource_with(nested).instances[0], {}).unlisted,
            std::vector<std::string>{"a template that cannot be parsed"});
}

TEST(Allowlist, AdmitsImagesOnlyFromTheAllowedDirectories) {
  const auto with = [](const std::string& image, Disk disk) {
    DesiredResource desired = resource_with("");
    desired.instances.edit()[0].image = image;
    desired.instances.edit()[0].disk = disk;
    return needs_admin(desired);
  };
  for (const char* image : {"a.qcow2", "/images/a.qcow2", "/srv/labs/b/a.raw"})
    EXPECT_FALSE(with(image, Disk::local)) << image;
  for (const char* image : {"/etc/a.img", "../a.qcow2", "/srv/labs/../a.raw", "/srv/labs2/a.raw"})
    EXPECT_TRUE(with(image, Disk::local)) << image;
  EXPECT_FALSE(with("/srv/labs/a.raw", Disk::shared));
  EXPECT_TRUE(with("a.qcow2", Disk::shared)) << "the guest would write to everybody's image";
}

TEST(Allowlist, TheImageOfAnImportedVmNeedsAnAdminWhereverItIsNamed) {
  EXPECT_FALSE(needs_admin(resource_with(cdrom_of("/images/wiki.qcow2"))));
  const DesiredResource as_cdrom = resource_with(cdrom_of("/images/wiki-imported.qcow2"));
  EXPECT_TRUE(needs_admin(as_cdrom));
  EXPECT_TRUE(needs_admin(resource_with(cdrom_of("/images/wiki&#45;imported.qcow2"))));
  EXPECT_FALSE(has_only_import_accesses(find_host_access(as_cdrom, nullptr, allowed)));
  DesiredResource with_cd = resource_with("");
  with_cd.instances.edit()[0].cdroms = {"wiki-imported-cd1.iso"};
  EXPECT_TRUE(needs_admin(with_cd));
  for (const char* image : {"wiki-imported.qcow2", "/images/wiki-imported-2.qcow2"}) {
    DesiredResource desired = resource_with("");
    desired.instances.edit()[0].image = image;
    EXPECT_TRUE(needs_admin(desired)) << image;
    EXPECT_TRUE(has_only_import_accesses(find_host_access(desired, nullptr, allowed))) << image;
  }
}

TEST(Allowlist, AStoredTemplateExcusesOnlyItself) {
  const DesiredResource stored = resource_with(cdrom_of("/srv/a.iso"));
  EXPECT_TRUE(find_host_access(stored, &stored, allowed).empty());
  EXPECT_FALSE(find_host_access(resource_with(cdrom_of("/srv/b.iso")), &stored, allowed).empty());
}

TEST(Allowlist, ANameCannotLeaveTheDirectoryOfTheDisks) {
  DesiredResource desired = resource_with("");
  EXPECT_EQ(find_unsafe_name(desired), "");
  desired.instances.edit()[0].name.value = "../../etc/a";
  EXPECT_NE(find_unsafe_name(desired), "");
}

}  // namespace
}  // namespace cierzo::test::allowlist_test
