// The way between the hypervisors of two hosts, for a domain that moves while it runs (rule 24):
// the seam. Its bytes are carried by the two agents. Main loop only; nothing here waits.
//
//   source: Expect -> destination: Migration::expect(), admit() -> source: open(),
//   Migration::migrate()
//
// The worker does all of this; both ends call close() when it is over, however it ended.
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

  // Source: sockets here whose bytes come out at the other host, which has admitted this one.
  // `opened` is called exactly once, later or at once, unless close() comes first.
  virtual void open(HostId to, const InstanceName& who,
                    std::function<void(Outcome, MigrationSockets)> opened) = 0;
  // Destination: from now on lets in what that host sends for this instance, and nothing else.
  virtual void admit(HostId from, const InstanceName& who) = 0;
  // Either end. What still uses it breaks. Nothing where there is none.
  virtual void close(const InstanceName& who) = 0;
};

}  // namespace cierzo
