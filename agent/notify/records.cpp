#include "agent/notify/records.hpp"

#include "agent/proto/api.pb.h"

namespace cierzo::notify {

Target target_of(const api::NotifyTargetRequest& request) {
  Target target{
      request.name(), request.url(),    request.user(), request.password(),
      request.ca(),   request.no_tls(), request.from(), {request.to().begin(), request.to().end()}};
  if (request.has_after_s()) target.after = std::chrono::seconds(request.after_s());
  return target;
}

std::vector<Target> decode_targets(const std::vector<std::string>& records) {
  std::vector<Target> targets;
  for (const std::string& bytes : records) {
    api::NotifyTargetRequest record;
    if (!record.ParseFromString(bytes)) continue;
    Target target = target_of(record);
    if (find_target_errors(target).empty()) targets.push_back(std::move(target));
  }
  return targets;
}

std::string encode_ledger(const Ledger& ledger) {
  api::NotifyLedger record;
  for (const auto& [key, entry] : ledger.entries) {
    api::NotifyLedger::Entry& made = *record.add_entries();
    made.set_key(key);
    made.set_title(entry.title);
    made.set_began(entry.began);
    made.set_due(entry.phase == Ledger::Phase::due);
    made.set_sent(entry.phase == Ledger::Phase::sent);
    made.set_outage(entry.is_outage);
    made.set_ended(entry.ended);
  }
  for (const auto& [instance, from] : ledger.failovers) {
    api::NotifyLedger::Failover& made = *record.add_failovers();
    made.set_instance(instance);
    made.set_from(from);
  }
  record.set_unnamed_failovers(ledger.unnamed_failovers);
  record.set_last_sent(ledger.last_sent);
  return record.SerializeAsString();
}

Ledger decode_ledger(const std::string& bytes) {
  Ledger ledger;
  api::NotifyLedger record;
  if (!record.ParseFromString(bytes)) return ledger;
  for (const api::NotifyLedger::Entry& entry : record.entries()) {
    const Ledger::Phase phase = entry.sent()  ? Ledger::Phase::sent
                                : entry.due() ? Ledger::Phase::due
                                              : Ledger::Phase::pending;
    ledger.entries[entry.key()] = {entry.title(), entry.began(), phase, entry.outage(),
                                   entry.ended()};
  }
  for (const auto& failover : record.failovers())
    ledger.failovers[failover.instance()] = failover.from();
  ledger.unnamed_failovers = record.unnamed_failovers();
  ledger.last_sent = record.last_sent();
  return ledger;
}

}  // namespace cierzo::notify
