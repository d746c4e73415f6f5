// Reads real OVA archives, including hostile and damaged ones, and stores imported disks.
#include "resources/storage/import/ova.hpp"

#include <gtest/gtest.h>

#include <filesystem>

#include "resources/domain_xml/import/original.hpp"
#include "resources/os/files.hpp"
#include "resources/storage/import/imported_disks.hpp"
#include "resources/storage/local/qcow2.hpp"

namespace cierzo::ova_test {
namespace {

constexpr const char* two_disk_ovf = R"(<?xml version="1.0"?>
<Envelope xmlns:ovf="o" xmlns:rasd="r" xmlns:vmw="v">
<References><File ovf:id="f1" ovf:href="one.vmdk"/>
<File ovf:id="f2" ovf:href="two.vmdk.gz" ovf:compression="gzip"/></References>
<DiskSection><Disk ovf:diskId="d1" ovf:fileRef="f1"/><Disk ovf:diskId="d2" ovf:fileRef="f2"/>
<Disk ovf:diskId="d3" ovf:capacity="2" ovf:capacityAllocationUnits="byte * 2^30"/></DiskSection>
<DeploymentOptionSection><Configuration ovf:id="big"/>
<Configuration ovf:id="small" ovf:default="true"/></DeploymentOptionSection>
<VirtualSystem ovf:id="vm"><Name>My&#10;Box</Name><VirtualHardwareSection>
<Item ovf:configuration="small"><rasd:ResourceType>3</rasd:ResourceType>
<rasd:VirtualQuantity>2</rasd:VirtualQuantity></Item>
<Item ovf:configuration="big"><rasd:ResourceType>3</rasd:ResourceType>
<rasd:VirtualQuantity>8</rasd:VirtualQuantity></Item>
<Item><rasd:ResourceType>4</rasd:ResourceType><rasd:VirtualQuantity>256</rasd:VirtualQuantity>
<rasd:AllocationUnits>byte * 2^20</rasd:AllocationUnits></Item>
<Item><rasd:ResourceType>6</rasd:ResourceType><rasd:InstanceID>3</rasd:InstanceID>
<rasd:ResourceSubType>VirtualSCSI</rasd:ResourceSubType></Item>
<Item><rasd:ResourceType>5</rasd:ResourceType><rasd:InstanceID>4</rasd:InstanceID></Item>
<Item><rasd:ResourceType>17</rasd:ResourceType><rasd:Parent>3</rasd:Parent>
<rasd:HostResource>ovf:/disk/d1</rasd:HostResource></Item>
<Item><rasd:ResourceType>17</rasd:ResourceType><rasd:Parent>4</rasd:Parent>
<rasd:HostResource>ovf:/disk/d2</rasd:HostResource></Item>
<Item><rasd:ResourceType>17</rasd:ResourceType><rasd:Parent>3</rasd:Parent>
<rasd:AddressOnParent>1</rasd:AddressOnParent><rasd:HostResource>/disk/d3</rasd:HostResource></Item>
<Item><rasd:ResourceType>10</rasd:ResourceType><rasd:Connection>lan</rasd:Connection>
<rasd:ResourceSubType>VmxNet3</rasd:ResourceSubType><rasd:Address>005056AB0001</rasd:Address></Item>
<vmw:Config vmw:key="firmware" vmw:value="bios"/>
</VirtualHardwareSection></VirtualSystem></Envelope>)";

class OvaTest : public testing::Test {
 protected:
  OvaTest() {
    write_whole_file(directory_ + "/a.ovf", two_disk_ovf);
    shell(
        "mkdir images; head -c 1M /dev/urandom >one.raw; head -c 2M /dev/urandom >two.raw;"
        "for n in one two; do qemu-img convert -O vmdk -o subformat=streamOptimized $n.raw $n.vmdk;"
        "done; gzip -1 two.vmdk; mkdir good; cp a.ovf one.vmdk two.vmdk.gz good");
  }
  ~OvaTest() override { std::filesystem::remove_all(directory_); }

  void shell(const std::string& script) const {
    const auto ended =
        run_program({"sh", "-ec", "cd " + directory_ + "; " + script}, std::chrono::seconds(60));
    EXPECT_TRUE(ended.ok) << script << ": " << ended.output;
  }
  // `before` changes the files before their checksums are computed, and `after` afterwards.
  OvaArchive pack(const std::string& before = ":", const std::string& after = ":") const {
    shell("rm -f one.vmdk; cp good/* .; extra=; " + before +
          "; sha256sum --tag a.ovf one.vmdk >a.mf; sha1sum --tag two.vmdk.gz >>a.mf; " + after +
          "; tar -cf a.ova a.ovf a.mf one.vmdk two.vmdk.gz $extra");
    return {directory_ + "/a.ova", importer_};
  }
  void expect_refusal(const std::string& before, const std::string& after,
                      const std::string& words) const {
    const Outcome outcome = guarded([&] {
      const OvaArchive archive = pack(before, after);
      for (const char* file : {"one.vmdk", "two.vmdk.gz"}) (void)archive.unpack(file, importer_);
    });
    EXPECT_NE(outcome.text.find(words), std::string::npos) << before << after << outcome.text;
    EXPECT_TRUE(std::filesystem::is_empty(directory_ + "/images"));
  }

  const std::string directory_ = [] {
    std::string name = (std::filesystem::temp_directory_path() / "cierzo-ova-XXXXXX").string();
    return std::string(mkdtemp(name.data()));
  }();
  const ImageImporter importer_{directory_ + "/images", [](const auto&, const auto&) {}};
};

TEST_F(OvaTest, its_settings_and_all_its_disks_are_read) {
  const OvaArchive archive = pack();
  const Appliance& appliance = archive.appliance();
  const OriginalDomain vm = read_original(appliance.xml);
  EXPECT_EQ(vm.name, "My-Box");
  EXPECT_EQ(vm.vcpus, 2);
  EXPECT_EQ(vm.memory_kib, 256U * 1024);
  EXPECT_EQ(vm.interfaces.at(0).mac + " " + vm.interfaces.at(0).network, "00:50:56:ab:00:01 lan");
  EXPECT_TRUE(vm.obstacles.empty() && vm.variables_file.empty());
  EXPECT_EQ(appliance.disks.at(vm.disks.at(0).target).file, "one.vmdk");
  EXPECT_EQ(appliance.disks.at("sdb").bytes, std::uint64_t{2} << 30);
  for (const char* word : {"vmpvscsi", "vmxnet3", "machine=\"pc\""})
    EXPECT_NE(appliance.xml.find(word), std::string::npos) << word;
  const CheckedDisk disk = archive.unpack(appliance.disks.at("hda").file, importer_);
  shell("qemu-img compare -f raw -F vmdk two.raw " + disk.content.file.path());
  EXPECT_FALSE(
      read_original(pack("sed -i s/bios/efi/ a.ovf").appliance().xml).variables_file.empty());
}

TEST_F(OvaTest, it_cannot_name_a_file_of_the_host) {
  for (const std::string href : {"/etc/shadow", "../one.vmdk", "file:one.vmdk"})
    expect_refusal("sed -i 's#one.vmdk#" + href + "#' a.ovf", ":", "a.ovf:3:13: href must be");
  expect_refusal("ln -sf $PWD/good/one.vmdk one.vmdk", ":", "not a regular file");
  expect_refusal("qemu-img create -f qcow2 -F raw -b $PWD/one.raw one.vmdk", ":", "needs the file");
  expect_refusal("qemu-img create -f vmdk -F vmdk -b $PWD/good/one.vmdk one.vmdk", ":",
                 "needs the file");
  expect_refusal("qemu-img create -f vmdk -o subformat=monolithicFlat one.vmdk 1M", ":",
                 "only names other files");
  expect_refusal("sed -i '2i <!DOCTYPE a [<!ENTITY x SYSTEM \"/etc/shadow\">]>' a.ovf", ":",
                 "a DOCTYPE");
}

TEST_F(OvaTest, a_damaged_or_absurd_one_is_refused) {
  expect_refusal(":", "echo >>a.ovf", "\"a.ovf\": its checksum differs");
  expect_refusal(":", "echo >>two.vmdk.gz", "\"two.vmdk.gz\": its checksum differs");
  expect_refusal(":", "sed -i /one.vmdk/d a.mf", "no checksum for it");
  expect_refusal(":", "echo 'MD5(x)= 00' >>a.mf", "a.mf:4:1: expected");
  expect_refusal("extra=./one.vmdk", ":", "twice");
  expect_refusal("truncate -s 100k one.vmdk", ":", "one.vmdk");
  expect_refusal("truncate -s 5M a.ovf", ":", "larger than 4.0 MiB");
  expect_refusal("sed -i s/2^30/2^63/ a.ovf", ":", "at most 64 TiB");
  expect_refusal("sed -i 's/>2</>-2</' a.ovf", ":", "512 CPUs");
  expect_refusal("sed -i 's#/disk/d3#/disk/d1#' a.ovf", ":", "the same file");
}

TEST_F(OvaTest, an_explicit_backing_chain_replaces_that_of_the_headers) {
  shell("qemu-img create -f qcow2 -F raw -b $PWD/one.raw top 2M; truncate -s 2M zeros");
  const auto compare = [&](const std::string& below, const std::string& expected) {
    const StagedFile flat = importer_.flatten(directory_ + "/top", "qcow2", {{below, "raw"}});
    shell("qemu-img compare -f raw -F qcow2 " + expected + " " + flat.path());
  };
  compare(directory_ + "/two.raw", "two.raw");
  compare("", "zeros");
}

TEST_F(OvaTest, imported_disks_become_those_of_the_instance) {
  shell("qemu-img convert -O qcow2 one.raw images/a.qcow2");
  const Disks disks(directory_ + "/images", directory_ + "/state");
  const InstanceName name{"box-server-1"};
  const ImportedDisks imported(directory_ + "/state/disks", name, "0123abcd");
  const ImageImporter beside_disks(imported.staging_directory(), [](const auto&, const auto&) {});
  for (const std::string source : {"one.raw", "two.raw"}) {
    EXPECT_FALSE(imported.has(source));
    std::map<std::string, StagedFile> volumes;
    volumes.emplace("sdb", beside_disks.flatten(directory_ + "/" + source, "raw"));
    imported.store(directory_ + "/images/a.qcow2", volumes, source);
    EXPECT_TRUE(imported.has(source));
  }
  disks.restore(name, {"0123abcd", {{1, {1}}, 1}});
  StartVm start;
  start.instance.name = name;
  start.instance.image = "a.qcow2";
  start.instance.stateful = start.existing_disk = true;
  start.instance.volumes["sdb"] = {.bytes = 1 << 30, .thin = true};
  EXPECT_FALSE(disks.prepare(start, disks.find("a.qcow2")));
  shell("qemu-img compare -f raw -F qcow2 two.raw " + disks.volumes(name).at("sdb"));
  EXPECT_EQ(disks.promised_bytes(), 0U);
  EXPECT_TRUE(disks.retention().list().empty());
}

}  // namespace
}  // namespace cierzo::ova_test
