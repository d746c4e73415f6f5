// What a host believes about the DHCP lease of a guest that may be hostile.
#include "resources/filter/lease_tracker.hpp"

#include <gtest/gtest.h>

#include "resources/common/ipv4.hpp"
#include "resources/guest/qemu_agent_protocol.hpp"

namespace cierzo::lease_tracker_test {
namespace {

using namespace std::chrono_literals;
using namespace std::string_literals;

constexpr char dhcp_request = 3, dhcp_offer = 2, dhcp_ack = 5, dhcp_nak = 6, dhcp_release = 7;

struct DhcpFrame {
  char type = dhcp_ack;
  std::string address = "10.0.0.50", source = "10.0.0.2", transaction = "abcd";
  std::string options = "\x33\x04\0\0\0\x3c"s;  // A lease of 60 s.

  [[nodiscard]] std::string bytes() const {
    const auto packed = [](const std::string& text) {
      std::string four;
      for (int shift = 24; shift >= 0; shift -= 8)
        four += static_cast<char>(parse_ipv4(text).value() >> shift);
      return four;
    };
    std::string body(236, '\0');
    body[0] = type == dhcp_request || type == dhcp_release ? '\1' : '\2';
    body.replace(4, 4, transaction).replace(16, 4, packed(address));
    body += "\x63\x82\x53\x63\0\x35\x01"s + type + options + "\xff";
    std::string ip(28, '\0');
    ip[0] = 0x45;
    ip[2] = static_cast<char>((28 + body.size()) >> 8);
    ip[3] = static_cast<char>(28 + body.size());
    return std::string(14, '\0') + ip.replace(12, 4, packed(source)) + body;
  }
};

class LeaseTrackerTest : public testing::Test {
 protected:
  // Returns the address that counts after the reply, if no other system answers for it.
  std::string lease_after(const DhcpFrame& reply, const DhcpFrame& request = {dhcp_request}) {
    tracker_.handle_dhcp_request(request.bytes());
    tracker_.handle_dhcp_reply(reply.bytes(), now_);
    tracker_.record_conflict_check(reply.address, "", now_);
    return address();
  }
  [[nodiscard]] std::string address() const { return tracker_.state().lease.address; }

  Time now_ = 100s;
  LeaseTracker tracker_{{"52:54:00:00:00:01", {"10.0.0.2"}, "10.0.0.0/24", "10.0.0.1"}};
};

TEST_F(LeaseTrackerTest, OnlyThePermittedServersAnswerToTheGuestsRequestCounts) {
  EXPECT_EQ(lease_after({dhcp_offer}), "");
  EXPECT_EQ(lease_after({.source = "10.0.0.66"}), "");
  EXPECT_EQ(lease_after({.transaction = "else"}), "");
  tracker_.handle_dhcp_request(DhcpFrame{}.bytes());  // The guest sends itself a reply.
  EXPECT_FALSE(tracker_.unchecked());
  EXPECT_EQ(lease_after({}), "10.0.0.50");
}

TEST_F(LeaseTrackerTest, AReplyThatIsNotIpv4DoesNotCount) {
  std::string reply = DhcpFrame{}.bytes();
  reply[14] = 0x55;  // Version 5, which no rule of the packet filter for DHCP matches.
  tracker_.handle_dhcp_request(DhcpFrame{dhcp_request}.bytes());
  tracker_.handle_dhcp_reply(reply, now_);
  EXPECT_FALSE(tracker_.unchecked());
}

TEST_F(LeaseTrackerTest, TheAddressOfAnotherSystemIsRefused) {
  for (const char* other : {"10.0.0.1", "10.0.0.2", "10.1.0.5", "224.0.0.1"})
    EXPECT_EQ(lease_after({.address = other}), "");
  EXPECT_EQ(lease_after({}, {.type = dhcp_request, .options = "\x3d\x07\x01\x52\x54\0\0\0\x02"s}),
            "");
  tracker_.handle_dhcp_request(DhcpFrame{dhcp_request}.bytes());
  tracker_.handle_dhcp_reply(DhcpFrame{}.bytes(), now_);
  EXPECT_EQ(address(), "") << "it has not been checked yet";
  tracker_.record_conflict_check("10.0.0.50", "02:00:00:00:00:09", now_);
  EXPECT_EQ(address(), "");
  EXPECT_NE(tracker_.state().problem.find("in use by 02:00:00:00:00:09"), std::string::npos);
  EXPECT_EQ(lease_after({}, {.type = dhcp_request, .options = "\x3d\x07\x01\x52\x54\0\0\0\x01"s}),
            "10.0.0.50");
  EXPECT_EQ(tracker_.state().problem, "");
}

TEST_F(LeaseTrackerTest, ALeaseExpiresUnlessItIsRenewed) {
  lease_after({});
  now_ += 30s;
  lease_after({});
  tracker_.expire(now_ + 59s);
  EXPECT_EQ(address(), "10.0.0.50");
  tracker_.expire(now_ + 60s);
  EXPECT_EQ(address(), "");
  EXPECT_TRUE(tracker_.state().lease_ended);
}

TEST_F(LeaseTrackerTest, AnythingThatTheServerMayTakeForAReleaseEndsTheLease) {
  std::string fragment = DhcpFrame{dhcp_request}.bytes();
  fragment[20] = 0x20;
  for (const std::string& frame :
       {DhcpFrame{dhcp_release}.bytes(), fragment,
        DhcpFrame{.type = dhcp_request, .options = "\x35\x01\x07"}.bytes()}) {
    ASSERT_EQ(lease_after({}), "10.0.0.50");
    tracker_.handle_dhcp_request(frame);
    EXPECT_EQ(address(), "");
  }
  lease_after({});
  EXPECT_EQ(lease_after({dhcp_nak}), "");
}

TEST_F(LeaseTrackerTest, AnAdoptedLeaseCountsAtOnceAndReplacesNoOther) {
  tracker_.adopt({"10.0.0.60", 60}, now_);
  EXPECT_EQ(address(), "10.0.0.60");
  tracker_.record_conflict_check("10.0.0.60", "its host", now_);
  EXPECT_EQ(address(), "");
  lease_after({});
  tracker_.adopt({"10.0.0.60", 60}, now_);
  EXPECT_EQ(address(), "10.0.0.50");
}

TEST_F(LeaseTrackerTest, ATruncatedReplyIsIgnored) {
  tracker_.handle_dhcp_request(DhcpFrame{dhcp_request}.bytes());
  const std::string whole = DhcpFrame{}.bytes();
  for (std::size_t size = 0; size < whole.size(); ++size)
    tracker_.handle_dhcp_reply(whole.substr(0, size), now_);
  EXPECT_FALSE(tracker_.unchecked());
}

TEST(ClaimedAddresses, OnlyUsableAddressesOfTheGuestAgentAreKept) {
  const auto read = read_interface_addresses(R"({"return": [7, {"hardware-address": 1},
      {"hardware-address": "52:54:00:AA:00:01", "ip-addresses": [{"ip-address": "10.0.0.5"},
       {"ip-address": "fe80::1"}, {"ip-address": "\u001b[2J"}, {"ip-address": "FD00::5"}, []]}]})");
  EXPECT_EQ(read, (ClaimedAddresses{{"52:54:00:aa:00:01", {"10.0.0.5", "fd00::5"}}}));
  EXPECT_FALSE(read_interface_addresses("[1"));
}

}  // namespace
}  // namespace cierzo::lease_tracker_test
