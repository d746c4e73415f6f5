// Tests both ends of a migration tunnel with real sockets, on the loopback interface.
#include "agent/tunnel/socket_tunnel.hpp"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <linux/filter.h>
#include <netinet/in.h>
#include <openssl/ssl.h>

#include <condition_variable>
#include <csignal>
#include <deque>
#include <filesystem>
#include <future>
#include <random>
#include <set>

#include "agent/net/connection_limiter.hpp"
#include "agent/tunnel/relay.hpp"
#include "agent/tunnel/stream.hpp"
#include "resources/os/tcp_socket.hpp"
#include "resources/os/unix_socket.hpp"
#include "tests/support/privileges.hpp"

namespace cierzo::socket_tunnel_test {
namespace {

namespace fs = std::filesystem;
using namespace std::chrono_literals;

const InstanceName web{"web-server-1"};
constexpr HostId source_host{1}, destination_host{2};
constexpr std::size_t mib = 1024 * 1024;
constexpr const char* loopback = "127.0.0.1";

bool becomes(const UniqueFd& socket, short event, std::chrono::milliseconds within = 30s) {
  pollfd entry{socket.get(), event, 0};
  return ::poll(&entry, 1, static_cast<int>(within.count())) == 1;
}
bool gets_closed(const UniqueFd& socket) { return becomes(socket, POLLRDHUP); }

UniqueFd accept_from(const UniqueFd& listener) {
  return UniqueFd(becomes(listener, POLLIN) ? ::accept(listener.get(), nullptr, nullptr) : -1);
}

// Returns no socket if the port is closed.
UniqueFd connect_to(std::uint16_t port, const std::string& from = loopback) {
  UniqueFd socket(::socket(AF_INET, SOCK_STREAM, 0));
  const SocketAddress to = *socket_address(loopback, port), own = *socket_address(from, 0);
  EXPECT_EQ(::bind(socket.get(), own.get(), own.size), 0);
  return ::connect(socket.get(), to.get(), to.size) == 0 ? std::move(socket) : UniqueFd();
}

void send_all(const UniqueFd& socket, const std::string& bytes) {
  EXPECT_EQ(::send(socket.get(), bytes.data(), bytes.size(), 0), std::ssize(bytes));
}

// Returns fewer bytes if the data ends.
std::string receive(const UniqueFd& socket, std::size_t size) {
  std::string bytes(size, '\0');
  std::size_t total = 0;
  while (total < size && becomes(socket, POLLIN)) {
    const ssize_t got = ::recv(socket.get(), bytes.data() + total, size - total, 0);
    if (got <= 0) break;
    total += static_cast<std::size_t>(got);
  }
  return bytes.substr(0, total);
}

std::string noise(std::size_t size) {
  std::string text(size, '\0');
  std::uint32_t state = 1;
  for (char& byte : text) byte = static_cast<char>((state = state * 1664525 + 1013904223) >> 24);
  return text;
}

// Returns this process's TCP sockets that have the local port.
std::set<int> sockets_at(std::uint16_t port) {
  std::set<int> found;
  for (const auto& entry : fs::directory_iterator("/proc/self/fd")) {
    const int socket = std::stoi(entry.path().filename());
    sockaddr_in6 own{};  // The port of an IPv4 address is in the same place.
    socklen_t size = sizeof own;
    ::getsockname(socket, reinterpret_cast<sockaddr*>(&own), &size);
    if (own.sin6_family != AF_UNIX && ntohs(own.sin6_port) == port) found.insert(socket);
  }
  return found;
}

void drop_incoming_packets(int socket) {
  sock_filter drop = BPF_STMT(BPF_RET, 0);
  const sock_fprog program{1, &drop};
  EXPECT_EQ(::setsockopt(socket, SOL_SOCKET, SO_ATTACH_FILTER, &program, sizeof program), 0);
}

// The two ends of one connection through the tunnel.
struct Ends {
  UniqueFd source, destination;

  [[nodiscard]] bool works() const {
    send_all(source, "ping");
    send_all(destination, "pong");
    return receive(destination, 4) == "ping" && receive(source, 4) == "pong";
  }
};

// TCP ports that no other process of this test uses. Tests run in parallel, and some of them close
// a port and then expect it to stay free. A UDP socket on the first port serves as the lock.
struct ReservedPorts {
  ReservedPorts() {
    for (; first < end; first += count) {
      const SocketAddress address = *socket_address(loopback, first);
      if (::bind(lock.get(), address.get(), address.size) == 0) return;
    }
    throw std::runtime_error("other tests have reserved all ports");
  }
  [[nodiscard]] std::uint16_t last() const { return first + count - 1; }

  static constexpr std::uint16_t count = 10, end = 28700;
  std::uint16_t first = 27700;
  UniqueFd lock{::socket(AF_INET, SOCK_DGRAM, 0)};
};

class SocketTunnelTest : public testing::Test, protected LogSink {
 protected:
  SocketTunnelTest() {
    std::signal(SIGPIPE, SIG_IGN);
    EXPECT_TRUE(destination_.admit(source_host, web, ticket_).ok());
  }
  ~SocketTunnelTest() override { fs::remove_all(directory_); }

  SocketTunnelConfig config(const std::string& directory) {
    return {
        directory,
        [this] { return directory_ + "/libvirt-sock"; },
        "",
        ports_.first,
        ports_.last(),
        [this](HostId) { return links_; },
        [](const std::string& name, const std::function<void(std::string)>& found) { found(name); },
        [](HostId) { return std::vector<std::string>{loopback}; },
        [this](std::function<void()> call) {
          const std::lock_guard lock(mutex_);
          posted_.push_back(std::move(call));
          has_posted_.notify_one();
        }};
  }
  void info(const std::string& line) override { logged_ += line; }

  // Acts as the main loop until the condition holds.
  bool run_until(const std::function<bool()>& condition) {
    std::unique_lock lock(mutex_);
    while (!condition()) {
      if (!has_posted_.wait_for(lock, 30s, [&] { return !posted_.empty(); })) return false;
      const std::function<void()> call = std::move(posted_.front());
      posted_.pop_front();
      lock.unlock();
      call();
      lock.lock();
    }
    return true;
  }
  bool logs(const std::string& text) {
    return run_until([&] { return logged_.find(text) != std::string::npos; });
  }

  // Returns the error, or an empty text.
  std::string open(const InstanceName& instance = web) {
    std::optional<std::string> error;
    source_.open(destination_host, instance, ticket_, [&](Outcome outcome, MigrationSockets made) {
      error = outcome.text;
      sockets_ = std::move(made);
    });
    return run_until([&] { return error.has_value(); }) ? *error : "not called";
  }
  Ends connect() { return {connect_unix(sockets_.hypervisor), accept_from(libvirtd_)}; }

  // Takes the destination's port.
  UniqueFd replace_destination() {
    destination_.close(web);
    UniqueFd listener = bind_tcp(loopback, ticket_.port, PortReuse::at_once);
    EXPECT_EQ(::listen(listener.get(), 8), 0);
    return listener;
  }

  const ReservedPorts ports_;
  const std::string directory_ =
      ::mkdtemp((fs::temp_directory_path() / "tunnel-XXXXXX").string().data());
  UniqueFd libvirtd_ = listen_unix(directory_ + "/libvirt-sock");
  std::mutex mutex_;
  std::condition_variable has_posted_;
  std::deque<std::function<void()>> posted_;
  std::string logged_;
  std::vector<std::string> links_{loopback};
  SocketTunnel source_{config(directory_ + "/source"), *this};
  SocketTunnel destination_{config(directory_), *this};
  TunnelTicket ticket_;
  MigrationSockets sockets_;
};

// Each direction has enough data for an update of its traffic key.
TEST_F(SocketTunnelTest, data_arrives_complete_and_each_direction_ends_by_itself) {
  ASSERT_EQ(open(), "");
  const Ends ends = connect();
  const std::string much = noise(20 * mib);
  const auto transfer = [&](const UniqueFd& from, const UniqueFd& to) {
    const std::jthread writer([&] {
      send_all(from, much);
      ::shutdown(from.get(), SHUT_WR);
    });
    return receive(to, much.size() + 1) == much && gets_closed(to);
  };
  EXPECT_TRUE(transfer(ends.source, ends.destination));
  EXPECT_TRUE(transfer(ends.destination, ends.source));
}

// Uneven writes and small reads cause partial writes at every stage, also during key updates.
TEST_F(SocketTunnelTest, concurrent_streams_in_both_directions_keep_every_byte) {
  ASSERT_EQ(open(), "");
  const Ends all[] = {connect(), connect(), connect()};
  const std::string much = noise(35 * mib);
  std::vector<std::jthread> threads;
  const auto transfer = [&](const UniqueFd& from, const UniqueFd& to) {
    const std::size_t first = threads.size() + 1;  // No two streams have the same content.
    const auto in_pieces = [&much, first](unsigned bits_max, const auto& take) {
      std::minstd_rand random(first);
      for (std::size_t at = first, size = 0; at < much.size(); at += size) {
        const std::size_t size_max = std::size_t{2} << random() % bits_max;
        size = 1 + random() % size_max;
        take(much.substr(at, size));
      }
    };
    threads.emplace_back([&from, in_pieces] {
      in_pieces(20, [&](const std::string& piece) { send_all(from, piece); });
      ::shutdown(from.get(), SHUT_WR);
    });
    threads.emplace_back([&to, in_pieces] {
      int damaged = 0;
      in_pieces(16,
                [&](const std::string& piece) { damaged += receive(to, piece.size()) != piece; });
      EXPECT_EQ(damaged, 0);
      EXPECT_EQ(receive(to, 1), "");
    });
  };
  for (const Ends& ends : all) {
    transfer(ends.source, ends.destination);
    transfer(ends.destination, ends.source);
  }
}

TEST_F(SocketTunnelTest, each_socket_leads_to_its_counterpart) {
  const MigrationSockets there = migration_sockets(directory_, web);
  const UniqueFd memory = listen_unix(there.memory), disks = listen_unix(there.disks);
  ASSERT_EQ(open(), "");
  std::vector<Ends> all;
  all.push_back(connect());
  all.push_back({connect_unix(sockets_.memory), accept_from(memory)});
  for (int disk = 0; disk < 18; ++disk)  // The root disk, the firmware and 16 volumes.
    all.push_back({connect_unix(sockets_.disks), accept_from(disks)});
  for (const Ends& ends : all) EXPECT_TRUE(ends.works());
  // Only root may reach the other host's hypervisor.
  EXPECT_EQ(fs::status(sockets_.hypervisor).permissions(), fs::perms(0600));
}

TEST_F(SocketTunnelTest, a_slow_reader_holds_back_its_writer_and_no_other) {
  ASSERT_EQ(open(), "");
  const Ends ends = connect();
  const std::string block = noise(4096);
  std::size_t sent = 0;
  for (; becomes(ends.source, POLLOUT, 300ms); sent += block.size()) {
    send_all(ends.source, block);
    ASSERT_LT(sent, 64 * mib) << "the kernel's buffers are smaller";
  }
  EXPECT_TRUE(connect().works());
  EXPECT_EQ(receive(ends.destination, sent).size(), sent);
}

TEST_F(SocketTunnelTest, a_frozen_process_loses_its_connection_and_an_idle_one_keeps_it) {
  static_assert(tunnel::unread_timeout > tunnel::silence_timeout);
  ASSERT_EQ(open(), "");
  const Ends idle = connect(), asked = connect(), frozen = connect();
  send_all(asked.source, "request");
  // A full receive window must not count as silence.
  while (becomes(frozen.source, POLLOUT, 300ms)) send_all(frozen.source, noise(4096));
  EXPECT_TRUE(gets_closed(asked.source) && gets_closed(frozen.source));
  EXPECT_TRUE(logs("the hypervisor on this host stopped reading"));
  EXPECT_TRUE(idle.works());
}

TEST_F(SocketTunnelTest, a_host_that_falls_silent_loses_the_tunnel) {
  const UniqueFd listener = replace_destination();
  const tunnel::TlsKey key(ticket_.key.reveal());
  const auto silent = std::async(std::launch::async, [&] {
    UniqueFd socket = accept_from(listener);
    ::fcntl(socket.get(), F_SETFL, O_NONBLOCK);
    tunnel::TlsConnection made(std::move(socket), key, tunnel::TlsConnection::Side::server);
    for (pollfd entry = made.interest(); !made.shake_hands();) ::poll(&entry, 1, -1);
    return made;
  });
  ASSERT_EQ(open(), "");
  EXPECT_TRUE(gets_closed(connect_unix(sockets_.memory)));
  EXPECT_TRUE(logs("no response for 5 s"));
}

TEST_F(SocketTunnelTest, one_blackholed_stream_ends_the_tunnel_at_both_ends_even_if_it_is_idle) {
  SKIP_WITHOUT_ROOT();  // Some kernels let only root filter a TCP socket.
  ASSERT_EQ(open(), "");
  const Ends healthy = connect();
  const std::set<int> spared = sockets_at(ticket_.port);
  const Ends swallowed = connect();
  for (const int socket : sockets_at(ticket_.port))
    if (!spared.contains(socket)) drop_incoming_packets(socket);
  EXPECT_TRUE(healthy.works());
  EXPECT_TRUE(gets_closed(swallowed.source) && gets_closed(swallowed.destination));
  EXPECT_TRUE(logs("one of its connections had no response for 5 s"));
}

TEST_F(SocketTunnelTest, a_stream_that_cannot_connect_ends_the_tunnel) {
  SKIP_WITHOUT_ROOT();  // Some kernels let only root filter a TCP socket.
  const std::set<int> listeners = sockets_at(ticket_.port);
  ASSERT_EQ(open(), "");
  for (const int socket : listeners) drop_incoming_packets(socket);
  EXPECT_TRUE(gets_closed(connect_unix(sockets_.memory)));
  EXPECT_TRUE(logs("one of its connections had no response for 5 s"));
}

TEST_F(SocketTunnelTest, the_key_of_an_earlier_migration_is_refused) {
  const Secret earlier = ticket_.key;
  ASSERT_TRUE(destination_.admit(source_host, web, ticket_).ok());
  const Secret current = std::exchange(ticket_.key, earlier);
  EXPECT_NE(open(), "");
  ticket_.key = current;
  EXPECT_EQ(open(), "");
}

TEST_F(SocketTunnelTest, a_destination_with_a_certificate_instead_of_the_key_is_refused) {
  const UniqueFd listener = replace_destination();
  const std::jthread impostor([&] {
    const std::shared_ptr<EVP_PKEY> key(EVP_PKEY_Q_keygen(nullptr, nullptr, "ED25519"),
                                        EVP_PKEY_free);
    const std::shared_ptr<X509> certificate(X509_new(), X509_free);
    X509_gmtime_adj(X509_getm_notBefore(certificate.get()), 0);
    X509_gmtime_adj(X509_getm_notAfter(certificate.get()), 60);
    X509_set_pubkey(certificate.get(), key.get());
    X509_sign(certificate.get(), key.get(), nullptr);
    const std::shared_ptr<SSL_CTX> context(SSL_CTX_new(TLS_method()), SSL_CTX_free);
    const std::shared_ptr<SSL> ssl(SSL_new(context.get()), SSL_free);
    SSL_use_cert_and_key(ssl.get(), certificate.get(), key.get(), nullptr, 1);
    const UniqueFd socket = accept_from(listener);
    SSL_set_fd(ssl.get(), socket.get());
    SSL_accept(ssl.get());
  });
  const std::string error = open();
  EXPECT_NE(error.find("does not have the key"), std::string::npos) << error;
}

TEST_F(SocketTunnelTest, strangers_neither_enter_nor_block_a_migration) {
  std::vector<UniqueFd> idle;
  while (idle.size() < 3 * ConnectionLimiter::unauthenticated_max)
    idle.push_back(connect_to(ticket_.port));
  const UniqueFd talker = connect_to(ticket_.port);
  send_all(talker, noise(1000));
  EXPECT_TRUE(gets_closed(talker));
  EXPECT_TRUE(becomes(idle.front(), POLLRDHUP, ConnectionLimiter::authentication_timeout / 2));
  ASSERT_EQ(open(), "");
  EXPECT_FALSE(becomes(libvirtd_, POLLIN, 0ms));
  EXPECT_TRUE(connect().works());
  EXPECT_EQ(logged_, "");
}

TEST_F(SocketTunnelTest, strangers_with_many_addresses_do_not_displace_a_handshake_of_the_source) {
  const UniqueFd of_source = connect_to(ticket_.port);
  std::vector<UniqueFd> idle;
  while (idle.size() < 2 * ConnectionLimiter::unauthenticated_max)
    idle.push_back(connect_to(ticket_.port, "127.0.1." + std::to_string(idle.size())));
  ASSERT_EQ(open(), "");
  EXPECT_FALSE(becomes(of_source, POLLRDHUP, 0ms));
}

TEST_F(SocketTunnelTest, a_port_that_the_source_did_not_reach_is_passed_over) {
  const std::uint16_t unreached = ticket_.port;
  ASSERT_TRUE(destination_.admit(source_host, web, ticket_).ok());
  EXPECT_NE(ticket_.port, unreached);
}

TEST_F(SocketTunnelTest, each_link_is_tried_and_named_if_none_works) {
  SocketTunnelConfig only_last = config(directory_);
  only_last.address = "127.0.0.3";
  SocketTunnel destination(only_last, *this);
  ASSERT_TRUE(destination.admit(source_host, web, ticket_).ok());
  links_ = {"nowhere.invalid", "127.0.0.2"};
  const std::string error = open();
  for (const std::string& link : links_) EXPECT_NE(error.find(link), std::string::npos) << error;
  links_.push_back(only_last.address);
  ASSERT_EQ(open(), "");
  EXPECT_TRUE(connect().works());
}

TEST_F(SocketTunnelTest, close_ends_all_connections_and_removes_the_sockets_and_the_port) {
  ASSERT_EQ(open(), "");
  const Ends ends = connect();
  source_.close(web);
  EXPECT_TRUE(gets_closed(ends.source) && gets_closed(ends.destination));
  EXPECT_TRUE(fs::is_empty(directory_ + "/source"));
  destination_.close(web);
  EXPECT_FALSE(connect_to(ticket_.port));
  EXPECT_NE(open().find("127.0.0.1 port " + std::to_string(ticket_.port)), std::string::npos);
}

TEST_F(SocketTunnelTest, a_removed_host_loses_its_tunnel) {
  ASSERT_EQ(open(), "");
  const Ends ends = connect();
  destination_.disconnect(HostId{3});
  EXPECT_TRUE(ends.works());
  destination_.disconnect(source_host);
  EXPECT_TRUE(gets_closed(ends.source) && gets_closed(ends.destination));
}

TEST_F(SocketTunnelTest, a_missing_libvirtd_is_logged) {
  libvirtd_ = {};
  ASSERT_EQ(open(), "");
  EXPECT_TRUE(gets_closed(connect_unix(sockets_.hypervisor)));
  EXPECT_TRUE(logs("libvirt-sock"));
}

TEST_F(SocketTunnelTest, each_migration_needs_a_free_port) {
  TunnelTicket second;
  ASSERT_TRUE(destination_.admit(source_host, {"web-server-2"}, second).ok());
  EXPECT_NE(second.port, ticket_.port);
  SocketTunnelConfig narrow = config(directory_);
  narrow.first_port = narrow.last_port = ticket_.port;
  const Outcome outcome = SocketTunnel(narrow, *this).admit(source_host, web, second);
  EXPECT_NE(outcome.text.find("extend replication.ports"), std::string::npos);
}

TEST_F(SocketTunnelTest, stale_sockets_are_replaced) {
  fs::create_directory(directory_ + "/source");
  (void)listen_unix(migration_sockets(directory_ + "/source", web).hypervisor);
  ASSERT_EQ(open(), "");
  EXPECT_TRUE(connect().works());
}

TEST_F(SocketTunnelTest, a_socket_path_that_is_too_long_is_reported) {
  EXPECT_TRUE(open({std::string(150, 'x')}).ends_with("the name is too long"));
}

}  // namespace
}  // namespace cierzo::socket_tunnel_test
