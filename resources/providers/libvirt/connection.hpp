// A self-healing connection to libvirtd, which may be absent, die, hang or return while VMs run.
//
// A dedicated thread holds the connection for events. libvirt's close callback reports its loss,
// and keepalive triggers that when the daemon hangs. Calls use separate connections, one thread at
// a time and without keepalive. The reason is a bug in libvirt's client (9.0, Debian 12): if a
// second thread or a keepalive message arrives during a call, a dangling stack pointer stays in its
// event loop, and a later call may crash. Also, libvirtd serves only five calls per connection at
// once, so calls to hung guests would block the others.
#pragma once
#include <memory>
#include <string>

#include "resources/providers/event_sink.hpp"
#include "resources/providers/libvirt/handle.hpp"
#include "resources/providers/libvirt/replication/disk_errors.hpp"

namespace cierzo::libvirt {

using Connection = std::shared_ptr<virConnect>;

struct LinkState;

class Link {
 public:
  // Sends domain events, hypervisor_gone and hypervisor_back to the sink.
  Link(std::string uri, std::shared_ptr<VmEventSink> sink);
  Link(const Link&) = delete;
  Link& operator=(const Link&) = delete;
  // Waits about a second for the thread, and abandons it if it hangs in libvirt.
  ~Link();

  // Lends a connection to the calling thread until the pointer is released. Throws Refused
  // (unreachable) if the daemon is down. If the daemon hangs, running calls fail some seconds
  // later.
  [[nodiscard]] Connection get() const;

  // Counts the connections to the daemon. When it changes, cached responses may be stale.
  [[nodiscard]] unsigned connection_count() const;

  [[nodiscard]] OwnDiskErrors& own_disk_errors() const;

  // Call it after a failed call. Returns true, and gives up the connection, if that is dead.
  bool failed(const Connection& connection);

 private:
  std::shared_ptr<LinkState> state_;
};

}  // namespace cierzo::libvirt
