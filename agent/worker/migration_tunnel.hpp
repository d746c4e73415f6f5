// The interface to the migration tunnel, through which the agents connect two hypervisors for a
// live migration (rule 24: migration switchover). Main loop only; never blocks.
//
// The destination calls admit(), and then the source calls open(). Both call close() at the end,
// whatever the outcome.
#pragma once
#include <functional>

#include "agent/proto/messages.hpp"
#include "resources/providers/migration.hpp"

namespace cierzo {

class MigrationTunnel {
 public:
  using Opened = std::function<void(Outcome, MigrationSockets)>;

  MigrationTunnel() = default;
  MigrationTunnel(const MigrationTunnel&) = delete;
  MigrationTunnel& operator=(const MigrationTunnel&) = delete;
  virtual ~MigrationTunnel() = default;

  // On the source: creates local sockets that lead to the destination. `opened` is called exactly
  // once, possibly before this returns, unless close() comes first.
  virtual void open(HostId to, const InstanceName& instance, const TunnelTicket& ticket,
                    Opened opened) = 0;
  // On the destination: accepts connections for this instance from the holder of `ticket`, which
  // this call sets. Only that host may get it.
  [[nodiscard]] virtual Outcome admit(HostId from, const InstanceName& instance,
                                      TunnelTicket& ticket) = 0;
  // On either host: closes the tunnel and its connections, if there is one.
  virtual void close(const InstanceName& instance) = 0;
};

}  // namespace cierzo
