// Which stored VM each member of a changed manifest is.
#include "resources/desired/identity.hpp"

#include <gtest/gtest.h>

#include "manifests/print.hpp"
#include "resources/backup/rename.hpp"
#include "resources/desired/desired.hpp"
#include "resources/desired/references.hpp"
#include "resources/desired/renaming.hpp"
#include "resources/desired/scaling.hpp"
#include "resources/lab/seats.hpp"
#include "resources/reconciler/diff.hpp"
#include "resources/schema/export/declaration.hpp"
#include "resources/schema/export/validation.hpp"
#include "tests/resources/read.hpp"

namespace cierzo::test::identity_test {
namespace {

// Admits manifests as the leader does.
class Identities : public ::testing::Test {
 protected:
  using Texts = std::vector<std::string>;

  static std::string generic(const std::string& roles, const std::string& title = "kv") {
    return "generic: {" + title + ": {ensure: running, " + roles + "}}";
  }
  static std::string data(const std::string& fields) {
    return generic("n: {image: a, stateful: true, " + fields + "}");
  }

  // Returns the VMs in use as "NAME ADDRESS", or the errors.
  Texts admit(const std::string& text, bool new_disks = false) {
    const Read read = read_manifest(text, "m.yaml");
    if (!read.resource) return read.messages;
    Resource resource = *read.resource;
    const auto type = std::make_shared<const Type>(read.own_type.value());
    Texts errors;
    DesiredResource* before = nullptr;
    for (DesiredResource& desired : cluster_.desired) {
      const ResourceName& name = desired.resource->name;
      if (name != resource.name && name != resource.renamed_from) continue;
      desired = under_new_names(desired, find_rename(*desired.resource, resource, errors));
      resource.former_names = desired.resource->former_names;
      before = &desired;
    }
    IdentityScope scope(cluster_, {{1, {1}}, ++applies_}, salt_);
    errors = assign_identities(resource, *type, before, scope, new_disks);
    if (!errors.empty()) return errors;
    resource.renamed_from = {};
    if (before) (void)carry_over_scaling(*before->resource, resource, *type);
    const DesiredResource after = make_desired(std::make_shared<const Resource>(resource), type);
    if (before && !new_disks) errors = find_replaced_stateful(*before, after, cluster_);
    if (!errors.empty()) return errors;
    last_ = (before ? *before : cluster_.desired.emplace_back()) = after;
    // A catalog import and a restore bring the stored record back.
    EXPECT_EQ(find_record_errors(*last_.resource, *last_.type), std::vector<std::string>{});
    Texts vms;
    for (const Instance& instance : after.instances) {
      vms.push_back(instance.name.value + (instance.address.empty() ? "" : " " + instance.address));
      cluster_.disk_records[instance.name] = {};
    }
    return vms;
  }
  Instance vm(const std::string& name) const {
    const Instance* found = find_by(last_.instances, &Instance::name, InstanceName{name});
    EXPECT_NE(found, nullptr) << name;
    return found ? *found : Instance{};
  }
  void add_unlisted(const std::string& name, const std::string& address) {
    cluster_.recovered.emplace();
    Observed& seen = cluster_.observed.emplace_back();
    seen.name = {name};
    seen.has_local_disk = true;
    seen.presence = address.empty() ? Presence::absent : Presence::present;
    seen.resource = {address.empty() ? "" : "kv"};
    seen.started_with_address = address;
  }

  ClusterState cluster_;
  DesiredResource last_;
  std::string salt_ = "cluster";
  std::uint64_t applies_ = 0;
};

TEST_F(Identities, RemovingInsertingAndReorderingAffectNoOtherVm) {
  for (const char* macs : {"", ", starting_mac_address: '52:54:00:01:00:00'"}) {
    cluster_ = {};
    const auto list = [&](const std::string& ips) {
      return generic("n: {image: a, stateful: true, ips: " + ips + "}" + macs);
    };
    admit(list("10.0.0.11-13"));
    const Instance third = vm("kv-n-3");
    const Resource stored = *last_.resource;
    admit(list("[10.0.0.13, 10.0.0.11, 10.0.0.12]"));
    EXPECT_EQ(*last_.resource, stored);
    EXPECT_EQ(admit(list("[10.0.0.11, 10.0.0.13]")),
              (Texts{"kv-n-1 10.0.0.11", "kv-n-3 10.0.0.13"}));
    EXPECT_EQ(admit(list("[10.0.0.9, 10.0.0.13, 10.0.0.11]")),
              (Texts{"kv-n-1 10.0.0.11", "kv-n-3 10.0.0.13", "kv-n-4 10.0.0.9"}));
    EXPECT_EQ(vm("kv-n-3"), third);
    EXPECT_EQ((std::set{vm("kv-n-1").mac, third.mac, vm("kv-n-4").mac}).size(), 3U);
  }
}

TEST_F(Identities, OnlyTheRemovedMemberItselfGetsItsNameAgain) {
  admit(data("ips: 10.0.0.11-12"));
  const Instance second = vm("kv-n-2");
  admit(data("ips: 10.0.0.11"));
  EXPECT_EQ(admit(data("ips: [10.0.0.11, 10.0.0.13]")).at(1), "kv-n-3 10.0.0.13");
  admit(data("ips: 10.0.0.11-13"));
  EXPECT_EQ(vm("kv-n-2"), second);
  admit(data("ips: [10.0.0.11, 10.0.0.13]"));
  EXPECT_EQ(admit(data("ips: 10.0.0.11-13"), true).at(2), "kv-n-4 10.0.0.12") << "--new-disks";
}

TEST_F(Identities, AMemberThatIsAddedOrReturnsDisplacesNoneInUse) {
  admit(data("ips: 10.0.0.11-13, count: 2"));
  const Texts used{"kv-n-2 10.0.0.12", "kv-n-3 10.0.0.13"};
  EXPECT_EQ(admit(data("ips: 10.0.0.12-13, count: 2")), used);
  EXPECT_EQ(admit(data("ips: 10.0.0.10-13, count: 2")), used);
  EXPECT_EQ(admit(data("ips: 10.0.0.10-13, count: 2")), used);
}

TEST_F(Identities, AnotherAddressOfAStatefulMemberNeedsADecision) {
  admit(data("ips: 10.0.0.11-12"));
  const Instance second = vm("kv-n-2");
  EXPECT_EQ(admit(data("ips: [10.0.0.11, 10.0.0.22]")),
            Texts{"the stateful VM kv-n-2 (10.0.0.12) would be removed, and kv-n-3 (10.0.0.22) "
                  "would not have its disk. To keep the VM and its disk, add `names: {10.0.0.22: "
                  "kv-n-2}` to the role n"});
  EXPECT_EQ(admit(data("ips: [10.0.0.11, 10.0.0.22], names: {10.0.0.22: kv-n-2}")).at(1),
            "kv-n-2 10.0.0.22");
  EXPECT_EQ(vm("kv-n-2").mac, second.mac);
  EXPECT_EQ(vm("kv-n-2").since, second.since);
  EXPECT_EQ(admit(data("ips: 10.0.0.11-12"), true).at(1), "kv-n-3 10.0.0.12");
  EXPECT_NE(vm("kv-n-3").mac, "");
}

TEST_F(Identities, ASingleOrStatelessMemberKeepsItsVmAtAnotherAddress) {
  admit(generic("db: {ip: 10.0.0.1, image: a, stateful: true}, w: [10.0.0.11-12, a]"));
  const Instance first = vm("kv-w-1");
  EXPECT_EQ(admit(generic("db: {ip: 10.0.0.2, image: a, stateful: true}, w: [10.0.0.21-22, a]")),
            (Texts{"kv-db-1 10.0.0.2", "kv-w-1 10.0.0.21", "kv-w-2 10.0.0.22"}));
  admit(generic("w: [10.0.0.11, a]", "other"));
  EXPECT_NE(vm("other-w-1").mac, first.mac) << "kv-w-1 still has the MAC of that address";
}

TEST_F(Identities, AVmKeepsItsNameWhileItKeepsOneOfItsRoles) {
  admit(generic("a: [10.0.0.1, i], b: [10.0.0.1-2, i]"));
  EXPECT_EQ(admit(generic("b: [10.0.0.1-2, i]")), (Texts{"kv-a-1 10.0.0.1", "kv-b-2 10.0.0.2"}));
  EXPECT_EQ(admit(generic("a: [10.0.0.2-3, i], b: [10.0.0.1-2, i]")),
            (Texts{"kv-b-2 10.0.0.2", "kv-a-2 10.0.0.3", "kv-a-1 10.0.0.1"}));
}

TEST_F(Identities, MembersWithoutAnAddressAreKnownByTheirNamesOrTheirOrder) {
  EXPECT_EQ(admit(data("ip: dhcp, count: 3")), (Texts{"kv-n-1", "kv-n-2", "kv-n-3"}));
  const Instance third = vm("kv-n-3");
  EXPECT_EQ(admit(data("ip: dhcp, names: [kv-n-3, kv-n-1]")), (Texts{"kv-n-1", "kv-n-3"}));
  EXPECT_EQ(admit(data("ip: dhcp, count: 3")), (Texts{"kv-n-1", "kv-n-3", "kv-n-4"}));
  EXPECT_EQ(vm("kv-n-3"), third);
  EXPECT_EQ(admit(data("ips: 10.0.0.1-3")).at(1), "kv-n-3 10.0.0.2");
  cluster_ = {};
  salt_ = "another cluster";
  admit(data("ip: dhcp, count: 3"));
  EXPECT_NE(vm("kv-n-3").mac, third.mac);
}

TEST_F(Identities, ARenamedRoleKeepsItsVmsOnlyIfItSaysSo) {
  admit(data("ips: 10.0.0.11-12"));
  const std::string renamed = "m: {image: a, stateful: true, ips: 10.0.0.11-12";
  EXPECT_TRUE(admit(generic(renamed + "}")).at(0).ends_with("add `renamed_from: n` to the role m"));
  const Texts kept{"kv-n-1 10.0.0.11", "kv-n-2 10.0.0.12"};
  EXPECT_EQ(admit(generic(renamed + ", renamed_from: n}")), kept);
  EXPECT_EQ(admit(generic(renamed + "}, n: [10.0.0.20, a]")).at(2), "kv-n-3 10.0.0.20");
}

TEST_F(Identities, ARenamedLabKeepsItsSeatsAndPasswords) {
  const std::string lab = ": {ensure: running, seats: 2, image: a, ips: ";
  const Texts seats = admit("lab: {c" + lab + "10.0.0.1-2}}");
  Resource before = *last_.resource;
  EXPECT_EQ(admit("lab: {d" + lab + "10.0.0.1-2, renamed_from: c}}"), seats);
  Resource after = *last_.resource;
  before.secrets["password_seed"] = after.secrets["password_seed"] = "seed";
  EXPECT_EQ(seat_password(after, "student1"), seat_password(before, "student1"));
  EXPECT_EQ(admit("lab: {c" + lab + "10.0.1.1-2}}").at(0), "c-vm-student1-2 10.0.1.1");
}

TEST_F(Identities, NoResourceTakesTheVmOfAnother) {
  admit(data("ip: 10.0.0.1, name: mail"));
  for (const std::string ensure : {"running", "absent"}) {
    EXPECT_TRUE(
        admit("generic: {x: {ensure: " + ensure + ", n: {ip: 10.0.0.2, image: a, name: mail}}}")
            .at(0)
            .starts_with("n: mail is the name of a VM of kv;"));
  }
}

TEST_F(Identities, BadNamesAreReportedWithTheirPositions) {
  const auto error = [&](const std::string& roles) { return admit(generic(roles)).at(0); };
  const std::map<std::string, std::string> cases{
      {"n: {ips: 10.0.0.1-2, image: a, name: x}", "has 2 VMs but 1 name"},
      {"n: {ips: 10.0.0.1-2, image: a, names: [x, x]}", "duplicate name x"},
      {"n: {ip: 10.0.0.1, image: a, name: ../x}", "a VM's name must consist of"},
      {"n: {ip: 10.0.0.1, image: a, names: {10.0.0.2: x}}", "is not an address of the role"},
      {"m: {ip: 10.0.0.1, image: a, name: x}, n: {ip: 10.0.0.2, image: a, name: x}",
       "two VMs have the name x"},
      {"m: {ip: 10.0.0.1, image: a, name: x}, n: {ip: 10.0.0.1, image: a, name: y}",
       "10.0.0.1 is named both x and y"}};
  for (const auto& [roles, expected] : cases) {
    EXPECT_TRUE(error(roles).starts_with("m.yaml:1:")) << error(roles);
    EXPECT_NE(error(roles).find(expected), std::string::npos) << error(roles);
  }
}

TEST_F(Identities, TheOutputOfGetGivesTheSameVmsHereAndOnANewCluster) {
  admit(data("ips: 10.0.0.11-13"));
  const Texts vms = admit(generic(
      "renamed_from: kv, m: {ips: [10.0.0.13, 10.0.0.11], image: a, renamed_from: n}", "s"));
  const Instance third = vm("kv-n-3");
  const std::string text =
      manifests::print_yaml({export_declaration(*last_.resource, *last_.type)});
  EXPECT_EQ(admit(text), vms);
  cluster_ = {};
  EXPECT_EQ(admit(text), vms);
  EXPECT_EQ(vm("kv-n-3").positions, third.positions);
}

TEST_F(Identities, ADeletedResourceHasNoSuccessors) {
  admit(data("ips: 10.0.0.11-12"));
  const Instance old = vm("kv-n-1");
  auto deleted = std::make_shared<Resource>(*last_.resource);
  deleted->ensure = Ensure::absent;
  cluster_.desired[0].resource = deleted;
  EXPECT_EQ(admit(data("ips: 10.0.0.12")), Texts{"kv-n-1 10.0.0.12"});
  EXPECT_TRUE(is_from_deleted_resource(vm("kv-n-1"), old.since));
}

TEST_F(Identities, ARecoveredClusterFindsTheVmsThatItsCatalogLacks) {
  add_unlisted("kv-n-1", "10.0.0.11");
  add_unlisted("kv-n-3", "10.0.0.13");
  EXPECT_EQ(admit(data("ips: [10.0.0.13, 10.0.0.11]")),
            (Texts{"kv-n-1 10.0.0.11", "kv-n-3 10.0.0.13"}));
  EXPECT_EQ(vm("kv-n-3").since, Incarnation{});

  cluster_ = {};  // The disks of stopped VMs have no addresses.
  for (const char* name : {"kv-n-1", "kv-n-3", "kv-n-4"}) add_unlisted(name, "");
  EXPECT_TRUE(admit(data("ips: 10.0.0.1-3")).at(0).starts_with("n: the hosts have kv-n-4"));
  EXPECT_EQ(admit(data("ips: 10.0.0.1-3, names: [kv-n-1, kv-n-3, kv-n-4]")).size(), 3U);
}

TEST_F(Identities, ARecoveredClusterSeesDisksThatAreOnlyInCephOrAReplica) {
  for (const bool in_ceph : {true, false}) {
    cluster_ = {};
    add_unlisted("kv-n-1", "10.0.0.11");
    HostView& host = cluster_.hosts.emplace_back();
    if (in_ceph) host.pool.disks = {InstanceName{"kv-n-3"}};
    if (!in_ceph) host.replicas.emplace_back().instance = {"kv-n-3"};
    EXPECT_TRUE(admit(data("ips: [10.0.0.11, 10.0.0.13]")).at(0).starts_with("n: the hosts have"));
  }
}

TEST_F(Identities, ARecoveredClusterSeesTheDisksOfARenamedRole) {
  add_unlisted("kv-old-1", "");
  EXPECT_TRUE(admit(data("ip: 10.0.0.11, renamed_from: old"))
                  .at(0)
                  .starts_with("n: the hosts have kv-old-1"));
}

TEST_F(Identities, TheHostsKnowBetterThanARecoveredCatalogWhoHasAnAddress) {
  admit(data("ip: 10.0.0.11"));
  add_unlisted("kv-n-2", "10.0.0.12");
  EXPECT_EQ(admit(data("ip: 10.0.0.12"), true), Texts{"kv-n-2 10.0.0.12"});
}

TEST_F(Identities, ADiskThatARecoveryHasKeptIsAdoptedByALaterApply) {
  admit(data("ip: 10.0.0.11"));
  add_unlisted("kv-n-2", "");
  cluster_.recovered->first_term = {5, {1}};
  cluster_.recovered->settled = {ResourceName{"kv"}};
  admit(data("ips: 10.0.0.11-13"));
  EXPECT_EQ(vm("kv-n-2").since, Incarnation{});
  EXPECT_NE(vm("kv-n-3").since, Incarnation{});
}

TEST_F(Identities, AnEditedImageMovesNoOtherMemberWithoutAnAddress) {
  const auto list = [&](const std::string& images) {
    admit(generic("n: {ip: dhcp, count: " + std::to_string(1 + std::ranges::count(images, ',')) +
                  ", images: [" + images + "]}"));
  };
  list("x, y");
  list("z, x, y");
  list("z, x, y2");
  EXPECT_EQ(vm("kv-n-1").image, "x");
  EXPECT_EQ(vm("kv-n-3").image, "z");
}

TEST_F(Identities, ARestoreFindsTheVmOfEachDisk) {
  admit(data("ips: 10.0.0.11-13"));
  admit(data("ips: [10.0.0.11, 10.0.0.13]"));
  const DesiredResource saved = last_;
  const auto restored = [&](bool is_same_cluster) {
    auto source = std::make_shared<Resource>(*saved.resource);
    match_vm_names_to_target(*source, *last_.resource, is_same_cluster);
    Texts names;
    for (const auto& [from, to] : restored_names(saved, make_desired(source, saved.type)))
      names.push_back(to.value);
    return names;
  };
  admit(data("ips: [10.0.0.11, 10.0.0.13], names: [kv-n-3, kv-n-1]"));
  EXPECT_EQ(restored(true), (Texts{"kv-n-1", "kv-n-3"})) << "the VMs have swapped addresses";
  cluster_ = {};
  admit(data("ips: [10.0.0.13, 10.0.0.11]"));
  EXPECT_EQ(restored(false), (Texts{"kv-n-2", "kv-n-1"}));
}

TEST_F(Identities, TheOldNameOfARoleDoesNotGiveATokenTheResourceOfThatName) {
  const std::string avoiding = "a: {image: a, ips: 10.0.0.1, anti_affinity: [web]}, ";
  ASSERT_EQ(admit(generic(avoiding + "web: {image: a, ips: 10.0.0.2}")).size(), 2U);
  const DesiredResource stored = last_;
  ASSERT_EQ(admit(generic(avoiding + "x: {image: a, ips: 10.0.0.2, renamed_from: web}")).size(),
            2U);
  Texts errors;
  cluster_.desired.front() =
      under_new_names(stored, find_rename(*stored.resource, *last_.resource, errors));
  EXPECT_EQ(find_scope_violations(last_, {Texts{"kv"}, cluster_, {}, {}}),
            Texts{"this token may not refer to the resource web"});
}

}  // namespace
}  // namespace cierzo::test::identity_test
