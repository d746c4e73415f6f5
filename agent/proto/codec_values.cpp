// Terms, stamps, timings and catalogs.
#include <cmath>

#include "agent/proto/codec_parts.hpp"

namespace cierzo::codec {

HostId get_host(std::uint32_t id, Checker& check, const char* what) {
  check.require(id != 0, what);
  return HostId{id};
}

Duration get_length(std::int64_t nanoseconds, Checker& check, const char* what) {
  check.require(nanoseconds >= 0 && Duration(nanoseconds) <= length_max, what);
  return Duration(nanoseconds);
}

wire::Term put(const Term& term) {
  wire::Term to;
  to.set_counter(term.counter);
  to.set_owner(term.owner.value);
  return to;
}

Term get(const wire::Term& from) { return {from.counter(), HostId{from.owner()}}; }

wire::Stamp put(const Stamp& stamp) {
  wire::Stamp to;
  *to.mutable_term() = put(stamp.term);
  to.set_sequence(stamp.sequence);
  return to;
}

Stamp get(const wire::Stamp& from, Checker& check) {
  check.require(from.has_term(), "stamp: no term");
  return {get(from.term()), from.sequence()};
}

void describe(Table<Term>& table) {
  table.delegate<wire::Term>(put, [](const wire::Term& from, Checker&) { return get(from); });
}

void describe(Table<Stamp>& table) { table.delegate<wire::Stamp>(put, get); }

wire::BootTime put(const BootTime& at) {
  wire::BootTime to;
  to.set_boot(at.boot);
  to.set_at(at.at.count());
  return to;
}

BootTime get(const wire::BootTime& from, Checker& check) {
  return {check.name(from.boot(), "boot id: too long"), Time(from.at())};
}

wire::Timing put(const election::Timing& timing) {
  wire::Timing to;
  to.set_heartbeat(timing.heartbeat.count());
  to.set_leader_lease(timing.leader_lease.count());
  to.set_host_lease(timing.host_lease.count());
  to.set_answer(timing.answer.count());
  to.set_drift(timing.drift);
  to.set_guard_delay(timing.guard_delay.count());
  to.set_destroy_after(timing.destroy_after.count());
  to.set_failover_delay(timing.failover_delay.count());
  return to;
}

// A received timing must meet the same conditions as a configured one.
election::Timing get(const wire::Timing& from, Checker& check) {
  constexpr const char* impossible = "timing: impossible values";
  const auto length = [&check](std::int64_t nanoseconds) {
    // The limit prevents overflow in multiples of these durations.
    check.require(Duration(nanoseconds) <= std::chrono::hours(24), impossible);
    return get_length(nanoseconds, check, impossible);
  };
  election::Timing to;
  to.heartbeat = length(from.heartbeat());
  to.leader_lease = length(from.leader_lease());
  to.host_lease = length(from.host_lease());
  to.answer = length(from.answer());
  to.drift = from.drift();
  to.guard_delay = length(from.guard_delay());
  to.destroy_after = length(from.destroy_after());
  to.failover_delay = length(from.failover_delay());
  check.require(check.ok() && std::isfinite(to.drift) && election::validate(to).empty(),
                impossible);
  return to;
}

wire::LongestLeases put(const election::LongestLeases& longest) {
  wire::LongestLeases to;
  to.set_leader_lease(longest.leader_lease.count());
  to.set_host_lease(longest.host_lease.count());
  to.set_host_minus_leader_lease(longest.host_minus_leader_lease.count());
  return to;
}

election::LongestLeases get(const wire::LongestLeases& from, Checker& check) {
  constexpr const char* negative = "longest leases: an impossible length";
  return {get_length(from.leader_lease(), check, negative),
          get_length(from.host_lease(), check, negative),
          get_length(from.host_minus_leader_lease(), check, negative)};
}

wire::Configuration put(const election::Configuration& members) {
  wire::Configuration to;
  *to.mutable_as_of() = put(members.as_of);
  *to.mutable_version() = put(members.version);
  to.set_text(members.text);
  to.set_links(members.links);
  return to;
}

election::Configuration get(const wire::Configuration& from, Checker& check) {
  check.require(from.has_as_of() && from.has_version(), "members: a part is missing");
  return {get(from.as_of(), check), get(from.version(), check), from.text(), from.links()};
}

wire::Catalog put(const election::Catalog& catalog) {
  wire::Catalog to;
  *to.mutable_stamp() = put(catalog.stamp);
  for (const auto& [key, value] : catalog.entries) {
    wire::CatalogEntry& entry = *to.add_entries();
    entry.set_key(key);
    entry.set_value(value);
  }
  return to;
}

election::Catalog get(const wire::Catalog& from, Checker& check) {
  election::Catalog to;
  check.require(from.has_stamp(), "catalog: no stamp");
  to.stamp = get(from.stamp(), check);
  for (const wire::CatalogEntry& entry : from.entries()) {
    check.require(!entry.key().empty(), "catalog: an entry without a key");
    check.require(entry.has_value(), "catalog: an entry without a value");
    const bool fresh =
        to.entries.emplace(check.name(entry.key(), "catalog: a key is too long"), entry.value())
            .second;
    check.require(fresh, "catalog: duplicate key");
  }
  return to;
}

wire::CatalogDelta put(const election::CatalogDelta& delta) {
  wire::CatalogDelta to;
  to.set_whole(delta.whole);
  *to.mutable_follows() = put(delta.follows);
  *to.mutable_stamp() = put(delta.stamp);
  for (const election::CatalogChange& change : delta.changes) {
    wire::CatalogEntry& entry = *to.add_changes();
    entry.set_key(change.key);
    if (change.value) entry.set_value(*change.value);
  }
  return to;
}

election::CatalogDelta get(const wire::CatalogDelta& from, Checker& check) {
  election::CatalogDelta to;
  check.require(from.has_follows() && from.has_stamp(), "catalog change: no stamp");
  to.whole = from.whole();
  to.follows = get(from.follows(), check);
  to.stamp = get(from.stamp(), check);
  for (const wire::CatalogEntry& entry : from.changes()) {
    check.require(!entry.key().empty(), "catalog change: an entry without a key");
    election::CatalogChange& change = to.changes.emplace_back();
    change.key = check.name(entry.key(), "catalog change: a key is too long");
    if (entry.has_value()) change.value = entry.value();
  }
  return to;
}

}  // namespace cierzo::codec
