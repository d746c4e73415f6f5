#include "agent/notify/notifier.hpp"

#include <algorithm>

#include "resources/common/backoff.hpp"
#include "resources/common/text.hpp"

namespace cierzo::notify {
namespace {

using namespace std::chrono_literals;

constexpr Duration delivery_limit = 60s, test_limit = 20s;
// A mail server can accept a mail and then not answer the QUIT, which has a limit of its own.
constexpr Duration delivery_deadline = 2 * delivery_limit + 5s, test_deadline = test_limit + 5s;
constexpr int patient_attempts = 3;  // A mail waits that long for a recipient with a passing error.
constexpr Backoff retry_backoff{5s, 5min};

}  // namespace

void Outlet::deliver(const Target& target, const Message& message, Delivery::Skips skips,
                     std::function<void(const Outcome&)> done) const {
  const bool is_test = message.is_test;
  const Delivery delivery{render(target, message, {host, wall_seconds(), random_id()}),
                          is_test ? test_limit : delivery_limit, skips};
  offload_call(
      executor, {Pool::notify, (is_test ? "notify test " : "notify ") + target.name},
      is_test ? test_deadline : delivery_deadline, "the server did not answer in time",
      [call = send, target, delivery] {
        Outcome outcome = call ? call(target, delivery)
                               : Outcome{FailureKind::other, "this agent cannot send messages"};
        // The text can quote the server.
        outcome.text = strip_control_characters(without_secrets(outcome.text, target));
        std::ranges::replace(outcome.text, '\n', ' ');
        return outcome;
      },
      std::move(done));
}

void Notifier::set_targets(const std::vector<Target>& targets,
                           const std::function<Ledger(const std::string&)>& stored) {
  std::erase_if(channels_, [&](const auto& entry) {
    return std::ranges::count(targets, entry.first, &Target::name) == 0;
  });
  for (const Target& target : targets) {
    const auto known = channels_.find(target.name);
    if (known == channels_.end()) {
      channels_.emplace(target.name, Channel{target, Tracker(stored(target.name), outlet_.moment()),
                                             ++channels_made_});
    } else if (known->second.target != target) {
      known->second.target = target;
      known->second.retry_at = {};
    }
  }
}

void Notifier::add_failovers(const Failovers& failovers, std::size_t unnamed) {
  for (auto& [name, channel] : channels_)
    channel.tracker.add_failovers(failovers, outlet_.executor.now(), unnamed);
}

void Notifier::add_incident(const Incident& incident) {
  for (auto& [name, channel] : channels_) channel.tracker.add_incident(incident, outlet_.moment());
}

void Notifier::observe(const Observation& observation) {
  const Moment moment = outlet_.moment();
  for (auto& [name, channel] : channels_) {
    Observation own = observation;
    std::erase_if(own.problems, [key = failing_target_key(name)](const Problem& problem) {
      return std::ranges::count(problem.subjects, key, &Subject::key) > 0;
    });
    const auto message = channel.tracker.observe(own, channel.target.after, moment);
    if (message && !channel.is_sending && moment.now >= channel.retry_at) send(channel, *message);
  }
}

void Notifier::send(Channel& channel, const Message& message) {
  channel.is_sending = true;
  const auto skips =
      channel.failures < patient_attempts ? Delivery::Skips::unknown : Delivery::Skips::any;
  outlet_.deliver(channel.target, message, skips,
                  lifetime_.bind([this, name = channel.target.name, number = channel.number,
                                  message](const Outcome& outcome) {
                    const auto still = channels_.find(name);
                    if (still == channels_.end() || still->second.number != number) return;
                    finish(still->second, message, outcome);
                    if (on_result_) on_result_();
                  }));
}

void Notifier::finish(Channel& channel, const Message& message, const Outcome& outcome) {
  const std::string& name = channel.target.name;
  channel.is_sending = false;
  channel.error = outcome.ok() ? "" : outcome.text;
  if (outcome.ok()) {
    channel.failures = 0;
    channel.tracker.delivered(message, outlet_.moment());
    return outlet_.events.add("notification", name,
                              "notified " + name + ": " + title_of(message) +
                                  (outcome.text.empty() ? "" : "; " + outcome.text));
  }
  channel.retry_at = outlet_.executor.now() + retry_backoff.after(++channel.failures);
  if (channel.failures > 1) return;
  outlet_.events.add("notification", name,
                     "notification target " + name + " fails, and is retried: " + outcome.text);
}

}  // namespace cierzo::notify
