// Sends mail with libcurl to a fake relay on loopback. tests/system/failover/test_notifications.py
// covers TLS.
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include <thread>

#include "agent/notify/curl_sender.hpp"
#include "monitor/notifications/target.hpp"
#include "resources/os/tcp_socket.hpp"

namespace cierzo::mail_test {
namespace {

// A relay that accepts any password, and refuses a client whose name has no domain.
class Relay {
 public:
  explicit Relay(std::string mechanisms) : mechanisms_(std::move(mechanisms)) {
    EXPECT_EQ(::listen(listener_.get(), 1), 0);
  }

  Outcome deliver() {
    sockaddr_in address{};
    socklen_t size = sizeof address;
    EXPECT_EQ(::getsockname(listener_.get(), reinterpret_cast<sockaddr*>(&address), &size), 0);
    const std::jthread server([this] {
      while (const UniqueFd client{::accept(listener_.get(), nullptr, nullptr)}) serve(client);
    });
    const notify::CurlSender sender;
    Outcome outcome =
        sender.function()({.url = "smtp://127.0.0.1:" + std::to_string(ntohs(address.sin_port)),
                           .user = "ha@example.org",
                           .password = "sesame",
                           .no_tls = true,
                           .from = "ha@example.org",
                           .to = {"ops@example.org"}},
                          {"Subject: test\r\n\r\ntext\r\n", std::chrono::seconds(60)});
    ::shutdown(listener_.get(), SHUT_RDWR);
    return outcome;
  }

  std::vector<std::string> logins;  // The AUTH commands.
  bool needs_full_name = false;

 private:
  void serve(const UniqueFd& client) {
    const auto reply = [&](const std::string& text) {
      ::send(client.get(), (text + "\r\n").data(), text.size() + 2, MSG_NOSIGNAL);
    };
    const auto read_line = [&] {
      std::string line;
      for (char c = 0; c != '\n' && ::recv(client.get(), &c, 1, 0) == 1;) line += c;
      return line;
    };
    reply("220 relay");
    for (std::string line; !(line = read_line()).empty();) {
      if (line.starts_with("EHLO") || line.starts_with("HELO")) {
        const bool is_refused = needs_full_name && !line.contains('.');
        reply(is_refused ? "504 need a full name" : "250-relay\r\n250 AUTH " + mechanisms_);
      } else if (line.starts_with("AUTH")) {
        logins.push_back(line.substr(0, line.size() - 2));
        for (int prompts = line.contains("LOGIN") ? 2 : 1; prompts > 0; --prompts) {
          reply("334 YQ==");
          read_line();
        }
        reply("235 welcome");
      } else if (line.starts_with("DATA")) {
        reply("354 go on");
        while (!line.empty() && line != ".\r\n") line = read_line();
        reply("250 queued");
      } else {
        reply("250 ok");
      }
    }
  }

  const std::string mechanisms_;
  const UniqueFd listener_ = bind_tcp("127.0.0.1", 0, PortReuse::at_once);
};

TEST(Mail, AUserWithADomainLogsInAlthoughTheRelayOffersKerberos) {
  for (const std::string usable : {"LOGIN", "PLAIN", "CRAM-MD5"}) {
    Relay relay((usable == "LOGIN" ? "GSSAPI NTLM " : "GSSAPI ") + usable);
    const Outcome outcome = relay.deliver();
    EXPECT_TRUE(outcome.ok()) << usable << ": " << outcome.text;
    EXPECT_EQ(relay.logins, std::vector{"AUTH " + usable});
  }
}

TEST(Mail, TheHostGreetsWithAFullName) {
  Relay relay("PLAIN");
  relay.needs_full_name = true;
  const Outcome outcome = relay.deliver();
  EXPECT_TRUE(outcome.ok()) << outcome.text;
}

}  // namespace
}  // namespace cierzo::mail_test
