#include "agent/notify/host_notifier.hpp"

#include <utility>

#include "agent/notify/records.hpp"
#include "resources/common/lookup.hpp"

namespace cierzo::notify {
namespace {

constexpr Duration election_time_max = std::chrono::seconds(10);  // A shorter gap is no problem.
constexpr const char* targets_note = "notify_targets";

}  // namespace

HostNotifier::HostNotifier(Outlet outlet, Store& store, std::function<std::string()> explain)
    : outlet_(std::move(outlet)),
      store_(store),
      notes_(store.loaded().notes),
      explain_(std::move(explain)),
      notifier_(outlet_, [this] { store_ledgers(); }) {}

std::vector<std::string> HostNotifier::stored_targets() const {
  return decode_shared_state(value_or(notes_, targets_note)).notify_targets;
}

void HostNotifier::set_targets(const std::vector<std::string>& records) {
  notifier_.set_targets(decode_targets(records), [this](const std::string& name) {
    revisions_[name] = 0;
    return decode_ledger(value_or(notes_, ledger_key(name)));
  });
  for (const Target& earlier : decode_targets(stored_targets())) {
    if (find_target(earlier.name) != nullptr) continue;
    revisions_.erase(earlier.name);
    store(ledger_key(earlier.name), "");
  }
  store(targets_note, encode_shared_state({.notify_targets = records}));
}

void HostNotifier::store_ledgers() {
  for (const auto& [name, channel] : notifier_.channels()) {
    const std::uint64_t revision = channel.tracker.revision();
    if (std::exchange(revisions_[name], revision) != revision)
      store(ledger_key(name), encode_ledger(channel.tracker.ledger()));
  }
}

void HostNotifier::store(const std::string& key, const std::string& value) {
  if (std::exchange(notes_[key], value) == value) return;
  Batch batch;
  batch.notes[key] = value;
  store_.commit(std::move(batch), [] {});
}

void HostNotifier::tick(std::optional<Time> leaderless_since) {
  if (notifier_.channels().empty()) return;
  Observation observation;
  const Time now = outlet_.executor.now();
  if (const Duration age = now - leaderless_since.value_or(now); age >= election_time_max) {
    const std::string title = outlet_.host + " has lost quorum";
    observation.problems.push_back(
        {.text = title + ": " + explain_() + ". Any VMs on it are subject to self-fencing",
         .hint = "check the other hosts and the network; on this host, run: agentctl host list",
         .subjects = {{"quorum/" + outlet_.host, title}},
         .age = age});
  }
  notifier_.observe(observation);
  store_ledgers();
}

const Target* HostNotifier::find_target(const std::string& name) const {
  const Notifier::Channel* channel = find_value(notifier_.channels(), name);
  return channel != nullptr ? &channel->target : nullptr;
}

}  // namespace cierzo::notify
