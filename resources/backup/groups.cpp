#include "resources/backup/groups.hpp"

#include "resources/desired/desired.hpp"
#include "resources/lab/seats.hpp"

namespace cierzo {

std::vector<DesiredResource> verification_groups(const DesiredResource& desired) {
  std::vector<DesiredResource> groups;
  for (const Seat& seat : seats_of(*desired.resource)) {
    const auto lab = std::make_shared<Resource>(*desired.resource);
    lab->leaving.clear();
    lab->attributes["roster"] = print_roster(std::vector<Seat>{seat});
    for (auto& [role, slots] : lab->slots)
      std::erase_if(slots, [&](const Slot& slot) { return slot.seat != seat.user; });
    groups.push_back(make_desired(lab, desired.type));
  }
  if (groups.empty()) groups.push_back(desired);
  return groups;
}

}  // namespace cierzo
