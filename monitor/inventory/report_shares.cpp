#include "monitor/inventory/report_shares.hpp"

#include <algorithm>
#include <map>

#include "resources/common/text.hpp"

namespace cierzo {
namespace {

// These errors can quote the guest or the domain template.
constexpr Failure Observed::*vm_failures[] = {&Observed::start, &Observed::configure,
                                              &Observed::resume};

std::size_t guest_facts_bytes(const Observed& guest) {
  std::size_t bytes = guest.guest_error.size();
  for (const auto failure : vm_failures) bytes += (guest.*failure).error.size();
  for (const auto& [name, role] : guest.roles) {
    bytes += 24 * field_weight + name.value.size() + role.configured_digest.size() +
             role.stopped_digest.size() + role.error.size() + role.start.error.size() +
             role.stop.error.size() + role.drain.error.size();
    for (const auto& [key, value] : role.outputs)
      bytes += 3 * field_weight + key.size() + value.size();
    for (const auto& [key, value] : role.metrics) bytes += 3 * field_weight + key.size();
  }
  for (const Joined& joined : guest.joined) {
    bytes += 10 * field_weight + joined.on.value.size() + joined.member.name.value.size() +
             joined.member.role.value.size() + joined.member.address.size() + joined.digest.size() +
             joined.failure.error.size();
  }
  return bytes;
}

void leave_out_facts(Observed& guest) {
  for (const auto failure : vm_failures) (guest.*failure).error = brief((guest.*failure).error);
  guest.roles.clear();
  guest.joined.clear();
  guest.readiness = Readiness::booting;
  guest.guest_error = "the guests of its resource report more than fits into their host's report";
}

}  // namespace

void limit_guest_facts(Report& report) {
  struct ResourceFacts {
    std::size_t bytes = 0;
    std::vector<Observed*> guests;
  };
  std::map<std::string, ResourceFacts> shares;
  std::size_t total = 0;
  for (std::vector<Observed>* guests : {&report.instances, &report.gateway.guests}) {
    for (Observed& guest : *guests) {
      // The gateway does not know the resource of a cloud instance.
      ResourceFacts& share =
          shares[guest.resource.value.empty() ? guest.name.value : guest.resource.value];
      const std::size_t bytes = guest_facts_bytes(guest);
      share.bytes += bytes;
      total += bytes;
      if (bytes > 0) share.guests.push_back(&guest);
    }
  }
  while (total > guest_facts_bytes_max) {
    const auto largest =
        std::ranges::max_element(shares, {}, [](const auto& entry) { return entry.second.bytes; });
    for (Observed* guest : largest->second.guests) leave_out_facts(*guest);
    total -= largest->second.bytes;
    shares.erase(largest);
  }
}

}  // namespace cierzo
