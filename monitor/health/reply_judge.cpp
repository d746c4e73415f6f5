#include "monitor/health/reply_judge.hpp"

#include <algorithm>
#include <utility>

#include "resources/common/lookup.hpp"
#include "resources/common/text.hpp"

namespace cierzo {
namespace {

// A guest that fell silent this long before another has had a fault of its own.
constexpr Duration common_cause_window = std::chrono::minutes(1);
constexpr Duration trial_after = std::chrono::minutes(2);
constexpr Duration next_result_slack = std::chrono::seconds(5);
// The failures of a guest count once its disk has been idle for this long. It may still be shutting
// down, which should_try_reboot_before_reset() allows for.
constexpr Duration idle_disk_after = std::chrono::seconds(30);
// Every VM is probed twice within this time, unless the probes themselves time out.
constexpr Duration probe_wait_max = std::chrono::seconds(10);
constexpr Duration outage_slack = std::chrono::minutes(1);

}  // namespace

// A firewall on the host looks like a firewall in the guest, except that it silences all guests.
// One reply from any other service shows that the host's path works.
bool ReplyJudge::are_all_checks_on_network_unanswered(const ReplyHistory& own) const {
  if (!own.silent_since) return false;
  bool has_company = false;
  for (const auto& [key, other] : reply_histories_) {
    if (&other == &own || other.network != own.network) continue;
    if (other.last_reply > *own.silent_since) return false;
    const Time fell_silent = other.silent_since.value_or(*own.silent_since);
    has_company = has_company || fell_silent + common_cause_window >= own.last_reply;
  }
  return has_company;
}

// Guests that do not even answer ARP may all hang. The failure of one of them counts in the end. If
// its reset helps, its replies make the failures of the others count too.
bool ReplyJudge::is_first_silent_guest_to_reset(const ReplyHistory& own, Time now) const {
  const auto first = std::ranges::find_if(reply_histories_, [&](const auto& entry) {
    const ReplyHistory& witness = entry.second;
    return witness.network == own.network && !witness.address_answers && witness.silent_since &&
           *witness.silent_since + common_cause_window >= own.last_reply;
  });
  return first != reply_histories_.end() && &first->second == &own &&
         now >= *own.silent_since + trial_after;
}

void ReplyJudge::track_disk_activity_while_failing(const RoleKey& key, const RoleCheck& check,
                                                   std::optional<std::uint64_t> disk_requests,
                                                   Time now) {
  std::erase_if(outages_, [now](const auto& entry) { return entry.second.expires < now; });
  if (!disk_requests) return;
  Outage& outage = outages_.try_emplace(key, Outage{now, *disk_requests}).first->second;
  if (std::exchange(outage.disk_requests, *disk_requests) != *disk_requests)
    outage.last_disk_request = now;
  outage.expires = now + check.every + check.timeout + outage_slack;
}

// From outside, a shutdown looks like a failed service. A reset does most harm to a guest that is
// writing, such as one that installs an update, so that guest gets the time of a shutdown.
bool ReplyJudge::may_be_shutting_down(const RoleKey& key, const RoleCheck& check, Time now) const {
  const Outage* outage = find_value(outages_, key);
  return outage && outage->last_disk_request &&
         now - *outage->last_disk_request < idle_disk_after &&
         now - outage->since < check.timeouts.shutdown;
}

bool ReplyJudge::should_try_reboot_before_reset(const InstanceName& instance, Time now) const {
  bool has_lived = false;
  for (const auto& [key, outage] : outages_) {
    if (key.first != instance || outage.expires < now) continue;
    if (outage.reboot_requested) return false;
    has_lived = has_lived || outage.has_replied || outage.last_disk_request.has_value();
  }
  return has_lived;
}

void ReplyJudge::note_reboot_request(const InstanceName& instance, Time now) {
  for (auto& [key, outage] : outages_) {
    if (key.first == instance) outage.reboot_requested = now;
  }
}

Checks::Result ReplyJudge::judge(const InstanceName& instance, const RoleCheck& check,
                                 const CheckReply& reply, const Circumstances& circumstances,
                                 Time now) {
  using Reply = CheckReply::Kind;
  using Kind = Checks::Result::Kind;
  if (reply.kind == Reply::not_sent) return {Kind::unanswered, reply.text};
  const RoleKey key{instance, check.role};
  const bool is_silent = reply.kind == Reply::no_reply;
  if (!is_silent) reply_histories_[key] = {circumstances.network, circumstances.sent};
  ReplyHistory* own = find_value(reply_histories_, key);
  if (own != nullptr) {
    if (is_silent && !own->silent_since) own->silent_since = circumstances.sent;
    own->address_answers = circumstances.address_answers;
    own->expires = now + check.every + check.timeout + next_result_slack;
  }
  if (reply.kind == Reply::passed) {
    outages_.erase(key);
    return {Kind::passed, {}};
  }
  const bool begins_outage = !outages_.contains(key);
  track_disk_activity_while_failing(key, check, circumstances.disk_requests, now);
  // A guest that refuses is alive, and may have written just before its service stopped.
  Outage* const outage = find_value(outages_, key);
  // One that hangs during a check has accepted the connection before the outage began.
  const bool was_cut_short = begins_outage && now - circumstances.sent >= check.timeout;
  if (outage && !is_silent && !was_cut_short) {
    if (begins_outage) outage->last_disk_request = now;
    outage->has_replied = true;
  }
  // A firewall such as that of Windows drops what no service accepts, but the kernel answers ARP.
  if (outage && circumstances.address_answers && !circumstances.address_is_contested &&
      circumstances.address_probed >= outage->since) {
    outage->has_replied = true;
  }
  std::erase_if(reply_histories_, [now](const auto& entry) { return entry.second.expires < now; });

  const auto excuse = [&](const std::string& why) {
    return Checks::Result{Kind::excused, reply.text + ", but " + why};
  };
  if (!circumstances.interruption.empty()) return excuse(circumstances.interruption);
  if (circumstances.address_is_contested)
    return excuse("another system may have its address. Give one of the two another address");
  if (is_silent && circumstances.network_is_suspect)
    return excuse("the network of its host may be the cause. See: agentctl host list");
  // A refusal that the guest has not sent comes from the host itself.
  if (circumstances.loss == CheckLoss::reply ||
      (circumstances.loss == CheckLoss::request && (circumstances.address_answers || !is_silent))) {
    return excuse(std::string("the ") +
                  (circumstances.loss == CheckLoss::reply ? "guest's reply" : "check") +
                  " is lost within its host. Check the firewall of that host");
  }
  // Once the guest has rebooted, it has no count of disk requests until its check has passed.
  if (outage && outage->reboot_requested && circumstances.disk_requests &&
      now - *outage->reboot_requested < check.timeouts.shutdown) {
    return excuse("the guest was asked to reboot. It is reset unless it has shut down within " +
                  format_duration(check.timeouts.shutdown) + " (shutdown_timeout)");
  }
  if (may_be_shutting_down(key, check, now)) {
    return excuse("the guest may be shutting down. While it uses its disk, it gets up to " +
                  format_duration(check.timeouts.shutdown) + " (shutdown_timeout)");
  }
  if (is_silent && own != nullptr && are_all_checks_on_network_unanswered(*own) &&
      !is_first_silent_guest_to_reset(*own, now)) {
    return excuse(
        "no other guest in its network replies to its host either. Check the firewall and the "
        "bridge of that host");
  }
  // A fast check would outrun the ARP probe that decides between a reboot and a reset. The first
  // failure still counts if it cannot cause a reset by itself, because it starts that probe.
  if (outage && !outage->has_replied && circumstances.address_answers &&
      (!begins_outage || check.failures == 1) && now - outage->since < probe_wait_max) {
    return excuse("its host has not yet probed whether the guest is alive");
  }
  return {Kind::failed, reply.text};
}

}  // namespace cierzo
