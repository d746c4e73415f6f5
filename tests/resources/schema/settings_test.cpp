// Changes of single settings, as the resources that their manifests declare.
#include "resources/schema/settings/settings.hpp"

#include <gtest/gtest.h>

#include "manifests/join.hpp"
#include "manifests/print.hpp"
#include "resources/desired/expand.hpp"
#include "tests/resources/read.hpp"

namespace cierzo::test::settings_test {
namespace {

class SingleSettings : public testing::Test {
 protected:
  // Returns the errors.
  std::string store(const std::string& manifest) {
    const Read read = read_manifest(manifest, "m.yaml");
    if (!read.resource) return manifests::join(read.messages, "\n");
    resource_ = *read.resource;
    type_ = read.own_type.value_or(built_in(resource_.type));
    for (auto& [name, role] : resource_.roles) role.slots.front().mac = "52:54:00:00:00:01";
    return {};
  }
  void declare(const std::string& attributes) {
    ASSERT_EQ(store("generic: {a: {ensure: running, " + attributes + "}}"), "");
  }
  std::string set(const SettingTexts& values, const std::string& role = {},
                  const std::set<std::string>& added = {}) {
    const ChangedSettings changed = change_settings(resource_, type_, {{role}, values, added});
    warnings_ = manifests::join(changed.warnings, "\n");
    if (changed.errors.empty()) return store(manifests::print_yaml({changed.declaration}));
    return changed.errors.begin()->first + "|" + changed.errors.begin()->second;
  }
  std::string value(const std::string& role, const std::string& key) const {
    return (role.empty() ? list_resource_settings(resource_)
                         : list_role_settings(resource_, {role}))[key];
  }
  std::vector<std::string> macs() const {
    std::vector<std::string> all;
    for (const Interface& interface : interfaces_of(expand(resource_, type_).at(0)))
      all.push_back(interface.mac);
    return all;
  }

  Resource resource_;
  Type type_;
  std::string warnings_;
};

const std::string one_role = "vm: {ip: 10.0.0.1, image: a, stateful: true, vm_mem: 2G}";
const std::string two_roles = one_role + ", web: {ips: 10.0.0.2-3, image: a}";

TEST_F(SingleSettings, TheOnlyRoleNeedsNoName) {
  declare(one_role);
  EXPECT_EQ(set({{"vm_mem", " 3G "}, {"ip", "10.0.0.9"}, {"pool", "[x, z]"}}), "");
  EXPECT_EQ(value("vm", "vm_mem"), "3 GiB");
  EXPECT_EQ(value("vm", "interfaces.0.ip"), "10.0.0.9");
  EXPECT_EQ(value("vm", "pool"), R"(["x", "z"])");
  EXPECT_EQ(type_.roles.at(0).most, 1);
}

TEST_F(SingleSettings, ARoleKeepsWhatItHasInherited) {
  declare("volumes: {old: {size: 1G}}, cdrom: a.iso, " + two_roles);
  EXPECT_EQ(set({{"volumes.new.size", "2G"}, {"cdrom.0", ""}}, "vm", {"volumes.new"}), "");
  EXPECT_EQ(value("vm", "volumes.old.size"), "1 GiB");
  EXPECT_EQ(value("vm", "volumes.new.size"), "2 GiB");
  EXPECT_EQ(value("vm", "cdrom"), "");
  EXPECT_EQ(value("web", "volumes.new.size"), "");
  EXPECT_EQ(value("web", "cdrom"), "a.iso");
  EXPECT_EQ(set({{"volumes.old.size", "5G"}}, "web", {"volumes.old"}),
            "volumes.old|already exists");
  EXPECT_TRUE(set({{"web.cdrom", ""}}).starts_with("web.cdrom|is set for the whole resource"));
  EXPECT_EQ(set({{"vm_mem", "4G"}}), "");
  EXPECT_EQ(warnings_, "the role vm has its own vm_mem, whose key is vm.vm_mem");
}

TEST_F(SingleSettings, OnlyWhatIsNamedIsRemoved) {
  declare("volumes: {data: {size: 1G}}, cdrom: [a.iso, b.iso, c.iso], " + one_role);
  EXPECT_NE(set({{"volumes.data.size", ""}}).find("size: required"), std::string::npos);
  EXPECT_EQ(set({{"cdrom.0", ""}, {"cdrom.1", ""}, {"volumes.data", ""}}), "");
  EXPECT_EQ(value("vm", "cdrom"), "c.iso");
  EXPECT_TRUE(resource_.volumes.empty());
  EXPECT_EQ(set({{"pool", "[a, b, c, d, e, f, g, h, i, j, k, l]"}}), "");
  EXPECT_EQ(set({{"pool.2", ""}, {"pool.10", ""}}), "");
  EXPECT_EQ(manifests::join(resource_.pool, ""), "abdefghijl");
}

TEST_F(SingleSettings, InterfacesKeepTheirMacAddresses) {
  declare("vm: {ip: dhcp, image: a}");
  const std::string first = macs().at(0);
  // A static interface becomes the main one, whose default is the address of the first.
  EXPECT_EQ(set({{"interfaces.1.ip", "10.0.0.5"}, {"interfaces.2.ip", "10.0.1.5"}}), "");
  const auto three = macs();
  EXPECT_EQ(three.at(0), first);
  EXPECT_EQ(std::set(three.begin(), three.end()).size(), 3U);
  EXPECT_EQ(set({{"interfaces.1", ""}}), "");
  EXPECT_EQ(macs(), (std::vector{first, three.at(2)}));
  EXPECT_EQ(set({{"interfaces.2.ip", "10.0.2.5"}}), "");
  EXPECT_NE(macs().at(2), macs().at(1));
}

TEST_F(SingleSettings, AScheduleReplacesTheOtherKind) {
  declare(two_roles);
  EXPECT_EQ(set({{"backup.repo", "nas"}, {"backup.every", "6h"}, {"backup.keep.last", "3"}}, "vm"),
            "");
  EXPECT_EQ(set({{"backup.every", value("", "backup.every")}, {"backup.at", "02:00"}}), "");
  EXPECT_EQ(value("", "backup.at"), "02:00");
  EXPECT_EQ(set({{"backup.every", "2h"}, {"backup.keep.last", ""}}), "");
  EXPECT_EQ(resource_.backup.value().every, 7200);
  EXPECT_EQ(set({{"backup", ""}}), "");
  EXPECT_FALSE(resource_.backup);
}

TEST_F(SingleSettings, MemoryNeedsAUnit) {
  declare(two_roles);
  EXPECT_EQ(set({{"vm_mem", "16384"}}), "vm_mem|needs a unit, such as 16384M or 16384G");
  for (const std::string key : {"vm.vm_mem", "vm_mem_max"})
    EXPECT_TRUE(set({{key, "'4194304'"}}).starts_with(key + "|needs a unit")) << key;
  EXPECT_EQ(set({{"vm.vm_mem", "1.5G"}, {"vm_mem_max", "4G"}}), "");
  EXPECT_EQ(value("vm", "vm_mem"), "1536 MiB");
}

TEST_F(SingleSettings, OffOrAnEmptyValueRemovesALimit) {
  declare(one_role);
  for (const std::string removal : {"off", ""}) {
    EXPECT_EQ(set({{"network_bandwidth", "100Mbit/s"}}), "");
    EXPECT_EQ(value("vm", "network_bandwidth"), "100 Mbit/s");
    EXPECT_EQ(set({{"network_bandwidth", removal}}), "");
    EXPECT_EQ(value("vm", "network_bandwidth"), "off");
  }
}

TEST_F(SingleSettings, BadInputIsRefusedUnderItsKey) {
  declare(two_roles);
  const SettingTexts bad{{"", "1"},
                         {"vm..ip", "1"},
                         {"vm", ""},
                         {"vm_men", ""},
                         {"image", "b"},
                         {"vm.backup.repo", "nas"},
                         {"ensure", "absent"},
                         {"vm.name", "b"},
                         {"vm.vm_mem.x", "1"},
                         {"pool", "[x"},
                         {"vm.interfaces.2.ip", "dhcp"}};
  for (const auto& [key, text] : bad) EXPECT_TRUE(set({{key, text}}).starts_with(key + "|")) << key;
  EXPECT_EQ(set({{"memory", "2G"}}), "memory|unknown setting; did you mean 'vm_mem'?");
  EXPECT_EQ(set({{"disks", "2"}}), "disks|unknown setting; did you mean 'volumes'?");
  EXPECT_EQ(set({}, "db"), "role|must be one of vm, web");
  EXPECT_NE(set({{"vm_ncpu", "2\n    priority: 5"}}).find("from 1 to 512"), std::string::npos);
}

}  // namespace
}  // namespace cierzo::test::settings_test
