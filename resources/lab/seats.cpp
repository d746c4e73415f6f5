#include "resources/lab/seats.hpp"

#include <algorithm>
#include <charconv>
#include <map>
#include <set>

#include "resources/common/digest.hpp"
#include "resources/common/ipv4.hpp"
#include "resources/model/attribute_table.hpp"

namespace cierzo {

bool is_lab(const Resource& resource) {
  if (resource.roles.empty()) return false;
  const std::vector<Slot>& slots = resource.roles.begin()->second.slots;
  return !slots.empty() && !slots.front().seat.empty();
}

std::string lab_attribute(const Resource& lab, const std::string& name) {
  const auto found = lab.attributes.find(name);
  return found == lab.attributes.end() ? "" : found->second;
}

std::vector<Seat> numbered_seats(int count) {
  std::vector<Seat> seats;
  for (int i = 1; i <= count; ++i) seats.push_back({"student" + std::to_string(i)});
  return seats;
}

std::vector<Seat> seats_of(const Resource& lab) {
  if (!is_lab(lab)) return {};
  std::map<std::string, Seat> roster;
  for (const std::string& line : list_elements(lab_attribute(lab, "roster"))) {
    const Seat seat = parse_roster_line(line).seat;
    roster.emplace(seat.user, seat);
  }
  std::vector<Seat> seats;
  for (const Slot& slot : lab.roles.begin()->second.slots) {
    seats.push_back(roster.emplace(slot.seat, Seat{slot.seat}).first->second);
  }
  return seats;
}

std::string find_free_login(const Resource& lab) {
  for (const Seat& seat : seats_of(lab)) {
    if (!is_plain_login(seat.user)) return seat.user;
  }
  return {};
}

// The words are proquints (arXiv:0901.4016): each spells 16 bits, and can be read aloud.
std::string seat_password(const Resource& lab, const std::string& user) {
  const auto seed = lab.secrets.find("password_seed");
  if (seed == lab.secrets.end()) return {};  // Only the leader generates it.
  constexpr std::string_view consonants = "bdfghjklmnprstvz", vowels = "aiou";
  const ResourceName& name = lab.former_names.empty() ? lab.name : lab.former_names.front();
  const std::string digest = sha256_of({"seat password", seed->second.reveal(), name.value, user});
  std::string password;
  for (std::size_t at = 0; at < 12; at += 4) {
    unsigned bits = 0;
    std::from_chars(digest.data() + at, digest.data() + at + 4, bits, 16);
    if (at > 0) password += '-';
    password += {consonants[bits >> 12], vowels[bits >> 10 & 3], consonants[bits >> 6 & 15],
                 vowels[bits >> 4 & 3], consonants[bits & 15]};
  }
  return password;
}

Resource lab_as_seen_by_seat(const Resource& lab, const Seat& seat) {
  Resource view;
  view.name = lab.name;
  view.type = lab.type;
  view.attributes = {{"user", account_of(seat.user)},
                     {"ssh_key", seat.ssh_key},
                     {"sudo", lab_attribute(lab, "sudo")}};
  view.secrets = {{"password", seat_password(lab, seat.user)}};
  return view;
}

std::vector<std::string> lab_addresses(const Resource& lab) {
  std::vector<std::string> addresses;
  if (!is_lab(lab)) return addresses;
  for (const std::string& text : list_elements(lab_attribute(lab, "ips"))) {
    const auto range = parse_range(text);
    if (range) addresses.insert(addresses.end(), range->begin(), range->end());
  }
  return addresses;
}

std::vector<std::string> isolated_ranges(const Resource& lab) {
  std::vector<std::string> ranges;
  if (!is_lab(lab) || lab_attribute(lab, "isolate_seats") == "false") return ranges;
  for (const std::string& text : list_elements(lab_attribute(lab, "ips"))) {
    const auto range = parse_range(text);
    if (range) ranges.push_back(range->front() + "-" + range->back());
  }
  return ranges;
}

std::string keep_seat_addresses(const Resource& before, Resource& lab) {
  const std::vector<std::string> pool = lab_addresses(lab);
  const std::set<std::string> declared(pool.begin(), pool.end());
  std::set<std::string> unused = declared;
  // In a rolling update to other addresses, the old and the new VMs would not block each other.
  const bool stays_running = before.ensure == Ensure::running && lab.ensure == Ensure::running;
  std::map<std::pair<RoleName, std::string>, std::string> kept;
  for (const auto& [role, slots] : all_slots(before)) {
    const auto has_seat = [&name = role](const Resource& resource, const Slot& slot) {
      return std::ranges::count(resource.role(name).slots, slot.seat, &Slot::seat) > 0;
    };
    for (const Slot& slot : slots) {
      unused.erase(slot.address);
      if (declared.contains(slot.address)) {
        kept[{role, slot.seat}] = slot.address;
      } else if (stays_running && has_seat(before, slot) && has_seat(lab, slot)) {
        return "the seat " + slot.seat + " runs at " + slot.address +
               "; keep that address, or stop the lab first: agentctl stop " + lab.name.value;
      }
    }
  }
  // A seat that returns, as after a rollback, usually gets the address on its card again.
  std::vector<Slot*> waiting;
  for (auto& [role, spec] : lab.roles) {
    for (Slot& slot : spec.slots) {
      if (const auto found = kept.find({role, slot.seat}); found != kept.end()) {
        slot.address = found->second;
      } else if (unused.erase(slot.address) == 0) {
        waiting.push_back(&slot);
      }
    }
  }
  auto next = pool.begin();
  for (Slot* slot : waiting) {
    while (next != pool.end() && !unused.contains(*next)) ++next;
    if (next == pool.end()) {
      return "no address is free for the seat " + slot->seat +
             ", because removed VMs keep theirs until they have stopped. Add addresses to ips, or "
             "apply the removal first";
    }
    slot->address = *next++;
  }
  return {};
}

std::string describe_loss_of_all_seat_disks(const Resource& before, const Resource& lab) {
  if (!is_lab(before) || before.ensure == Ensure::absent || lab.ensure == Ensure::absent) return {};
  const auto missing_role = [](const Resource& of, const Resource& in) {
    for (const auto& [role, spec] : of.roles) {
      if (!in.roles.contains(role)) return role.value;
    }
    return std::string();
  };
  const std::string removed = missing_role(before, lab), added = missing_role(lab, before);
  if (!removed.empty() && !added.empty()) {
    return "the role " + added + " would not get the disks of the role " + removed;
  }
  const std::vector<Seat> seats = seats_of(lab);
  for (const Seat& old : seats_of(before)) {
    if (std::ranges::count(seats, old.user, &Seat::user) > 0) return {};
  }
  return "none of its users would remain, and the new ones would not get their disks";
}

}  // namespace cierzo
