// The migration tunnel of agentd. It forwards UNIX sockets between two hosts over the agents'
// encrypted connection, so live migration needs no further port, certificate or SSH key.
//
//   libvirtd, QEMU -> local socket -> TunnelPart -> other agent -> its libvirtd, QEMU
//
// Each connection has flow control: at most `window` bytes are unacknowledged, which bounds memory.
// Lost parts are not retransmitted. A gap closes the connection on both hosts, and libvirt leaves
// the VM on the source.
#pragma once
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "agent/proto/messages.hpp"
#include "agent/runtime/log_sink.hpp"
#include "agent/worker/migration_tunnel.hpp"
#include "resources/common/ids.hpp"

namespace boost::asio {
class io_context;
}

namespace cierzo {

struct SocketTunnelConfig {
  // The sockets' directory, created on demand. It must be the same on every host, because libvirt
  // uses one path for both ends. QEMU's user must be able to create sockets in it (factory.hpp).
  std::string directory;
  std::function<std::string()> hypervisor;  // Returns the current socket of the local libvirtd.
};

// The connection between agents that carries a tunnel's bytes.
class TunnelCarrier {
 public:
  virtual ~TunnelCarrier() = default;

  // Returns false when the part cannot be queued now.
  virtual bool send_part(HostId to, const TunnelPart& part) = 0;
  // A tunnel to that host has opened, or the last one has closed. See Transport::set_tunnel_open().
  virtual void set_tunnel_open(HostId other, bool is_open) = 0;
};

class SocketTunnel : public MigrationTunnel {
 public:
  // The limit on a connection's unacknowledged bytes: 16 ms at 1 Gbit/s.
  static constexpr std::size_t window = 2 * 1024 * 1024;
  // libvirt has one connection between the daemons, one for the memory, and one for each disk.
  static constexpr std::size_t connections_max = 8;
  // A connection is closed after this long without a part; keepalives come every second. This
  // limits how long a VM stays paused for a switchover that cannot finish.
  static constexpr std::chrono::seconds silence_timeout{5};
  // A connection is closed when the local process leaves data unread for this long. A frozen QEMU
  // or libvirtd keeps its sockets open, and its agent still sends keepalives. An idle connection
  // has no such data, and stays open.
  static constexpr std::chrono::seconds unread_timeout{10};
  // An admission expires after this long without a connection.
  static constexpr std::chrono::seconds admission_timeout{60};

  SocketTunnel(boost::asio::io_context& io, SocketTunnelConfig config, TunnelCarrier& carrier,
               LogSink& log);
  ~SocketTunnel() override;

  void open(HostId to, const InstanceName& instance,
            std::function<void(Outcome, MigrationSockets)> opened) override;
  void admit(HostId from, const InstanceName& instance) override;
  void close(const InstanceName& instance) override;

  void received(HostId from, TunnelPart part);

 private:
  class Impl;
  std::shared_ptr<Impl> impl_;
};

// Returns the socket paths of an instance. They match the pattern that Debian's AppArmor profile
// allows QEMU: /run/libvirt/**/*.tunnelmigrate.dest.DOMAIN.
[[nodiscard]] MigrationSockets migration_sockets(const std::string& directory,
                                                 const InstanceName& instance);

}  // namespace cierzo
