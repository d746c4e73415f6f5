// Tests both ends of a migration tunnel with real sockets and a fake network.
#include "agent/worker/socket_tunnel.hpp"

#include <gtest/gtest.h>

#include <filesystem>
#include <optional>

#include "agent/runtime/asio.hpp"
#include "tests/agent/net/transport_fixture.hpp"

namespace cierzo {
namespace {

namespace fs = std::filesystem;
using namespace std::chrono_literals;
using Local = asio::local::stream_protocol;

const InstanceName web{"web-server-1"};
constexpr HostId source_host{1}, destination_host{2}, stranger_host{3};

// A client of a socket. It reads only after read() is called.
struct Client {
  explicit Client(asio::io_context& io) : socket(io) {}
  void read() {
    reading = true;
    socket.async_read_some(asio::mutable_buffer(buffer.data(), buffer.size()),
                           [this](boost::system::error_code error, std::size_t size) {
                             got.append(buffer.data(), size);
                             if (error) {
                               over = true;
                               clean = error == asio::error::eof;
                             } else {
                               read();
                             }
                           });
  }
  void write(std::string text, bool then_end = false) {
    left = std::move(text);
    ends = then_end;
    write_on();
  }
  void write_on() {
    if (left.empty()) {
      boost::system::error_code ignored;
      if (ends) socket.shutdown(Local::socket::shutdown_send, ignored);
      return;
    }
    socket.async_write_some(asio::const_buffer(left.data(), left.size()),
                            [this](boost::system::error_code error, std::size_t size) {
                              left.erase(0, size);
                              if (!error) write_on();
                            });
  }

  Local::socket socket;
  std::string left, got;
  std::string buffer = std::string(100'000, '\0');
  bool reading = false, ends = false, over = false, clean = false;
};

std::string noise(std::size_t size) {
  std::string text(size, '\0');
  std::uint32_t state = 1;
  for (char& byte : text) byte = static_cast<char>((state = state * 1664525 + 1013904223) >> 24);
  return text;
}

class SocketTunnelTest : public testing::Test {
 protected:
  struct Host : TunnelCarrier, LogSink {
    bool send_part(HostId to, const TunnelPart& part) override {
      return network->carry(id, to, part);
    }
    void set_tunnel_open(HostId, bool is_open) override { passing += is_open ? 1 : -1; }
    void info(const std::string& line) override { logged.push_back(line); }

    SocketTunnelTest* network = nullptr;
    HostId id;
    std::string directory;
    std::unique_ptr<SocketTunnel> tunnel;
    std::vector<std::string> logged;
    int passing = 0;
  };

  SocketTunnelTest() {
    std::string made = (fs::temp_directory_path() / "tunnel-XXXXXX").string();
    directory_ = mkdtemp(made.data());
    make(source_host, source_);
    make(destination_host, destination_);
    listen(destination_.directory + "/libvirt-sock");
  }
  ~SocketTunnelTest() override {
    source_.tunnel.reset();
    destination_.tunnel.reset();
    fs::remove_all(directory_);
  }

  void make(HostId id, Host& host) {
    host.directory = directory_ + "/" + std::to_string(id.value);
    fs::create_directories(host.directory);
    host.network = this;
    host.id = id;
    host.tunnel = std::make_unique<SocketTunnel>(
        io_,
        SocketTunnelConfig{host.directory, [&host] { return host.directory + "/libvirt-sock"; }},
        host, host);
  }

  bool carry(HostId from, HostId to, const TunnelPart& part) {
    if (cut_) return true;  // The part is accepted and lost.
    if (!part.bytes.empty() && lose_ == ++carried_) return true;
    if (in_flight_ >= queue_max_) return false;
    ++in_flight_;
    asio::post(io_, [this, from, to, part] {
      --in_flight_;
      Host& host = to == source_host ? source_ : destination_;
      if (host.tunnel) host.tunnel->received(from, part);
    });
    return true;
  }

  // Listens on the destination, in place of libvirtd or QEMU.
  void listen(const std::string& path) {
    acceptors_.push_back(std::make_unique<Local::acceptor>(io_, Local::endpoint(path)));
    accept(*acceptors_.back());
  }
  void accept(Local::acceptor& endpoint) {
    endpoint.async_accept([this, &endpoint](boost::system::error_code error, Local::socket socket) {
      if (error) return;
      inside_.push_back(std::make_unique<Client>(io_));
      inside_.back()->socket = std::move(socket);
      accept(endpoint);
    });
  }

  MigrationSockets open() {
    Outcome outcome{FailureKind::other, "not called"};
    MigrationSockets sockets;
    source_.tunnel->open(destination_host, web, [&](Outcome logged, MigrationSockets made) {
      outcome = std::move(logged);
      sockets = std::move(made);
    });
    EXPECT_TRUE(outcome.ok()) << outcome.text;
    return sockets;
  }
  std::unique_ptr<Client> connect(const std::string& path) {
    auto client = std::make_unique<Client>(io_);
    client->socket.connect(Local::endpoint(path));
    return client;
  }

  asio::io_context io_;
  std::string directory_;
  Host source_, destination_;
  bool cut_ = false;
  int lose_ = 0, carried_ = 0;  // The number of the data part to lose.
  int in_flight_ = 0, queue_max_ = 64;
  std::vector<std::unique_ptr<Local::acceptor>> acceptors_;
  std::vector<std::unique_ptr<Client>> inside_;
};

TEST_F(SocketTunnelTest, data_arrives_complete_and_in_order) {
  destination_.tunnel->admit(source_host, web);
  const auto client = connect(open().hypervisor);
  ASSERT_TRUE(eventually(io_, [&] { return inside_.size() == 1; }))
      << "the connection opens without any data";
  Client& inside = *inside_.front();
  const std::string much = noise(20 * 1024 * 1024), more = noise(300'000);
  queue_max_ = 3;  // The transport's queue is sometimes full.
  client->read();
  inside.read();
  client->write(much, true);
  inside.write(more);
  ASSERT_TRUE(eventually(io_, [&] { return inside.over && client->got.size() == more.size(); }));
  EXPECT_TRUE(inside.clean);
  EXPECT_TRUE(inside.got == much);
  EXPECT_TRUE(client->got == more);
  EXPECT_FALSE(client->over) << "only one direction has ended";

  inside.write("last words", true);
  ASSERT_TRUE(eventually(io_, [&] { return client->over; }));
  EXPECT_TRUE(client->clean);
  EXPECT_TRUE(client->got.ends_with("last words"));
  EXPECT_TRUE(source_.logged.empty() && destination_.logged.empty());
}

TEST_F(SocketTunnelTest, each_socket_leads_to_its_counterpart) {
  const MigrationSockets there = migration_sockets(destination_.directory, web);
  destination_.tunnel->admit(source_host, web);
  listen(there.memory);  // QEMU listens here during a migration.
  listen(there.disks);
  const MigrationSockets sockets = open();
  const auto memory = connect(sockets.memory);
  ASSERT_TRUE(eventually(io_, [&] { return inside_.size() == 1; }));
  EXPECT_EQ(inside_[0]->socket.local_endpoint().path(), there.memory);
  const auto disk = connect(sockets.disks), other_disk = connect(sockets.disks);
  ASSERT_TRUE(eventually(io_, [&] { return inside_.size() == 3; }));
  EXPECT_EQ(inside_[2]->socket.local_endpoint().path(), there.disks);
  // Only root may reach the other host's hypervisor.
  EXPECT_EQ(fs::status(sockets.hypervisor).permissions(), fs::perms(0600));
}

TEST_F(SocketTunnelTest, a_slow_reader_holds_the_writer_back) {
  destination_.tunnel->admit(source_host, web);
  const auto client = connect(open().hypervisor);
  const std::size_t size = 20 * 1024 * 1024;
  client->write(noise(size));
  ASSERT_TRUE(eventually(io_, [&] { return inside_.size() == 1; }));
  (void)eventually(
      io_, [] { return false; }, 300ms);
  // The kernel's socket buffers add to the window.
  EXPECT_LE(size - client->left.size(), SocketTunnel::window + 1024 * 1024);
  EXPECT_GT(size - client->left.size(), SocketTunnel::window / 2);
  inside_.front()->read();
  EXPECT_TRUE(eventually(io_, [&] { return inside_.front()->got.size() == size; }));
}

// A gap must abort the migration, since it would corrupt the VM's memory.
TEST_F(SocketTunnelTest, a_part_that_is_lost_ends_the_connection_at_both_ends) {
  destination_.tunnel->admit(source_host, web);
  const auto client = connect(open().hypervisor);
  ASSERT_TRUE(eventually(io_, [&] { return inside_.size() == 1; }));
  const std::string much = noise(3 * 1024 * 1024);
  lose_ = 20;
  client->read();
  inside_.front()->read();
  client->write(much);
  ASSERT_TRUE(eventually(io_, [&] { return client->over && inside_.front()->over; }));
  EXPECT_LT(inside_.front()->got.size(), much.size());
  EXPECT_TRUE(much.starts_with(inside_.front()->got));
  ASSERT_EQ(destination_.logged.size(), 1U);
  EXPECT_NE(destination_.logged[0].find("lost in transit"), std::string::npos)
      << destination_.logged[0];
}

TEST_F(SocketTunnelTest, an_idle_connection_closes_only_without_keepalives) {
  destination_.tunnel->admit(source_host, web);
  const auto client = connect(open().hypervisor);
  ASSERT_TRUE(eventually(io_, [&] { return inside_.size() == 1; }));
  client->read();
  inside_.front()->read();
  (void)eventually(
      io_, [] { return false; }, SocketTunnel::silence_timeout + 1500ms);
  EXPECT_FALSE(client->over || inside_.front()->over) << "keepalives hold an idle connection open";
  cut_ = true;
  EXPECT_TRUE(eventually(
      io_, [&] { return client->over && inside_.front()->over; },
      SocketTunnel::silence_timeout + 3s));
}

TEST_F(SocketTunnelTest, connections_without_an_admission_are_refused) {
  const auto refused = [&](const char* why) {
    const auto client = connect(open().hypervisor);
    client->read();
    EXPECT_TRUE(eventually(io_, [&] { return client->over; })) << why;
    EXPECT_TRUE(inside_.empty()) << why;
  };
  refused("no host is admitted");
  destination_.tunnel->admit(stranger_host, web);
  refused("it is expected from another host");
  destination_.tunnel->admit(source_host, {"web-server-2"});
  refused("another instance is expected");
  destination_.tunnel->admit(source_host, web);
  destination_.tunnel->close(web);
  refused("it was expected");
  destination_.tunnel->admit(source_host, web);
  acceptors_.clear();
  refused("its libvirtd is not there");
}

TEST_F(SocketTunnelTest, an_outgoing_tunnel_admits_no_connections) {
  // An outgoing tunnel must not admit incoming connections.
  (void)open();
  TunnelPart part;
  part.stream = 7;
  part.instance = web;
  source_.tunnel->received(destination_host, part);
  ASSERT_TRUE(eventually(io_, [&] { return in_flight_ == 0; }));
  EXPECT_TRUE(inside_.empty());
}

TEST_F(SocketTunnelTest, close_ends_all_connections_and_removes_the_sockets) {
  destination_.tunnel->admit(source_host, web);
  const MigrationSockets sockets = open();
  const auto client = connect(sockets.hypervisor);
  ASSERT_TRUE(eventually(io_, [&] { return inside_.size() == 1; }));
  EXPECT_EQ(source_.passing, 1);
  EXPECT_EQ(destination_.passing, 1);
  client->read();
  inside_.front()->read();
  source_.tunnel->close(web);
  EXPECT_TRUE(eventually(io_, [&] { return client->over && inside_.front()->over; }));
  destination_.tunnel->close(web);
  EXPECT_EQ(source_.passing, 0);
  EXPECT_EQ(destination_.passing, 0);
  EXPECT_FALSE(fs::exists(sockets.hypervisor) || fs::exists(sockets.memory) ||
               fs::exists(sockets.disks));
}

TEST_F(SocketTunnelTest, stale_sockets_are_replaced) {
  const std::string left = migration_sockets(source_.directory, web).memory;
  Local::acceptor(io_, Local::endpoint(left)).close();
  ASSERT_TRUE(fs::exists(left));
  destination_.tunnel->admit(source_host, web);
  const auto client = connect(open().hypervisor);
  EXPECT_TRUE(eventually(io_, [&] { return inside_.size() == 1; }));
}

TEST_F(SocketTunnelTest, a_socket_path_that_is_too_long_is_reported) {
  Outcome outcome;
  source_.tunnel->open(
      destination_host, {std::string(150, 'x')},
      [&](Outcome logged, const MigrationSockets&) { outcome = std::move(logged); });
  EXPECT_FALSE(outcome.ok());
  EXPECT_NE(outcome.text.find("cannot open the migration tunnel"), std::string::npos)
      << outcome.text;
}

TEST_F(SocketTunnelTest, a_frozen_process_loses_its_connection_and_an_idle_one_keeps_it) {
  destination_.tunnel->admit(source_host, web);
  const MigrationSockets sockets = open();
  const auto idle = connect(sockets.hypervisor);
  ASSERT_TRUE(eventually(io_, [&] { return inside_.size() == 1; }));
  inside_.front()->read();
  const auto asking = connect(sockets.hypervisor);
  for (Client* client : {idle.get(), asking.get()}) {
    client->read();
    client->write("request");
  }
  EXPECT_TRUE(eventually(
      io_, [&] { return asking->over; }, SocketTunnel::unread_timeout + 3s));
  EXPECT_FALSE(eventually(
      io_, [&] { return idle->over; }, 1500ms));
}

}  // namespace
}  // namespace cierzo
