// The seats of a lab: their users, passwords and addresses. A lab is an ordinary Resource whose
// slots name a seat and whose settings are attributes of its type. Pure. (docs/design/RESOURCES.md)
#pragma once
#include <string>
#include <vector>

#include "resources/lab/roster.hpp"
#include "resources/model/resource.hpp"

namespace cierzo {

[[nodiscard]] bool is_lab(const Resource& resource);

// Returns an attribute of resources/types/lab/type.yaml, or an empty string if it is not set.
[[nodiscard]] std::string lab_attribute(const Resource& lab, const std::string& name);

// Returns "student1" to "studentN".
[[nodiscard]] std::vector<Seat> numbered_seats(int count);
// Returns the seats of the roster, or the numbered ones.
[[nodiscard]] std::vector<Seat> seats_of(const Resource& lab);

// Returns a user whom hosts below free_logins_level cannot read, or an empty string.
[[nodiscard]] std::string find_free_login(const Resource& lab);

// Derives a password such as "lusab-babad-gutih" from the lab's generated secret. It has 48 bits,
// and reveals neither the secret nor another password.
[[nodiscard]] std::string seat_password(const Resource& lab, const std::string& user);

// Returns the lab as the scripts of one seat may see it. Its only attributes are those of the
// login: `user`, `password`, `ssh_key` and `sudo`.
[[nodiscard]] Resource lab_as_seen_by_seat(const Resource& lab, const Seat& seat);

// Returns the addresses of `ips`, in order. It is empty for a resource that is no lab.
[[nodiscard]] std::vector<std::string> lab_addresses(const Resource& lab);
// Returns the same addresses as ranges of the form "FIRST-LAST", or none if the lab has
// `isolate_seats: false`.
[[nodiscard]] std::vector<std::string> isolated_ranges(const Resource& lab);

// Gives each VM of `lab` the address that it has in the stored lab `before`, if `ips` still has
// that. New VMs get addresses that no VM of `before` has, because a removed VM may still run.
// Returns an error if there are too few, or if a running VM would get another address, and
// otherwise an empty string.
[[nodiscard]] std::string keep_seat_addresses(const Resource& before, Resource& lab);

// Describes a change that would discard the disks of all seats at once, such as a renamed role or a
// switch from `seats` to `roster`. The result is empty for any other change.
[[nodiscard]] std::string describe_loss_of_all_seat_disks(const Resource& before,
                                                          const Resource& lab);

}  // namespace cierzo
