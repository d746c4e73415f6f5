// The fixture of the transport's tests: transports on loopback sockets, and raw sockets as peers.
#pragma once
#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <memory>
#include <string>
#include <utility>
#include <vector>
#include <zmq.hpp>

#include "agent/config/address.hpp"
#include "agent/config/host_keys.hpp"
#include "agent/net/transport.hpp"
#include "agent/proto/codec.hpp"
#include "agent/runtime/asio.hpp"

namespace cierzo {

using namespace std::chrono_literals;

// Runs the loop until the condition holds. Returns false on timeout.
template <class Condition>
bool eventually(asio::io_context& io, Condition holds, std::chrono::milliseconds within = 10s) {
  const auto deadline = std::chrono::steady_clock::now() + within;
  while (!holds()) {
    if (std::chrono::steady_clock::now() > deadline) return false;
    io.restart();
    io.run_one_for(20ms);
  }
  return true;
}

inline void run_for(asio::io_context& io, std::chrono::milliseconds time) {
  (void)eventually(
      io, [] { return false; }, time);
}

inline CommandResult result(const std::string& text) {
  return {{{1, HostId{1}}, 1}, false, false, text};
}

// One agent's transport, with the messages that it received and the lines that it logged.
struct Host {
  Host(asio::io_context& io, HostId id, const KeyPair& keys, std::vector<Peer> peers,
       const std::string& listen = "127.0.0.1:0", std::uint32_t data_link = 0) {
    TransportConfig config;
    config.self = id;
    config.listen = split_addresses(listen);
    config.data_link = data_link;
    config.secret_key = keys.secret_key;
    config.peers = std::move(peers);
    config.software = "test";
    config.link_timeout = 300ms;
    config.idle_timeout = 3s;
    Transport::Events events;
    events.message = [this](HostId from, PeerMessage message) {
      if (const auto* got = std::get_if<CommandResult>(&message))
        received.emplace_back(from, got->error);
      if (const auto* got = std::get_if<Report>(&message)) reports.emplace_back(from, got->host);
      if (const auto* got = std::get_if<ImageBytes>(&message)) part_offsets.push_back(got->offset);
      if (const auto* got = std::get_if<election::Message>(&message))
        clusters.push_back(got->cluster);
    };
    events.log = [this](const std::string& line) { logged.push_back(line); };
    events.refused = [this](HostId, const std::string& reason) { refusals.push_back(reason); };
    transport = std::make_unique<Transport>(io, std::move(config), std::move(events));
  }

  [[nodiscard]] bool has(const std::string& text) const {
    return std::any_of(received.begin(), received.end(),
                       [&](const auto& entry) { return entry.second == text; });
  }
  [[nodiscard]] bool has_logged(const std::string& text) const {
    return std::any_of(logged.begin(), logged.end(), [&](const std::string& line) {
      return line.find(text) != std::string::npos;
    });
  }
  [[nodiscard]] PeerStatus link() const { return transport->peers().at(0); }
  [[nodiscard]] std::vector<bool> links_up() const { return transport->links().at(0).up; }
  [[nodiscard]] bool up() const { return link().up; }

  std::vector<std::pair<HostId, std::string>> received;
  std::vector<std::pair<HostId, HostId>> reports;
  std::vector<std::uint64_t> part_offsets;  // From ImageBytes.
  std::vector<std::string> clusters;        // From election messages.
  std::vector<std::string> logged;
  std::vector<std::string> refusals;
  std::unique_ptr<Transport> transport;
};

constexpr HostId one{1};
constexpr HostId two{2};

class TransportTest : public testing::Test {
 protected:
  // The default address is a dummy, for tests that connect in the other direction. Commas
  // separate the addresses of several links.
  [[nodiscard]] Peer peer(HostId id, const KeyPair& keys,
                          const std::string& address = "127.0.0.1:1") const {
    return {id, "node" + std::to_string(id.value), split_addresses(address), keys.public_key};
  }

  // Returns a raw socket connected to `target`. It uses CURVE if `keys` are given.
  zmq::socket_t stranger(const Host& target, const KeyPair* keys) {
    zmq::socket_t socket(context_, zmq::socket_type::push);
    socket.set(zmq::sockopt::linger, 0);
    if (keys != nullptr) {
      socket.set(zmq::sockopt::curve_serverkey, keys_one_.public_key);
      socket.set(zmq::sockopt::curve_publickey, keys->public_key);
      socket.set(zmq::sockopt::curve_secretkey, keys->secret_key);
    }
    socket.connect(target.transport->endpoint());
    return socket;
  }

  static void send_raw(zmq::socket_t& socket, const std::string& bytes) {
    (void)socket.send(zmq::const_buffer(bytes.data(), bytes.size()), zmq::send_flags::dontwait);
  }

  asio::io_context io_;
  zmq::context_t context_;
  KeyPair keys_one_ = generate_keys();
  KeyPair keys_two_ = generate_keys();
};

}  // namespace cierzo
