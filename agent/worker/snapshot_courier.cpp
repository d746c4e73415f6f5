#include "agent/worker/snapshot_courier.hpp"

#include "resources/os/error.hpp"
#include "resources/providers/snapshots.hpp"
#include "resources/storage/nbd/remote_snapshots.hpp"

namespace cierzo {
namespace {

constexpr Duration snapshot_read_deadline = std::chrono::seconds(45);
constexpr Duration snapshot_upload_idle_limit = std::chrono::seconds(5);
constexpr Duration snapshot_pacing_credit = std::chrono::milliseconds(100);

}  // namespace

SnapshotCourier::SnapshotCourier(Executor& executor, PeerSender& peers, const HostDrivers& drivers,
                                 Post post)
    : executor_(executor), peers_(peers), drivers_(drivers) {
  const auto send = lifetime_.bind(
      [this](HostId to, const SnapshotRequest& request) { (void)peers_.send(to, request); });
  drivers_.remote_snapshots->connect(
      [send, post = std::move(post)](HostId to, const SnapshotRequest& request) {
        post([send, to, request] { send(to, request); });
      });
}

SnapshotCourier::~SnapshotCourier() { drivers_.remote_snapshots->connect({}); }

void SnapshotCourier::received(SnapshotBlocks response) {
  drivers_.remote_snapshots->deliver(std::move(response));
}

void SnapshotCourier::received(HostId from, const SnapshotRequest& request) {
  const Recipient to{from, request.instance};
  Upload& upload = uploads_[to];
  // At a low rate, the repetitions of a request would use all of it.
  if (std::exchange(upload.is_answering, true)) return;
  if (!upload.transfer) {
    upload.transfer = drivers_.transfers->open({from});
    end_when_idle(to);
  }
  offload<SnapshotBlocks>(
      executor_, {Pool::image, "snapshots of " + request.instance.value}, snapshot_read_deadline,
      [driver = drivers_.snapshots, request] {
        SnapshotBlocks response;
        response.error = guarded([&] { response = driver->read(request); }).text;
        return response;
      },
      lifetime_.bind([this, to, number = request.number](std::optional<SnapshotBlocks> response) {
        if (!response) response = {.error = "the disk of the VM's host does not respond"};
        response->number = number;
        answer(to, std::move(*response));
      }));
}

void SnapshotCourier::answer(const Recipient& to, SnapshotBlocks response) {
  Upload& upload = uploads_.at(to);
  const Time now = executor_.now();
  const Time due =
      upload.pacer.admit(response.data.size(), upload.transfer->rate, now, snapshot_pacing_credit);
  executor_.after(due - now, lifetime_.bind([this, to, &upload, response = std::move(response)] {
    upload.transfer->moved += response.data.size();
    upload.is_answering = false;
    upload.answered_at = executor_.now();
    (void)peers_.send(to.first, response);
  }));
}

// An open transfer has a share of the bandwidth, so it must not outlast its use.
void SnapshotCourier::end_when_idle(const Recipient& to) {
  executor_.after(snapshot_upload_idle_limit, lifetime_.bind([this, to] {
    const Upload& upload = uploads_.at(to);
    if (upload.is_answering || executor_.now() < upload.answered_at + snapshot_upload_idle_limit)
      return end_when_idle(to);
    uploads_.erase(to);
  }));
}

}  // namespace cierzo
