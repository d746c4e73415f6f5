// Tests the routes of guest networks, and what a host makes of the stored ones.
#include "agent/cluster/networks.hpp"

#include "tests/agent/api/router_fixture.hpp"

namespace cierzo::networks_test {
namespace {

NetworkConfig lan() {
  NetworkConfig network{"lan", "10.0.0.0/24", "br0", "10.0.0.1", {"10.0.0.2"}};
  network.of_cluster = true;
  return network;
}

class GuestNetworks : public test::RouterTest {
 protected:
  GuestNetworks() { config_.networks = {lan()}; }

  void write(std::vector<election::CatalogChange> changes, WriteDone done) override {
    apply(catalog_, {false, {}, {}, changes});
    RouterTest::write(std::move(changes), std::move(done));
  }

  api::NetworksView list() {
    return std::get<api::NetworksView>(
        api::from_json<api::NetworksView>(ask("GET", "/v1/networks")->body));
  }

  // Returns the errors of the request, one on each line.
  std::string put(api::NetworkRow row, const std::string& changes) {
    row.MergeFrom(std::get<api::NetworkRow>(api::from_json<api::NetworkRow>(changes)));
    const auto response = ask("PUT", "/v1/networks/" + row.name(), api::to_request_json(row));
    if (response->status == 200) return "accepted";
    const auto view = std::get<api::ErrorView>(api::from_json<api::ErrorView>(response->body));
    std::string text;
    for (const auto& diagnostic : view.diagnostics())
      text += diagnostic.field() + ": " + diagnostic.message() + "\n";
    return text;
  }
  std::string set(const std::string& changes) { return put(list().networks(0), changes); }

  void declare_vm(Ensure ensure) {
    Declarations request = plain("shop", "10.0.0.200");
    request.resources[0].ensure = ensure;
    store(request);
  }
};

TEST_F(GuestNetworks, BadInputIsRefusedByField) {
  EXPECT_EQ(
      set(R"({"bridge": "../x", "vlan": 5000, "range": "10.0.1.5-9", "dns": ["127.0.0.53"]})"),
      "bridge: must be the name of a bridge of the hosts, such as br0\n"
      "vlan: must be between 1 and 4094\n"
      "range: must lie in 10.0.0.0/24\n"
      "dns: 127.0.0.53 is a loopback address, so each guest asks itself\n");
  EXPECT_EQ(put({}, R"({"name": "b", "bridge": "br1", "cidr": "10.0.0.0/24"})"),
            "cidr: is already used by the network lan\n");
  EXPECT_EQ(put({}, R"({"name": "lan", "bridge": "br1"})"),
            "name: the network lan already exists\n");
  EXPECT_EQ(set(R"({"vlan": 20, "dry_run": true})"), "accepted");
  EXPECT_TRUE(written_.empty());
}

TEST_F(GuestNetworks, AChangeCanBeRepeatedButOverwritesNoOther) {
  const api::NetworkRow read = list().networks(0);
  EXPECT_EQ(put(read, R"({"range": "10.0.0.5-9"})"), "accepted");
  EXPECT_EQ(put(read, R"({"range": "10.0.0.5-9"})"), "accepted");
  EXPECT_EQ(put(read, R"({"vlan": 20})"),
            "revision: another request has changed the network lan\n");
  EXPECT_EQ(written_.size(), 1U);
  EXPECT_EQ(list().networks(0).range(), "10.0.0.5-10.0.0.9");
  EXPECT_EQ(list().networks(0).pending_hosts_size(), 1);
}

TEST_F(GuestNetworks, NoChangeTakesTheNetworkOfAVmAway) {
  declare_vm(Ensure::running);
  EXPECT_EQ(list().networks(0).vm_count(), 1U);
  EXPECT_EQ(set(R"({"gateway": "10.0.0.200"})"),
            "gateway: shop-app-1 has 10.0.0.200, which then is the gateway of the network lan\n");
  EXPECT_TRUE(set(R"({"cidr": "10.0.0.0/25"})").starts_with("cidr: shop-app-1 has 10.0.0.200"));
  EXPECT_TRUE(set(R"({"vlan": 20})").starts_with("vlan: shop-app-1"));
  EXPECT_EQ(set(R"({"bridge": "br1"})"),
            "bridge: shop-app-1 is attached to br0; stop its resource first\n");
  EXPECT_EQ(set(R"({"cidr": "10.0.0.0/16"})"), "accepted");
  declare_vm(Ensure::stopped);
  EXPECT_EQ(put({}, R"({"name": "part", "bridge": "br0", "cidr": "10.0.0.128/25"})"),
            "cidr: shop-app-1 has 10.0.0.200, and would move from the network lan to part\n");
  EXPECT_EQ(set(R"({"vlan": 20})"), "accepted");
  EXPECT_EQ(ask("DELETE", "/v1/networks/lan")->status, 409);
}

TEST_F(GuestNetworks, AVmThatServesDhcpGetsAWarningInEitherOrder) {
  api::NetworkRow row = list().networks(0);
  row.add_dhcp_servers("10.0.0.200");
  addresses_.networks = {network_of_row(row)};
  const std::string warning = "shop-app-1 has 10.0.0.200, the address of a DHCP server";
  std::string body =
      ask("POST", "/v1/plan", api::to_json(to_request(plain("shop", "10.0.0.200"))))->body;
  EXPECT_NE(body.find(warning), std::string::npos) << body;
  declare_vm(Ensure::running);
  body = ask("PUT", "/v1/networks/lan", api::to_request_json(row))->body;
  EXPECT_NE(body.find(warning), std::string::npos) << body;
}

TEST_F(GuestNetworks, ARemovedNetworkDoesNotReturnFromTheFile) {
  EXPECT_EQ(ask("DELETE", "/v1/networks/lan")->status, 200);
  EXPECT_TRUE(list().networks().empty());
}

TEST_F(GuestNetworks, AHostKeepsItsOwnBridgeAndItsOwnNetworks) {
  ASSERT_EQ(set(R"({"gateway": "10.0.0.254"})"), "accepted");
  const auto networks = networks_in_force(
      stored_networks(catalog_), {{"lan", "", "vmbr0", "", {}}, {"own", "", "br9", "", {}}});
  ASSERT_EQ(networks.size(), 2U);
  EXPECT_EQ(networks[0].bridge + " " + networks[0].gateway, "vmbr0 10.0.0.254");
}

TEST(NetworkDisruption, AVmWithDhcpKeepsItsServersAndItsLease) {
  const NetworkUser user{"a-n-1", {.addressing = Addressing::dhcp}, "10.0.0.200"};
  NetworkConfig served = lan(), other{"wan", "", "br1", "", {}};
  served.dhcp_servers = other.dhcp_servers = {"10.0.0.2"};
  const auto key = [&](const std::vector<NetworkConfig>& after) {
    return find_disruption(user, {{served}, {}, {}}, {after, {}, {}}).value_or(NetworkError{}).key;
  };
  EXPECT_EQ(key({lan()}), "dhcp_servers");
  EXPECT_EQ(key({served, other}), "dhcp_servers");
  NetworkConfig changed = served;
  changed.dhcp_servers = {"10.0.0.3"};
  EXPECT_EQ(key({changed}), "");
  changed.cidr = "10.0.0.0/25";
  EXPECT_EQ(key({changed}), "cidr");
}

}  // namespace
}  // namespace cierzo::networks_test
