// The choice of a VM's CPU and machine type, from the hosts' reports to the domain's XML.
#include "resources/scheduler/platforms.hpp"

#include <gtest/gtest.h>

#include "resources/domain_xml/devices/platform.hpp"
#include "resources/domain_xml/domain.hpp"
#include "tests/support/platforms.hpp"

namespace cierzo::test::platforms_test {
namespace {

class Platforms : public testing::Test {
 protected:
  Platforms() {
    newer.name = "newer";
    newer.platform = new_platform();
    older.platform = old_platform();
    vm.name.value = "db";
    vm.mac = "52:54:00:4d:01:0b";
    vm.pinned_machine_version = "7.2";
    input.virtualization = "kvm";
    input.attachments = {{"br0"}};
    input.machine_types["x86_64"] = {"pc-q35-10.0", "pc-q35-7.2", "q35"};
  }
  // Boots the VM on the newer host.
  VmPlatform boot() {
    vm.common_cpu = choose_common_cpu(vm, newer, hosts);
    const VmPlatform made = read_vm_platform(domain_xml(input), [&](const std::string& model) {
      return (model == "Haswell" ? older : newer).platform.cpu.model_features;
    });
    newer.vm_platforms = {{made, {vm.name}}};
    return made;
  }
  std::string obstacle() const { return live_platform_problem(older, vm.name, newer); }

  std::vector<HostView> hosts = std::vector<HostView>(2);
  HostView &newer = hosts[0], &older = hosts[1];
  DomainInput input;
  Instance& vm = input.instance;
};

TEST_F(Platforms, ADefaultVmHasWhatAllHostsOfItsPoolHave) {
  EXPECT_EQ(boot(), (VmPlatform{"kvm", "pc-q35-7.2", false, "Haswell", "aes avx2 pcid"}));
  EXPECT_EQ(obstacle(), "");
  vm.pool = {"newer"};
  EXPECT_EQ(boot().cpu_features, newer.platform.cpu.features);
  EXPECT_EQ(obstacle(), "lacks CPU features of the running VM (avx512f, sha-ni)");
}

TEST_F(Platforms, AHostThatCannotTakeTheVmDoesNotLimitItsCpu) {
  older.platform.vendor = "AMD";
  EXPECT_EQ(boot().cpu_model, "Icelake");
  EXPECT_EQ(obstacle(), "has a CPU of AMD, but the VM has one of Intel");
  older.platform = old_platform();
  older.platform.virtualization = "qemu";
  EXPECT_EQ(boot().cpu_model, "Icelake");
  EXPECT_EQ(obstacle(), "emulates, but the VM uses KVM");
}

TEST_F(Platforms, TheModelIsOneThatEveryHostKnows) {
  newer.platform.known_models = "Icelake";
  EXPECT_EQ(boot(), (VmPlatform{"kvm", "pc-q35-7.2", false, "Icelake", "aes avx2 pcid"}));
}

TEST_F(Platforms, AnUpdateOfEqualHostsCanBeRolling) {
  vm.cpu_model = "host";
  boot();
  older.platform = newer.platform;
  older.platform.cpu.features += " ssbd";
  EXPECT_EQ(obstacle(), "");
  newer.platform.cpu.features += " vmx-ept";
  EXPECT_NE(obstacle(), "");
  newer.platform.libvirt_version = "11.3.0";
  EXPECT_EQ(obstacle(), "");
}

TEST_F(Platforms, AnUnknownPlatformRulesNothingOut) {
  older.platform = {};
  vm.cpu_model = "Icelake";
  vm.machine_version = "10.0";
  EXPECT_EQ(boot().machine_type, "pc-q35-10.0");
  EXPECT_EQ(obstacle() + platform_problem(older, vm), "");
}

TEST_F(Platforms, ATemplateKeepsItsHardwareUntilTheManifestNamesOther) {
  vm.domain_template =
      "<domain type='kvm'><os><type arch='x86_64' machine='pc-q35-10.0'>hvm</type></os><cpu "
      "mode='host-passthrough'/></domain>";
  EXPECT_EQ(boot(), (VmPlatform{"kvm", "pc-q35-10.0", true}));
  EXPECT_EQ(obstacle(), "lacks the machine type pc-q35-10.0");
  vm.machine_version = "7.2";
  vm.cpu_model = "common";
  boot();
  EXPECT_EQ(obstacle(), "");
}

TEST_F(Platforms, APinLastsWhileAHostHasItsVersion) {
  EXPECT_EQ(choose_machine_version("", hosts), "7.2");
  EXPECT_EQ(choose_machine_version("", {newer}), "10.0");
  EXPECT_EQ(choose_machine_version("7.2", {newer}), "7.2");
  EXPECT_EQ(choose_machine_version("10.0", {older}), "7.2");
}

TEST_F(Platforms, OnlyADeclaredMachineVersionKeepsAVmFromAHost) {
  for (const char* version : {"2.12", "11.0"}) {
    vm.pinned_machine_version = version;
    EXPECT_EQ(platform_problem(newer, vm), "");
    EXPECT_EQ(boot().machine_type, "q35");
  }
  vm.machine_version = "10.0";
  EXPECT_EQ(platform_problem(older, vm),
            "lacks the machine type pc-q35-10.0 (its newest machine_version is 7.2)");
}

TEST_F(Platforms, AHostOffersOnlyMigratableFeatures) {
  HostPlatform host;
  read_host_cpu(
      "<c><cpu><mode name='host-model'><model>B</model><vendor>AMD</vendor>"
      "<feature policy='require' name='invtsc'/><feature policy='require' name='aes'/>"
      "<feature policy='disable' name='svm'/></mode><mode name='custom'>"
      "<model usable='no'>B</model><model usable='yes'>A</model></mode></cpu></c>",
      [](const std::string&) { return "fpu svm"; }, host);
  EXPECT_EQ(host, (HostPlatform{.vendor = "AMD",
                                .cpu = {"B", "aes fpu", "fpu svm"},
                                .known_models = "A B",
                                .usable_models = "A"}));
}

TEST_F(Platforms, OnlyWindowsWithSeveralCoresNeedsARestartForQemu10) {
  newer.platform.qemu_version = "7.2.22";  // The VM runs there.
  older.platform.qemu_version = "10.0.2";
  vm.vcpus = 2;
  EXPECT_FALSE(boot().is_multicore);
  EXPECT_EQ(obstacle(), "");
  vm.os = GuestOs::windows;
  EXPECT_TRUE(boot().is_multicore);
  EXPECT_TRUE(obstacle().starts_with("has QEMU 10.0.2, where a VM with several cores"));
  newer.platform.qemu_version = "10.0.1";
  EXPECT_EQ(obstacle(), "");
}

TEST_F(Platforms, AnEmulatedVmDoesNotMissPcommit) {
  older.platform = newer.platform;
  newer.vm_platforms = {{{.has_host_cpu = true}, {vm.name}}};
  newer.platform.cpu.features = "aes pcommit";
  older.platform.cpu.features = "aes sha-ni";
  EXPECT_EQ(obstacle(), "");
  older.platform.cpu.features = "sha-ni";
  EXPECT_TRUE(obstacle().starts_with("has a different CPU"));
}

TEST_F(Platforms, TheTopologyFollowsTheMachineTypeAndNotTheHost) {
  vm.vcpus = 2;
  input.qemu_version = 10'000'002;
  EXPECT_FALSE(boot().is_multicore);
  vm.machine_version = "10.0";
  EXPECT_TRUE(boot().is_multicore);
}

TEST_F(Platforms, AMissingPartOfQemuExcludesOnlyTheVmsThatNeedIt) {
  older.platform.missing_qemu_parts = "rbd usb-bot";
  EXPECT_EQ(platform_problem(older, vm), "");
  vm.disk = Disk::rbd;
  EXPECT_EQ(platform_problem(older, vm), "has a QEMU without rbd, which Ceph disks need");
  vm.volumes[firmware_volume] = {};
  EXPECT_EQ(platform_problem(older, vm), "has a QEMU without usb-bot, which UEFI and TPM need");
}

}  // namespace
}  // namespace cierzo::test::platforms_test
