#include "agent/api/access/seats.hpp"

#include <algorithm>

#include "agent/api/handlers/labs.hpp"
#include "agent/api/route_table.hpp"
#include "resources/common/digest.hpp"
#include "resources/lab/expiry.hpp"
#include "resources/lab/seats.hpp"

namespace cierzo::api {
namespace {

// Many labs have a "student1", so the password selects the lab. The time that the comparison of
// digests takes says nothing about the passwords.
std::optional<OwnSeatView> find_own_seat(const Identity& client, const Leader& leader) {
  if (client.role != Role::seat) return std::nullopt;
  const std::string typed = client.token.substr(0, client.token.rfind(':'));
  for (const auto& [name, desired] : leader.desired().declared()) {
    const Resource& lab = *desired.resource;
    if (!is_lab(lab) || lab.ensure == Ensure::absent) continue;
    const auto is_proven = [&](const std::string& user) {
      const std::string password = seat_password(lab, user);
      return !password.empty() && seat_proof(typed, password) == client.token;
    };
    // A card shows the account, which has a prefix if the seat is a number.
    const std::string number = typed.substr(typed.empty() ? 0 : 1);
    const std::string user = account_of(number) == typed && is_proven(number) ? number : typed;
    if (!is_proven(user)) continue;
    OwnSeatView seat;
    seat.set_lab(name.value);
    seat.set_user(user);
    append(*seat.mutable_vms(), seat_vms(desired, user));
    if (!seat.vms().empty() && describe_expiry(lab, leader.wall_seconds()).empty()) return seat;
  }
  return std::nullopt;
}

}  // namespace

std::string seat_proof(const std::string& user, const std::string& password) {
  return user + ":" + sha256_of({"seat proof", user, password});
}

bool is_console_route(const Route& route) { return route.scope == Scope::console; }

std::optional<ApiResponse> refuse_outside_seat(const Call& call, const Leader* leader) {
  const Route& route = *call.target.route;
  const auto seat = leader ? find_own_seat(call.request.identity, *leader) : std::nullopt;
  if (leader && !seat)
    return failure(401, "this seat was removed, or its lab has ended", "ask your teacher");
  if (route.role <= Role::seat) return std::nullopt;
  if (seat && is_console_route(route) &&
      std::ranges::count(seat->vms(), call.target.name, &SeatVm::instance) > 0) {
    return std::nullopt;
  }
  return failure(403, "a lab card opens only the consoles of its own seat", "");
}

void get_own_seat(const Call& call, Leader& leader) {
  if (const auto seat = find_own_seat(call.request.identity, leader)) return call.reply(*seat);
  call.answer(not_found("this login has no seat", "log in with a lab card"));
}

}  // namespace cierzo::api
