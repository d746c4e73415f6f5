#include "agent/worker/upgrade/orders.hpp"

#include "agent/proto/jobs/records.hpp"

namespace cierzo {
namespace {

// An order that has not begun by then is dropped, because the leader's checks are out of date.
constexpr Duration upgrade_order_deadline = std::chrono::seconds(2);

}  // namespace

void answer_upgrade_order(Executor& executor, PeerSender& peers, const PerformUpgradeOrder& perform,
                          HostId leader, const JobMessage& bytes) {
  jobs::Message message;
  if (!perform || !message.ParseFromString(bytes.bytes) || !message.has_upgrade_order()) return;
  offload<JobMessage>(
      executor, {Pool::upgrade, "upgrade"}, upgrade_order_deadline,
      [perform, order = message.upgrade_order()] {
        jobs::Message answer;
        perform(order, *answer.mutable_upgrade_report());
        answer.mutable_upgrade_report()->set_sent_at(order.sent_at());
        return JobMessage{answer.SerializeAsString()};
      },
      [&peers, leader](const std::optional<JobMessage>& answer) {
        if (answer) peers.send(leader, *answer);
      });
}

}  // namespace cierzo
