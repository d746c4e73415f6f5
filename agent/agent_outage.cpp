// Who was there before the site was down, so that after a power cut of all hosts those that boot
// later than a majority are waited for.
//
// Such a host is lost like any other (rules 14, 15): nothing runs there. But its VMs would begin
// elsewhere on fresh disks, a moment before it is back with theirs. So leaders keep in the catalog
// in which boot they have heard each host. If the voters that have not been booted since are no
// majority, there was no leader meanwhile, and whoever is missing has probably lost power with the
// others.
#include <algorithm>

#include "agent/agent.hpp"

namespace cierzo {
namespace {

constexpr const char* boots_key = "boots";
// How exactly the next leader knows what is left of the wait. Rounded down: it ends, however often
// the leader changes.
constexpr Duration left_step = std::chrono::seconds(10);

}  // namespace

BootRecord Agent::boots() const {
  const auto& entries = node_.committed().entries;
  const auto entry = entries.find(boots_key);
  std::string error;
  if (entry == entries.end()) return {};
  return decode_boots(entry->second, error).value_or(BootRecord{});
}

void Agent::begin_boots() {
  leads_since_ = now();
  const BootRecord record = boots();
  boots_until_ = now() + (record.missing.empty() ? config_.boot_wait : record.left);
}

Agent::BootsNow Agent::boots_now(const BootRecord& before) const {
  BootsNow made;
  BootRecord& after = made.record;
  std::set<HostId> silent, stayed_on;
  for (const election::Member& member : node_.members().all()) {
    const HostId id = member.id;
    const election::HostStatus status = node_.host(id, now());
    const auto known = before.boots.find(id);
    const bool self = id == config_.self;
    const bool lost = status.liveness == election::Liveness::lost;
    // Until it has said what it has, it may fall silent again and be as unknown as before.
    const bool reported = self || (leader_ && leader_->report_of(id) != nullptr);
    if (self || (status.heard && !lost)) {
      after.boots[id] = self ? boot_ : status.stamp.boot;
      if (known != before.boots.end() && known->second == after.boots[id]) stayed_on.insert(id);
      if (!reported && before.missing.contains(id)) after.missing.insert(id);
    } else if (known != before.boots.end() && !status.fencing_record &&
               !(status.heard && reported)) {
      after.boots.insert(*known);
      if (lost) silent.insert(id);
      const bool is_open = !lost && status.liveness != election::Liveness::held && !status.unjoined;
      made.settled = made.settled && !is_open;
    }
  }
  const bool was_led = node_.members().majority([&](HostId id) { return stayed_on.contains(id); });
  made.until = was_led ? boots_until_ : leads_since_ + config_.boot_wait;
  bool more = false;
  for (const HostId id : silent) {
    const bool was_missing = before.missing.contains(id);
    if (now() < made.until && (was_missing || !was_led)) {
      after.missing.insert(id);
      more = more || !was_missing;
    } else {
      after.boots.erase(id);
    }
  }
  if (after.missing.empty()) return made;
  after.left = std::max<Duration>(made.until - now(), Duration::zero()) / left_step * left_step;
  after.declared = before.declared;
  if (more && leader_) {
    for (const auto& [name, resource] : leader_->desired().resources()) after.declared.insert(name);
  }
  return made;
}

std::optional<FullOutage> Agent::blackout() const {
  if (now() >= std::max(boots_until_, leads_since_ + config_.boot_wait)) return std::nullopt;
  BootsNow seen = boots_now(boots());
  if (seen.record.missing.empty()) return std::nullopt;
  return FullOutage{std::move(seen.record.missing), std::move(seen.record.declared), seen.until};
}

void Agent::note_boots() {
  if (!leader_ || !node_.ready(now()) || being_written(boots_key)) return;
  const BootRecord before = boots();
  const BootsNow seen = boots_now(before);
  if (!seen.settled || seen.record == before) return;
  boots_until_ = seen.until;
  for (const HostId host : seen.record.missing) {
    if (before.missing.contains(host)) continue;
    const std::string name = node_.members().name(host);
    events_.add("host", name,
                "host " + name + ": not heard since the site was down, and may still be booting: " +
                    "what may have its disk there waits for it");
  }
  write({{boots_key, encode_boots(seen.record)}}, [](WriteOutcome, const std::string&) {});
}

}  // namespace cierzo
