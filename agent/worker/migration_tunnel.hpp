// The interface to the migration tunnel, through which the agents connect two hypervisors for a
// live migration (rule 24). Main loop only; never blocks.
//
// The destination calls admit(), and then the source calls open(). Both call close() at the end,
// whatever the outcome.
#pragma once
#include <functional>

#include "resources/providers/migration.hpp"

namespace cierzo {

class MigrationTunnel {
 public:
  MigrationTunnel() = default;
  MigrationTunnel(const MigrationTunnel&) = delete;
  MigrationTunnel& operator=(const MigrationTunnel&) = delete;
  virtual ~MigrationTunnel() = default;

  // On the source: creates local sockets that lead to the destination. `opened` is called exactly
  // once, possibly before this returns, unless close() comes first.
  virtual void open(HostId to, const InstanceName& instance,
                    std::function<void(Outcome, MigrationSockets)> opened) = 0;
  // On the destination: accepts connections from that host for this instance only.
  virtual void admit(HostId from, const InstanceName& instance) = 0;
  // On either host: closes the tunnel and its connections, if there is one.
  virtual void close(const InstanceName& instance) = 0;
};

}  // namespace cierzo
