// Carries the requests for snapshots and their responses between the drivers of two hosts. The
// responses keep to the bandwidth budget. Main loop only.
// (docs/design/SNAPSHOTS.md, "Copies on other hosts")
#pragma once
#include <functional>
#include <map>
#include <memory>
#include <utility>

#include "agent/proto/peer_sender.hpp"
#include "agent/runtime/lifetime.hpp"
#include "resources/common/executor.hpp"
#include "resources/os/transfers.hpp"
#include "resources/providers/drivers.hpp"

namespace cierzo {

class SnapshotCourier {
 public:
  // Runs a function on the main loop. It is called on other threads.
  using Post = std::function<void(std::function<void()>)>;

  // The references outlive this object.
  SnapshotCourier(Executor& executor, PeerSender& peers, const HostDrivers& drivers, Post post);
  SnapshotCourier(const SnapshotCourier&) = delete;
  SnapshotCourier& operator=(const SnapshotCourier&) = delete;
  ~SnapshotCourier();

  void received(HostId from, const SnapshotRequest& request);
  void received(SnapshotBlocks response);

 private:
  // The snapshots of one instance that this host sends to one other host.
  using Recipient = std::pair<HostId, InstanceName>;
  struct Upload {
    std::shared_ptr<Transfer> transfer;
    Pacer pacer;
    bool is_answering = false;
    Time answered_at{};
  };

  void answer(const Recipient& to, SnapshotBlocks response);
  void end_when_idle(const Recipient& to);

  Executor& executor_;
  PeerSender& peers_;
  const HostDrivers& drivers_;
  std::map<Recipient, Upload> uploads_;
  Lifetime lifetime_;
};

}  // namespace cierzo
