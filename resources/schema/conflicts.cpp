#include "resources/schema/conflicts.hpp"

#include <map>
#include <utility>

#include "resources/common/ipv4.hpp"
#include "resources/desired/expand.hpp"
#include "resources/model/instance.hpp"
#include "resources/model/resource.hpp"

namespace cierzo {
namespace {

struct User {
  std::string name;
  std::string place;
  bool is_new = false;
  bool goes = false;  // It is being deleted.
};

// Who uses what, over the whole catalog; the second user is a conflict.
class Uses {
 public:
  // False: somebody else has it.
  bool claim(const std::string& what, User by, const std::string& advice = {}) {
    const auto [found, added] = users_.emplace(what, by);
    if (added) return true;
    User first = found->second;
    if (first.name == by.name && first.place == by.place) return true;
    if (first.is_new || by.is_new) {
      if (!by.is_new) std::swap(first, by);  // the place in front is one that can be changed now
      texts.push_back((by.place.empty() ? "" : by.place + ": ") + what + ": used by " +
                      shown(first) + " and by " + by.name + advice);
    }
    return false;
  }
  std::vector<std::string> texts;

 private:
  static std::string shown(const User& user) {
    if (!user.place.empty()) return user.name + " (" + user.place + ")";
    if (user.goes) return user.name + ", which is being deleted and may still run,";
    return user.name + (user.is_new ? "" : ", which already exists,");
  }

  std::map<std::string, User> users_;
};

// "mail-front-end-", of which each machine has one with its number.
std::string names_of(const Resource& resource, const RoleName& role) {
  return resource.name.value + "-" + host_part(role) + "-";
}

struct Machine {
  std::string name;
  std::string place;
};

std::map<std::string, Machine> vms_of(const ConflictCandidate& claimant) {
  const Resource& resource = *claimant.resource;
  std::map<std::string, Machine> machines;  // by address
  auto all = resource.slots;
  for (const auto& [role, leaving] : resource.leaving) {
    all[role].insert(all[role].end(), leaving.begin(), leaving.end());
  }
  for (const auto& [role, slots] : all) {
    for (const Slot& slot : slots) {
      Machine machine{names_of(resource, role) + std::to_string(slot.position), {}};
      if (claimant.places) {
        const auto place = claimant.places->addresses.find(slot.address);
        if (place != claimant.places->addresses.end()) machine.place = place->second;
      }
      machines.emplace(slot.address, std::move(machine));
    }
  }
  return machines;
}

}  // namespace

std::vector<std::string> conflicts(const std::vector<ConflictCandidate>& claimants) {
  Uses uses;
  for (const ConflictCandidate& claimant : claimants) {
    const Resource& resource = *claimant.resource;
    const Places* places = claimant.places;
    const bool goes = resource.ensure == Ensure::absent && places == nullptr;
    const User owner{"the " + resource.type + " '" + resource.name.value + "'",
                     places ? places->title : std::string(), places != nullptr, goes};
    if (!uses.claim("the name " + resource.name.value, owner)) continue;
    for (const auto& [role, slots] : resource.slots) {
      uses.claim("the VM names " + names_of(resource, role) + "1, ...", owner,
                 "; rename one of the resources or roles");
    }
    const auto first_mac = parse_mac(resource.first_mac);
    std::uint64_t slot = 0;
    for (const auto& [address, machine] : vms_of(claimant)) {
      const User user{machine.name, machine.place, places != nullptr, goes};
      // Two machines of one address would have one MAC, too: that says nothing new.
      if (!uses.claim(address, user) && !first_mac) continue;
      // Which machine has which MAC of a declared range does not matter here: all of it is used.
      if (first_mac) {
        uses.claim(
            "the MAC " + print_mac(*first_mac + slot++),
            {owner.name, places ? places->first_mac : std::string(), places != nullptr, goes});
      } else {
        const std::uint64_t mac = 0x525400000000ULL | (parse_ipv4(address).value_or(0) & 0xffffffU);
        uses.claim(
            "the MAC " + print_mac(mac), user,
            "; MACs are derived from addresses, so set starting_mac_address in one resource");
      }
    }
  }
  return std::move(uses.texts);
}

}  // namespace cierzo
