// The migration tunnel of agentd. It forwards UNIX sockets between two hosts over TLS connections
// with a new key for each migration, so libvirt needs no certificate, SSH key or listener.
//
//   libvirtd, QEMU -> local socket -> relay -> TLS -> the other relay -> its libvirtd, QEMU
//
// docs/design/SECURITY.md has the rules, under "Live migration". Main loop only.
#pragma once
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "agent/runtime/lifetime.hpp"
#include "agent/runtime/log_sink.hpp"
#include "agent/worker/migration_tunnel.hpp"

namespace cierzo {

struct SocketTunnelConfig {
  // The sockets' directory, created on demand. It must be the same on every host, because libvirt
  // uses one path for both ends. QEMU's user must be able to create sockets in it (factory.hpp).
  std::string directory;
  std::function<std::string()> hypervisor;  // Returns the current socket of the local libvirtd.
  // The IP address on which a destination listens, or empty for all addresses.
  std::string address;
  std::uint16_t first_port = 0, last_port = 0;  // A destination takes the highest free one.
  // Returns the configured addresses at which a source tries to reach a host, in that order.
  std::function<std::vector<std::string>(HostId)> data_addresses;
  // Finds the IP address for one of those. It is empty if there is none.
  std::function<void(const std::string&, std::function<void(std::string)>)> resolve;
  // Returns the configured addresses of a host, without their ports.
  std::function<std::vector<std::string>(HostId)> addresses_of;
  // Runs a function on the main loop. It is called on other threads.
  std::function<void(std::function<void()>)> post;
};

class SocketTunnel : public MigrationTunnel {
 public:
  SocketTunnel(SocketTunnelConfig config, LogSink& log) : config_(std::move(config)), log_(log) {}
  ~SocketTunnel() override;

  void open(HostId to, const InstanceName& instance, const TunnelTicket& ticket,
            Opened opened) override;
  Outcome admit(HostId from, const InstanceName& instance, TunnelTicket& ticket) override;
  void close(const InstanceName& instance) override;
  // Ends all tunnels with a host that was removed or replaced.
  void disconnect(HostId host);

 private:
  struct Tunnel {
    HostId other;
    Opened opened{};                     // Empty on the destination, and once it was called.
    std::vector<std::string> untried{};  // The addresses that the source has left to try.
    std::string errors{};                // Why the other addresses have failed.
    Lifetime lifetime{};
    std::jthread relay{};
  };
  using Report = std::function<void(Outcome)>;

  void try_next_address(const InstanceName& instance, const TunnelTicket& ticket);
  void address_failed(const InstanceName& instance, const TunnelTicket& ticket,
                      const std::string& error);
  void start_source(const InstanceName& instance, const std::string& address,
                    const TunnelTicket& ticket);
  void finish_opening(const InstanceName& instance, Outcome outcome);
  // Wraps a callback for a relay, so that it runs on the main loop unless the tunnel is closed.
  [[nodiscard]] Report on_main_loop(const InstanceName& instance, Report callback) const;
  [[nodiscard]] Report error_logger(const InstanceName& instance) const;

  const SocketTunnelConfig config_;
  LogSink& log_;
  std::map<InstanceName, Tunnel> tunnels_;
  // The port of the last admission, until its source connects. The next one begins below it,
  // because the packet filter may still reserve this port for the client of a former replica.
  std::optional<std::uint16_t> unreached_port_;
};

// Returns the socket paths of an instance. They match the pattern that Debian's AppArmor profile
// allows QEMU: /run/libvirt/**/*.tunnelmigrate.dest.DOMAIN.
[[nodiscard]] MigrationSockets migration_sockets(const std::string& directory,
                                                 const InstanceName& instance);

}  // namespace cierzo
