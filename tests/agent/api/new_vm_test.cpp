// POST /v1/instances: its defaults, its choice of an address, and its errors.
#include <gtest/gtest.h>

#include "resources/schema/new_vm/free_addresses.hpp"
#include "tests/agent/api/router_fixture.hpp"
#include "tests/support/source_path.hpp"

namespace cierzo::new_vm_test {
namespace {

using namespace std::chrono_literals;

class NewVmTest : public test::RouterTest {
 protected:
  NewVmTest() {
    config_.types = {source_path("resources/types")};
    addresses_.networks = {{"lan", "10.0.0.0/24", "br0", "10.0.0.1", {"10.0.0.2"}}};
    addresses_.networks[0].range = "10.0.0.1-10.0.0.7";
    addresses_.hosts["10.0.0.3"] = "node1";
    leader_hosts_ = hosts_;
    Report report;
    report.host = HostId{1};
    report.term = test::term;
    report.lease_epoch = 1;
    report.images = {{"debian-13.qcow2", "a"}, {"win.iso", "b"}};
    leader_->handle_report(report);
  }

  void write(std::vector<election::CatalogChange> changes, WriteDone done) override {
    for (const election::CatalogChange& change : changes) {
      catalog_.entries.erase(change.key);
      if (change.value) catalog_.entries[change.key] = *change.value;
    }
    leader_->catalog_changed(catalog_);
    RouterTest::write(std::move(changes), std::move(done));
  }

  // `fields` is JSON with single quotes and without braces. It replaces the defaults.
  static std::string body(std::string fields) {
    std::ranges::replace(fields, '\'', '"');
    api::NewVmRequest request;
    request.set_name("wiki");
    request.set_image("debian-13");
    request.set_ssh_keys("# Mine.\nssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAAWs= ana\r\n");
    request.MergeFrom(std::get<0>(api::from_json<api::NewVmRequest>("{" + fields + "}")));
    return api::to_request_json(request);
  }
  static api::NewVmAnswer accepted(const api::ApiResponse& response) {
    EXPECT_EQ(response.status, 200) << response.body;
    return std::get<0>(api::from_json<api::NewVmAnswer>(response.body));
  }
  api::NewVmAnswer create(const std::string& fields = {}) {
    return accepted(ask("POST", "/v1/instances", body(fields), 10s).value());
  }
  // Returns the field of the first error.
  std::string refused_field(const std::string& fields) {
    const auto before = catalog_.entries;
    const api::ApiResponse response = ask("POST", "/v1/instances", body(fields), 10s).value();
    EXPECT_TRUE(catalog_.entries == before) << fields;
    EXPECT_EQ(response.body.find("SECRET"), std::string::npos) << response.body;
    const auto view = std::get<0>(api::from_json<api::ErrorView>(response.body));
    return view.diagnostics().empty() ? response.body : view.diagnostics(0).field();
  }
  Instance stored() { return leader_->desired().resources().at({"wiki"}).instances.front(); }
};

TEST_F(NewVmTest, ACloudImageGetsTheKeysAndTheFirstUnusedAddress) {
  store(plain("other", "10.0.0.4"));
  const api::NewVmAnswer vm = create();
  EXPECT_EQ(vm.ssh_command(), "ssh debian@10.0.0.5");
  EXPECT_EQ(stored().name.value, vm.instance());
  EXPECT_EQ(stored().address, "10.0.0.5");
  EXPECT_EQ(stored().cloud_init.ssh_keys,
            std::vector<std::string>{"ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAAWs= ana"});
  const std::string applied = ask("PUT", "/v1/manifests/wiki", vm.manifest())->body;
  EXPECT_NE(applied.find("\"unchanged\""), std::string::npos) << applied;
}

TEST_F(NewVmTest, ConcurrentRequestsGetDifferentAddressesUntilTheRangeIsFull) {
  std::multiset<std::string> given;
  for (const std::string name : {"a", "b", "c", "d"}) {
    router_.handle(
        {"POST", "/v1/instances", body("'name': '" + name + "'")},
        [&](const api::ApiResponse& response) { given.insert(accepted(response).address()); });
  }
  executor_.run_until([&] { return given.size() == 4; }, 10s);
  EXPECT_EQ(given, (std::multiset<std::string>{"10.0.0.4", "10.0.0.5", "10.0.0.6", "10.0.0.7"}));
  EXPECT_EQ(refused_field(""), "ip");
}

TEST_F(NewVmTest, TheAddressOfADeletedResourceIsGivenAwayLast) {
  ClusterState cluster;
  cluster.deletions.push_back(
      std::make_shared<Deletion>(Deletion{plain("old", "10.0.0.4").resources.at(0)}));
  EXPECT_EQ(free_addresses(addresses_.networks[0], addresses_, cluster),
            (std::vector<std::string>{"10.0.0.5", "10.0.0.6", "10.0.0.7", "10.0.0.4"}));
}

TEST_F(NewVmTest, AnImageWithoutItsSuffixGetsASuggestion) {
  Report report;
  report.host = HostId{1};
  report.term = test::term;
  report.lease_epoch = 1;
  report.images = {{"mini.qcow2", "a"}};
  leader_->handle_report(report);
  const std::string refusal = ask("POST", "/v1/instances", body("'image': 'mini'"), 10s)->body;
  EXPECT_NE(refusal.find("did you mean 'mini.qcow2'?"), std::string::npos) << refusal;
}

TEST_F(NewVmTest, AnExistingResourceIsNeverChanged) {
  const std::string address = create().address();
  const auto before = catalog_.entries;
  EXPECT_EQ(create().address(), address);
  EXPECT_TRUE(catalog_.entries == before);
  EXPECT_EQ(refused_field("'memory': '2G'"), "name");
  ASSERT_EQ(ask("DELETE", "/v1/resources/wiki")->status, 200);
  EXPECT_EQ(refused_field(""), "name");
}

TEST_F(NewVmTest, OnlyADryRunAcceptsAnImageThatIsStillToBeImported) {
  const api::NewVmAnswer preview = create("'image': 'rocky-9', 'dry_run': true");
  EXPECT_EQ(preview.missing_image(), "rocky-9.qcow2");
  EXPECT_EQ(preview.channel(), "none");
  EXPECT_EQ(preview.plan().changes_size(), 1);
  EXPECT_TRUE(written_.empty());
  EXPECT_EQ(refused_field("'image': 'rocky-9'"), "image");
  EXPECT_EQ(refused_field("'image': 'a.qcow2', 'will_import': true"), "image");
}

TEST_F(NewVmTest, AnOperatorCanUseOnlyTheClustersImages) {
  const auto status_of = [&](const std::string& fields) {
    int status = 0;
    router_.handle({"POST", "/v1/instances", body(fields), {}, {.role = api::Role::operating}},
                   [&](const api::ApiResponse& response) { status = response.status; });
    executor_.run_until([&] { return status != 0; }, 10s);
    return status;
  };
  EXPECT_EQ(status_of("'image': 'rocky-9', 'dry_run': true"), 400);
  EXPECT_EQ(status_of("'image': '/dev/sda', 'will_import': true"), 400);
  EXPECT_EQ(status_of("'name': 'win', 'image': 'win.iso'"), 200);
  EXPECT_EQ(status_of(""), 200);
}

TEST_F(NewVmTest, AnInstallerGetsABlankDiskAndTheUserIsToldItsAddress) {
  const api::NewVmAnswer vm = create("'image': 'win.iso', 'os': 'windows'");
  EXPECT_EQ(stored().image, "blank");
  EXPECT_EQ(stored().cdroms, std::vector<std::string>{"win.iso"});
  EXPECT_EQ(stored().access, GuestAccess::none);
  ASSERT_EQ(vm.notes_size(), 1);
  EXPECT_EQ(vm.notes(0), "give the guest the address 10.0.0.4/24, gateway 10.0.0.1, DNS 10.0.0.2");
}

TEST_F(NewVmTest, OneOfSeveralNetworksMustBeNamedAndUsesDhcpWithoutARange) {
  addresses_.networks.push_back({"wan", "", "br1", "", {}});
  addresses_.networks[1].dhcp_servers = {"192.0.2.1"};
  EXPECT_EQ(refused_field(""), "network");
  EXPECT_EQ(create("'network': 'wan'").address(), "");
  EXPECT_EQ(stored().interfaces.at(0).addressing, Addressing::dhcp);
  EXPECT_EQ(stored().interfaces.at(0).network, "wan");
}

TEST_F(NewVmTest, BadInputNamesItsField) {
  store(plain("other", "10.0.0.4"));
  for (const std::string fields :
       {"'name': 'a: b'", "'name': '-a'", "'image': 'debian13'", "'memory': 'much'",
        "'memory': '16384'", "'cpus': 0", "'disk_size': '1K'", "'network': 'dmz'",
        "'ip': '10.0.0.8-9'", "'ip': '10.0.0.1'", "'ip': '10.0.0.4'", "'ip': '10.9.0.4'",
        "'ip': '', 'vlan': 5", "'vlan': 5000, 'ip': '10.0.0.9'",
        "'firmware': 'bios\\n    disk_mode: shared'", "'drivers': 'none.iso'",
        "'guest_setup': 'magic'", "'ssh_keys': '/etc/shadow'",
        "'ssh_keys': '-----BEGIN OPENSSH PRIVATE KEY-----\\n/SECRET'"}) {
    EXPECT_EQ(refused_field(fields), fields.substr(1, fields.find('\'', 1) - 1)) << fields;
  }
}

}  // namespace
}  // namespace cierzo::new_vm_test
