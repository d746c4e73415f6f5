// Sends checks from the host to servers on the loopback interface, of which some are hostile.
#include "agent/worker/checks/socket_probe.hpp"

#include <gtest/gtest.h>
#include <sched.h>
#include <unistd.h>

#include <array>
#include <future>
#include <thread>

#include "agent/runtime/asio.hpp"
#include "resources/os/socket_address.hpp"
#include "resources/os/subprocess.hpp"
#include "resources/os/unique_fd.hpp"
#include "tests/support/privileges.hpp"

namespace cierzo::socket_probe_test {
namespace {

using namespace std::chrono_literals;

class SocketProbeTest : public ::testing::Test {
 protected:
  using Reply = CheckReply::Kind;

  SocketProbeTest() {
    SocketAddress own = socket_address("127.0.0.1", 0).value();
    EXPECT_EQ(::bind(listener_.get(), own.get(), own.size), 0);
    ::getsockname(listener_.get(), reinterpret_cast<sockaddr*>(&own.storage), &own.size);
    port_ = ntohs(reinterpret_cast<sockaddr_in*>(&own.storage)->sin_port);
  }

  CheckReply send(HostCheck::Kind kind, Duration timeout = 20s) const {
    return send_check_and_wait(
        {{"vm"}, {kind, port_, "/up?x=1"}, "127.0.0.1", timeout},
        [](const std::string&) { return HostRoute{HostRoute::Kind::direct}; });
  }

  // The server sends `head`, and then `endless` until the client has gone.
  CheckReply get(const std::string& head, const std::string& endless = {}, Duration timeout = 20s) {
    ::listen(listener_.get(), 1);
    const std::jthread server([&] {
      const UniqueFd client(::accept(listener_.get(), nullptr, nullptr));
      std::array<char, 2048> request{};
      if (::read(client.get(), request.data(), request.size() - 1) > 0) request_ = request.data();
      for (const std::string* text = &head;
           !text->empty() && ::send(client.get(), text->data(), text->size(), MSG_NOSIGNAL) > 0;) {
        text = &endless;
      }
    });
    return send(HostCheck::Kind::http, timeout);
  }

  const UniqueFd listener_{::socket(AF_INET, SOCK_STREAM, 0)};
  std::uint16_t port_ = 0;
  std::string request_;
};

TEST_F(SocketProbeTest, APortPassesOnlyWhileItListens) {
  EXPECT_EQ(send(HostCheck::Kind::tcp).kind, Reply::failed);
  ::listen(listener_.get(), 1);
  EXPECT_EQ(send(HostCheck::Kind::tcp).kind, Reply::passed);
}

TEST_F(SocketProbeTest, TheFinalStatusDecides) {
  EXPECT_EQ(get("HTTP/1.1 204 No Content\r\n\r\n").kind, Reply::passed);
  EXPECT_TRUE(request_.starts_with(
      "GET /up?x=1 HTTP/1.1\r\nHost: 127.0.0.1:" + std::to_string(port_) + "\r\n"));
  EXPECT_EQ(get("HTTP/1.0 200\nno header\n\n").kind, Reply::passed);
  EXPECT_EQ(get("HTTP/1.1 302 Found\r\nLocation: http://127.0.0.1:1/\r\n\r\n").kind, Reply::passed);
  const CheckReply busy = get("HTTP/1.1 103 Early\r\nLink: a\r\n\r\nHTTP/1.1 503 \x1b[2J\r\n\r\n");
  EXPECT_EQ(busy.kind, Reply::failed);
  EXPECT_TRUE(busy.text.ends_with("/up?x=1 got the status 503")) << busy.text;
  for (const char* other : {"", "SSH-2.0-x\r\n", "HTTP/1.1 2000 OK\r\n", "HTTP/1.1 -20 OK\r\n"})
    EXPECT_EQ(get(other).kind, Reply::failed) << other;
}

TEST_F(SocketProbeTest, AnEndlessResponseIsCutOff) {
  EXPECT_EQ(get("HTTP/1.1 200 OK\r\n\r\n", std::string(4096, 'x')).kind, Reply::passed);
  for (const char* endless : {"xxxxxxxx", "HTTP/1.1 100 Continue\r\n\r\n"})
    EXPECT_TRUE(get(endless, endless).text.ends_with("is not HTTP")) << endless;
}

TEST_F(SocketProbeTest, AServerThatOnlyAcceptsFailsAtTheDeadline) {
  ::listen(listener_.get(), 1);
  const CheckReply reply = send(HostCheck::Kind::http, 100ms);
  EXPECT_EQ(reply.kind, Reply::failed);
  EXPECT_NE(reply.text.find("got no response"), std::string::npos) << reply.text;
}

// The namespace has the route 10.0.0.0/24 to nobody, and a default route through a router there.
TEST_F(SocketProbeTest, SendsOnlyOverADirectRoute) {
  SKIP_WITHOUT_ROOT();
  std::thread([] {
    ASSERT_EQ(::unshare(CLONE_NEWNET), 0);
    const auto result = [](const char* address, HostCheck::Kind kind = HostCheck::Kind::ping) {
      return send_check_and_wait({{"vm"}, {kind, 80}, address, 100ms}).kind;
    };
    EXPECT_EQ(result("10.0.0.2"), Reply::not_sent);
    ASSERT_TRUE(run_program({"ip", "-batch", "-"}, 10s,
                            "link set lo up\nlink add v up type veth peer name w\nlink set w up\n"
                            "address add 10.0.0.1/24 dev v\nroute add default via 10.0.0.254\n"
                            "route add blackhole 10.0.0.3\naddress add fd00::1/64 dev v nodad\n")
                    .ok);
    EXPECT_EQ(find_host_route("10.0.0.2").source, "10.0.0.1");
    for (const auto kind : {HostCheck::Kind::ping, HostCheck::Kind::tcp}) {
      for (const char* silent : {"10.0.0.2", "fd00::2"})
        EXPECT_EQ(result(silent, kind), Reply::no_reply) << silent;
      for (const char* other : {"10.0.0.1", "10.0.0.3", "10.0.0.255", "10.9.0.1", "fd01::1", "x"})
        EXPECT_EQ(result(other, kind), Reply::not_sent) << other;
    }
    for (const char* own : {"127.0.0.1", "::1"}) {
      const auto direct = [](const std::string&) { return HostRoute{HostRoute::Kind::direct}; };
      EXPECT_EQ(send_check_and_wait({{"vm"}, {HostCheck::Kind::ping}, own, 20s}, direct).kind,
                Reply::passed);
    }
  }).join();
}

// The guest is a second network namespace behind the device `port`, and has no open TCP port.
TEST_F(SocketProbeTest, ATraceTellsTheFirewallOfTheHostFromThatOfTheGuest) {
  SKIP_WITHOUT_ROOT();
  std::thread([] {
    ASSERT_EQ(::unshare(CLONE_NEWNET), 0);
    std::promise<pid_t> guest_id;
    std::promise<void> ended;
    const std::jthread guest([&] {
      EXPECT_EQ(::unshare(CLONE_NEWNET), 0);
      guest_id.set_value(::gettid());
      ended.get_future().wait();
    });
    const std::string id = std::to_string(guest_id.get_future().get());
    const std::string in_guest = "nsenter -n -t " + id + " ";
    const auto shell = [](const std::string& script) {
      const ProgramResult result =
          run_program({"sh", "-ec", "PATH=$PATH:/usr/sbin;" + script}, 20s);
      EXPECT_TRUE(result.ok) << script << ": " << result.output;
    };
    const auto configure = [](const std::string& device, const std::string& number) {
      return "sh -ec 'ip link set lo up; ip link set " + device + " up; ip address add 10.0.0." +
             number + "/24 dev " + device + "; ip address add fd00::" + number + "/64 dev " +
             device + " nodad';";
    };
    shell("ip link add port type veth peer name eth0 netns " + id + ";" + configure("port", "1") +
          in_guest + configure("eth0", "2"));
    const auto expect = [&](CheckLoss loss, const std::string& where, const std::string& hook,
                            const std::string& rule, HostCheck::Kind kind, const char* address) {
      shell(where + "nft 'table inet t { chain c { type filter hook " + hook + " priority 0; " +
            "icmpv6 type 133-137 accept; " + rule + "; }; }'");
      boost::asio::io_context io;
      const Duration limit = rule == "drop" ? 200ms : 1s;
      EXPECT_EQ(SocketProbe(io).trace({{"vm"}, {kind, 80}, address, limit, {{"port", "", ""}}}),
                loss)
          << where << hook << " " << rule << " " << address;
      shell(where + "nft delete table inet t");
    };
    for (const char* address : {"10.0.0.2", "fd00::2"}) {
      const auto http = HostCheck::Kind::http, ping = HostCheck::Kind::ping;
      // This resolves the address, so that the short traces need not.
      EXPECT_EQ(send_check_and_wait({{"vm"}, {ping}, address, 20s}).kind, Reply::passed);
      expect(CheckLoss::none, "", "input", "accept", http, address);
      expect(CheckLoss::request, "", "output", "drop", http, address);
      for (const auto kind : {http, ping}) {
        expect(CheckLoss::reply, "", "input", "drop", kind, address);
        expect(CheckLoss::none, in_guest, "input", "drop", kind, address);
      }
    }
    ended.set_value();
  }).join();
}

}  // namespace
}  // namespace cierzo::socket_probe_test
