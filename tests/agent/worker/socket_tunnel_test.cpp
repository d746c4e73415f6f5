// Two agents' ends of a passage, real sockets, and between the two a network that does as it is
// told.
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
constexpr HostId source_host{1}, there_host{2}, stranger_host{3};

// Who uses a socket: writes what it is told, and reads unless it is lazy.
struct User {
  explicit User(asio::io_context& io) : socket(io) {}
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
    void info(const std::string& line) override { said.push_back(line); }

    SocketTunnelTest* network = nullptr;
    HostId id;
    std::string folder;
    std::unique_ptr<SocketTunnel> tunnel;
    std::vector<std::string> said;
    int passing = 0;
  };

  SocketTunnelTest() {
    std::string made = (fs::temp_directory_path() / "tunnel-XXXXXX").string();  // For mkdtemp().
    folder_ = mkdtemp(made.data());
    make(source_host, source_);
    make(there_host, there_);
    listen(there_.folder + "/libvirt-sock");
  }
  ~SocketTunnelTest() override {
    source_.tunnel.reset();
    there_.tunnel.reset();
    fs::remove_all(folder_);
  }

  void make(HostId id, Host& host) {
    host.folder = folder_ + "/" + std::to_string(id.value);
    fs::create_directories(host.folder);
    host.network = this;
    host.id = id;
    host.tunnel = std::make_unique<SocketTunnel>(
        io_, SocketTunnelConfig{host.folder, [&host] { return host.folder + "/libvirt-sock"; }},
        host, host);
  }

  bool carry(HostId from, HostId to, const TunnelPart& part) {
    if (cut_) return true;  // Taken, and never seen again.
    if (!part.bytes.empty() && lose_ == ++carried_) return true;
    if (under_way_ >= room_) return false;
    ++under_way_;
    asio::post(io_, [this, from, to, part] {
      --under_way_;
      Host& host = to == source_host ? source_ : there_;
      if (host.tunnel) host.tunnel->received(from, part);
    });
    return true;
  }

  // Somebody who waits for connections there: libvirtd, or QEMU.
  void listen(const std::string& path) {
    doors_.push_back(std::make_unique<Local::acceptor>(io_, Local::endpoint(path)));
    accept(*doors_.back());
  }
  void accept(Local::acceptor& endpoint) {
    endpoint.async_accept([this, &endpoint](boost::system::error_code error, Local::socket socket) {
      if (error) return;
      inside_.push_back(std::make_unique<User>(io_));
      inside_.back()->socket = std::move(socket);
      accept(endpoint);
    });
  }

  MigrationSockets open() {
    Outcome outcome{FailureKind::other, "not called"};
    MigrationSockets way;
    source_.tunnel->open(there_host, web, [&](Outcome said, MigrationSockets made) {
      outcome = std::move(said);
      way = std::move(made);
    });
    EXPECT_TRUE(outcome.ok()) << outcome.text;
    return way;
  }
  std::unique_ptr<User> connect(const std::string& path) {
    auto user = std::make_unique<User>(io_);
    user->socket.connect(Local::endpoint(path));
    return user;
  }

  asio::io_context io_;
  std::string folder_;
  Host source_, there_;
  bool cut_ = false;
  int lose_ = 0, carried_ = 0;  // Which part with bytes in it is lost.
  int under_way_ = 0, room_ = 64;
  std::vector<std::unique_ptr<Local::acceptor>> doors_;
  std::vector<std::unique_ptr<User>> inside_;
};

TEST_F(SocketTunnelTest, what_one_end_says_comes_out_at_the_other_whole_and_in_order) {
  there_.tunnel->admit(source_host, web);
  const auto user = connect(open().hypervisor);
  ASSERT_TRUE(eventually(io_, [&] { return inside_.size() == 1; })) << "before a word is said";
  User& inside = *inside_.front();
  const std::string much = noise(20 * 1024 * 1024), more = noise(300'000);
  room_ = 3;  // The transport has no room now and then.
  user->read();
  inside.read();
  user->write(much, true);
  inside.write(more);
  ASSERT_TRUE(eventually(io_, [&] { return inside.over && user->got.size() == more.size(); }));
  EXPECT_TRUE(inside.clean);
  EXPECT_TRUE(inside.got == much);
  EXPECT_TRUE(user->got == more);
  EXPECT_FALSE(user->over) << "one way has ended, the other has not";

  inside.write("last words", true);
  ASSERT_TRUE(eventually(io_, [&] { return user->over; }));
  EXPECT_TRUE(user->clean);
  EXPECT_TRUE(user->got.ends_with("last words"));
  EXPECT_TRUE(source_.said.empty() && there_.said.empty());
}

TEST_F(SocketTunnelTest, each_door_leads_to_its_like) {
  const MigrationSockets there = migration_sockets(there_.folder, web);
  there_.tunnel->admit(source_host, web);
  listen(there.memory);  // As QEMU does once libvirt has told it to.
  listen(there.disks);
  const MigrationSockets way = open();
  const auto memory = connect(way.memory);
  ASSERT_TRUE(eventually(io_, [&] { return inside_.size() == 1; }));
  EXPECT_EQ(inside_[0]->socket.local_endpoint().path(), there.memory);
  const auto disk = connect(way.disks), other_disk = connect(way.disks);
  ASSERT_TRUE(eventually(io_, [&] { return inside_.size() == 3; }));
  EXPECT_EQ(inside_[2]->socket.local_endpoint().path(), there.disks);
  // Only whoever is root here gets at the other host's hypervisor.
  EXPECT_EQ(fs::status(way.hypervisor).permissions(), fs::perms(0600));
}

TEST_F(SocketTunnelTest, a_slow_reader_holds_the_writer_back) {
  there_.tunnel->admit(source_host, web);
  const auto user = connect(open().hypervisor);
  const std::size_t size = 20 * 1024 * 1024;
  user->write(noise(size));
  ASSERT_TRUE(eventually(io_, [&] { return inside_.size() == 1; }));
  (void)eventually(
      io_, [] { return false; }, 300ms);
  // Beside the window what the kernel has in its buffers.
  EXPECT_LE(size - user->left.size(), SocketTunnel::window + 1024 * 1024);
  EXPECT_GT(size - user->left.size(), SocketTunnel::window / 2);
  inside_.front()->read();
  EXPECT_TRUE(eventually(io_, [&] { return inside_.front()->got.size() == size; }));
}

// Better no migration than a memory with a hole in it.
TEST_F(SocketTunnelTest, a_part_that_is_lost_ends_the_connection_at_both_ends) {
  there_.tunnel->admit(source_host, web);
  const auto user = connect(open().hypervisor);
  ASSERT_TRUE(eventually(io_, [&] { return inside_.size() == 1; }));
  const std::string much = noise(3 * 1024 * 1024);
  lose_ = 20;
  user->read();
  inside_.front()->read();
  user->write(much);
  ASSERT_TRUE(eventually(io_, [&] { return user->over && inside_.front()->over; }));
  EXPECT_LT(inside_.front()->got.size(), much.size());
  EXPECT_TRUE(much.starts_with(inside_.front()->got));
  ASSERT_EQ(there_.said.size(), 1U);
  EXPECT_NE(there_.said[0].find("lost in transit"), std::string::npos) << there_.said[0];
}

TEST_F(SocketTunnelTest, silence_ends_it_also_where_nobody_waits_for_bytes) {
  there_.tunnel->admit(source_host, web);
  const auto user = connect(open().hypervisor);
  ASSERT_TRUE(eventually(io_, [&] { return inside_.size() == 1; }));
  user->read();
  inside_.front()->read();
  (void)eventually(
      io_, [] { return false; }, SocketTunnel::silence_timeout + 1500ms);
  EXPECT_FALSE(user->over || inside_.front()->over) << "both ends speak, if only that they live";
  cut_ = true;
  EXPECT_TRUE(eventually(
      io_, [&] { return user->over && inside_.front()->over; },
      SocketTunnel::silence_timeout + 3s));
}

TEST_F(SocketTunnelTest, nobody_comes_in_who_is_not_expected) {
  const auto refused = [&](const char* why) {
    const auto user = connect(open().hypervisor);
    user->read();
    EXPECT_TRUE(eventually(io_, [&] { return user->over; })) << why;
    EXPECT_TRUE(inside_.empty()) << why;
  };
  refused("nobody is expected");
  there_.tunnel->admit(stranger_host, web);
  refused("it is expected from another host");
  there_.tunnel->admit(source_host, {"web-server-2"});
  refused("another instance is expected");
  there_.tunnel->admit(source_host, web);
  there_.tunnel->close(web);
  refused("it was expected");
  there_.tunnel->admit(source_host, web);
  doors_.clear();
  refused("its libvirtd is not there");
}

TEST_F(SocketTunnelTest, whoever_is_expected_gets_no_further_than_the_sockets_of_a_leaving_one) {
  // An open way out of this host is none into it.
  (void)open();
  TunnelPart part;
  part.stream = 7;
  part.instance = web;
  source_.tunnel->received(there_host, part);
  ASSERT_TRUE(eventually(io_, [&] { return under_way_ == 0; }));
  EXPECT_TRUE(inside_.empty());
}

TEST_F(SocketTunnelTest, closing_ends_what_is_open_and_leaves_nothing) {
  there_.tunnel->admit(source_host, web);
  const MigrationSockets way = open();
  const auto user = connect(way.hypervisor);
  ASSERT_TRUE(eventually(io_, [&] { return inside_.size() == 1; }));
  EXPECT_EQ(source_.passing, 1);
  EXPECT_EQ(there_.passing, 1);
  user->read();
  inside_.front()->read();
  source_.tunnel->close(web);
  EXPECT_TRUE(eventually(io_, [&] { return user->over && inside_.front()->over; }));
  there_.tunnel->close(web);
  EXPECT_EQ(source_.passing, 0);
  EXPECT_EQ(there_.passing, 0);
  EXPECT_FALSE(fs::exists(way.hypervisor) || fs::exists(way.memory) || fs::exists(way.disks));
}

TEST_F(SocketTunnelTest, what_a_killed_agent_has_left_is_in_nobodys_way) {
  const std::string left = migration_sockets(source_.folder, web).memory;
  Local::acceptor(io_, Local::endpoint(left)).close();
  ASSERT_TRUE(fs::exists(left));
  there_.tunnel->admit(source_host, web);
  const auto user = connect(open().hypervisor);
  EXPECT_TRUE(eventually(io_, [&] { return inside_.size() == 1; }));
}

TEST_F(SocketTunnelTest, a_name_that_is_too_long_for_a_socket_is_said) {
  Outcome outcome;
  source_.tunnel->open(there_host, {std::string(150, 'x')},
                       [&](Outcome said, const MigrationSockets&) { outcome = std::move(said); });
  EXPECT_FALSE(outcome.ok());
  EXPECT_NE(outcome.text.find("cannot open the migration tunnel"), std::string::npos)
      << outcome.text;
}

}  // namespace
}  // namespace cierzo
