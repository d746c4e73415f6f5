// The passage of the real agent: streams between UNIX sockets of two hosts, carried by the agents'
// own encrypted connection. No port, certificate or ssh key has to be set up.
//
//   libvirtd, QEMU ──▶ a socket here ──▶ TunnelParts ──▶ the other agent ──▶ its libvirtd, its
//   QEMU
//
// Who connects to one of the three sockets here gets a connection to the same one there. Each is
// like one of TCP: what was read is on its way until the other end has written it (`taken`), and no
// more than `window` is; so a slow reader holds back a fast writer, and memory is bounded. What the
// transport loses is not sent again: the numbers do not fit, the connection breaks at both ends,
// and libvirt leaves the domain where it is.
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
  // The same on every host, since libvirt has but one name for both ends of a socket. It is made
  // here; who runs QEMU must be able to make sockets in it (factory.hpp).
  std::string folder;
  std::function<std::string()> hypervisor;  // The socket of this host's libvirtd, as it is now.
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
  // Bytes of one connection on their way: at 1 Gbit/s, what is read within 16 ms.
  static constexpr std::size_t window = 2 * 1024 * 1024;
  // libvirt has one connection between the daemons, one for the memory, and one for each disk.
  static constexpr std::size_t connections_max = 8;
  // Without a word from the other end, which speaks every second: a domain that was paused to be
  // handed over waits no longer for an answer that does not come.
  static constexpr std::chrono::seconds silence_timeout{5};
  // Without any connection, who was admitted is admitted no longer.
  static constexpr std::chrono::seconds admitted_for{60};

  SocketTunnel(boost::asio::io_context& io, SocketTunnelConfig config, TunnelCarrier& carrier,
               LogSink& log);
  ~SocketTunnel() override;

  void open(HostId to, const InstanceName& who,
            std::function<void(Outcome, MigrationSockets)> opened) override;
  void admit(HostId from, const InstanceName& who) override;
  void close(const InstanceName& who) override;

  void received(HostId from, TunnelPart part);

 private:
  class Impl;
  std::shared_ptr<Impl> impl_;
};

// The sockets of an instance. The name is one that Debian's AppArmor profile lets QEMU make:
// /run/libvirt/**/*.tunnelmigrate.dest.DOMAIN.
[[nodiscard]] MigrationSockets migration_sockets(const std::string& folder,
                                                 const InstanceName& who);

}  // namespace cierzo
