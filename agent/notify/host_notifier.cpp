#include "agent/notify/host_notifier.hpp"

#include "agent/notify/records.hpp"
#include "resources/common/lookup.hpp"

namespace cierzo::notify {
namespace {

constexpr Duration election_time_max = std::chrono::seconds(10);  // A shorter gap is no problem.

}  // namespace

void HostNotifier::set_targets(const std::vector<std::string>& records) {
  notifier_.set_targets(decode_targets(records), [](const std::string&) { return Ledger{}; });
}

void HostNotifier::tick(std::optional<Time> leaderless_since) {
  if (notifier_.channels().empty()) return;
  Observation observation;
  const Time now = outlet_.executor.now();
  if (const Duration age = now - leaderless_since.value_or(now); age >= election_time_max) {
    const std::string title = outlet_.host + " has lost quorum";
    observation.problems.push_back(
        {.text = title + ": " + explain_() + ". Any VMs on it are subject to self-fencing",
         .hint = "check the other hosts and the network; on this host, run: agentctl hosts",
         .subjects = {{"quorum/" + outlet_.host, title}},
         .age = age});
  }
  notifier_.observe(observation);
}

const Target* HostNotifier::find_target(const std::string& name) const {
  const Notifier::Channel* channel = find_value(notifier_.channels(), name);
  return channel != nullptr ? &channel->target : nullptr;
}

}  // namespace cierzo::notify
