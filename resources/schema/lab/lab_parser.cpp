#include "resources/schema/lab/lab_parser.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <map>
#include <set>

#include "manifests/ascii.hpp"
#include "manifests/source.hpp"
#include "resources/common/ipv4.hpp"
#include "resources/common/lookup.hpp"
#include "resources/common/ssh_key.hpp"
#include "resources/desired/expand.hpp"
#include "resources/lab/expiry.hpp"
#include "resources/lab/roster_file.hpp"
#include "resources/lab/seats.hpp"
#include "resources/model/attribute_table.hpp"
#include "resources/schema/attributes.hpp"
#include "resources/schema/role_names.hpp"

namespace cierzo {
namespace {

using manifests::Array;
using manifests::Entry;
using manifests::Hash;
using manifests::Position;
using manifests::Value;

constexpr std::size_t seats_max = 500, host_name_max = 63;
constexpr const char* default_lab_role = "vm";

// These fields of inline roles choose addresses or relate the VMs of different seats.
constexpr std::string_view unsupported_role_fields[] = {
    "ip",       "ips",       "interfaces", "images",   "count", "autoscale",
    "overflow", "member_of", "warm_start", "affinity", "name",  "names"};

// A command with a `#!` line needs a file of its own, because the login script is for /bin/sh.
constexpr std::string_view own_file_begin = "cat >/run/cierzo/seat.start <<'CIERZO_END_OF_START'\n";
constexpr std::string_view own_file_end = "CIERZO_END_OF_START\nexec ";

std::string login_part(const Type& type) { return "(\n" + type.files.at("login") + ") || exit\n"; }

std::string with_login(const Type& type, std::string start) {
  if (!start.empty() && !start.ends_with('\n')) start += '\n';
  if (!start.starts_with("#!")) return login_part(type) + start;
  return fmt::format("{}{}{}{}{} /run/cierzo/seat.start\n", login_part(type), own_file_begin, start,
                     own_file_end, start.substr(2, start.find_first_of("\r\n") - 2));
}

// Returns null if the key is missing or undef.
const Entry* find_given(const Hash& hash, std::string_view key) {
  const Entry* entry = manifests::find_entry(hash, key);
  return entry && !entry->value.is_null() ? entry : nullptr;
}

void set_field(Hash& hash, const std::string& key, Value value) {
  if (Entry* found = find_by(hash, &Entry::key, key)) {
    found->value = std::move(value);
  } else {
    hash.push_back({key, value, value.at});
  }
}

class LabReader {
 public:
  LabReader(const manifests::Declaration& declaration, const Type& type,
            const FileReader& read_file)
      : declaration_(declaration),
        type_(type),
        read_file_(read_file),
        prefix_(declaration.type + "." + declaration.title + ".") {}

  ResourceRead read() {
    read_seats();
    read_addresses();
    read_roles();
    check_settings();
    if (!manifests::has_errors(diagnostics_)) check_address_count();
    ResourceRead result;
    result.draft.ensure = Ensure::absent;  // After an error it has nothing to compare with others.
    if (!manifests::has_errors(diagnostics_) && !seats_.empty() && !addresses_.empty()) {
      Type inline_type = type_;
      inline_type.has_seats = false;
      result = read_resource(rewritten(), inline_type, read_file_);
      add_seats(result);
    }
    result.diagnostics.insert(result.diagnostics.end(), diagnostics_.begin(), diagnostics_.end());
    manifests::sort_and_truncate(result.diagnostics);
    if (result.resource) result.resource = result.draft;
    if (manifests::has_errors(result.diagnostics)) result.resource.reset();
    return result;
  }

 private:
  void error(const Position& at, const std::string& key, const std::string& expected) {
    diagnostics_.push_back(manifests::error_at(at, prefix_ + key, expected));
  }
  // A syntax error may have hidden the attribute.
  void missing(const Position& at, const std::string& key, const std::string& expected) {
    if (declaration_.complete) error(at, key, expected);
  }
  [[nodiscard]] const Entry* given(std::string_view key) const {
    return find_given(declaration_.attributes, key);
  }

  void read_seats() {
    const Entry *count = given("seats"), *roster = given("roster");
    if (count && roster) return error(roster->at, "roster", "cannot be combined with seats");
    if (roster) return read_roster(roster->value);
    if (!count) return missing(declaration_.at, "seats", "required, unless the lab has a roster");
    const AttributeType number{AttributeKind::integer, 1, std::int64_t{seats_max}};
    const auto text = attribute_text(count->value, number);
    if (!text) return error(count->value.at, "seats", invalid_value(count->value, number));
    seats_ = numbered_seats(std::stoi(*text));
  }

  void read_roster(const Value& value) {
    if (const auto* path = value.get<std::string>()) {
      read_roster_file(*path, value.at);
    } else {
      for (const Value& line : as_list(value)) {
        const RosterLine read = parse_roster_line(scalar_text(line).value_or(""));
        add_seat(read, line.at);
      }
    }
    if (!manifests::has_errors(diagnostics_) && (seats_.empty() || seats_.size() > seats_max)) {
      error(value.at, "roster",
            fmt::format("must have from 1 to {} users, got {}", seats_max, seats_.size()));
    }
    std::ranges::sort(seats_, {}, &Seat::user);  // The order of the lines changes nothing.
  }

  void read_roster_file(const std::string& path, const Position& at) {
    const FieldReport report(prefix_ + "roster", diagnostics_);
    const auto text = report.read_text(path, at, read_file_);
    if (!text) return;
    const manifests::Source source(*text, path);
    if (source.defect()) return diagnostics_.push_back(*source.defect());
    const RosterFile file = cierzo::read_roster_file(source.text());
    if (!file.warning.empty()) report.warn(source.at(file.warning_offset), file.warning);
    for (const RosterLine& line : file.lines) add_seat(line, source.at(line.offset));
  }

  void add_seat(const RosterLine& line, const Position& at) {
    if (!line.error.empty()) return error(at, "roster", line.error);
    const auto& [user, full_name, key] = line.seat;
    const std::string damage = key.empty() || !at.is_in_text() ? "" : find_public_key_damage(key);
    if (!damage.empty()) return error(at, "roster", damage);
    const auto [first, added] = user_by_vm_.emplace(seat_as_hostname_part(user), user);
    if (added) {
      seat_at_.emplace(user, at);
      return seats_.push_back(line.seat);
    }
    const std::string other = to_string(seat_at_.at(first->second));
    error(at, "roster",
          first->second == user
              ? "duplicate user '" + user + "', first at " + other
              : "the VMs of '" + user + "' would have the same names as those of '" +
                    first->second + "' at " + other + "; rename one of them");
  }

  void read_addresses() {
    const Entry* ips = given("ips");
    if (!ips) return missing(declaration_.at, "ips", "required, such as 10.77.2.10-10.77.2.59");
    std::set<std::string> seen;
    for (const Value& element : as_list(ips->value)) {
      const std::string text = scalar_text(element).value_or("");
      const auto range = parse_range(text);
      if (!range) {
        return error(element.at, "ips", std::string(range_error(text)) + ", got " + shown(element));
      }
      for (const std::string& address : *range) {
        const std::string_view why = why_address_is_unusable(parse_ipv4(address).value_or(0));
        if (!why.empty()) return error(element.at, "ips", address + " " + std::string(why));
        if (!seen.insert(address).second) {
          return error(element.at, "ips", "duplicate address " + address);
        }
        addresses_.push_back({address, element.at});
      }
      if (seen.size() > range_max) {
        return error(element.at, "ips", fmt::format("has more than {} addresses", range_max));
      }
    }
    if (seen.empty()) error(ips->value.at, "ips", "must not be empty");
  }

  void read_roles() {
    const Entry* roles = given("roles");
    if (!roles) return add_role({default_lab_role, {Hash{}, declaration_.at}, declaration_.at});
    const auto* hash = roles->value.get<Hash>();
    if (!hash || hash->empty()) {
      return error(roles->value.at, "roles", "must be {NAME: {image: IMAGE, ...}, ...}");
    }
    for (const Entry& role : *hash) add_role(role);
  }

  void add_role(const Entry& role) {
    const std::string where = "roles." + role.key;
    // Without a hyphen in the role, LAB-ROLE-SEAT names only one VM.
    if (const auto why = role_name_error(role.key)) return error(role.at, where, *why);
    if (!role.value.is_null() && !role.value.get<Hash>()) {
      return error(role.value.at, where, "must be {image: IMAGE, start: COMMAND, ...}");
    }
    if (std::ranges::count(seats_, role.key, &Seat::user) > 0) {
      error(seat_at_.emplace(role.key, role.at).first->second, "roster",
            "the user '" + role.key + "' has the name of a role; rename one of them");
    }
    Hash fields = role.value.is_null() ? Hash{} : *role.value.get<Hash>();
    for (const std::string_view name : unsupported_role_fields) {
      const Entry* field = find_given(fields, name);
      if (!field) continue;
      error(field->at, where + "." + field->key,
            "is not available in a lab, which has one VM of each role for each seat");
    }
    if (!find_given(fields, "image")) {
      const Entry* image = given("image");
      if (!image) return missing(role.at, given("roles") ? where + ".image" : "image", "required");
      set_field(fields, "image", image->value);
    }
    if (!find_given(fields, "stateful")) set_field(fields, "stateful", {true, role.at});
    add_login(fields, role.at);
    roles_.push_back({role.key, {std::move(fields), role.at}, role.at});
  }

  // A malformed `start` stays as it is, so that the parser of inline roles reports it.
  void add_login(Hash& fields, const Position& at) const {
    const Entry* given_start = find_given(fields, "start");
    Value start = given_start ? given_start->value : Value{std::string(), at};
    Value* command = &start;
    if (auto* options = std::get_if<Hash>(&start.data)) {
      if (Entry* run = find_by(*options, &Entry::key, "run")) command = &run->value;
    }
    if (const auto* text = command->get<std::string>()) command->data = with_login(type_, *text);
    set_field(fields, "start", std::move(start));
  }

  void check_settings() {
    const Entry* expires = given("expires");
    if (expires && !parse_expiry(scalar_text(expires->value).value_or(""))) {
      error(expires->value.at, "expires",
            "must be a date, a time and its offset from UTC, such as '2027-01-15 18:00 +01:00' or "
            "'2027-01-15 17:00 UTC', got " +
                shown(expires->value));
    }
    if (const Entry* mac = given("starting_mac_address")) {
      error(mac->at, mac->key, "is not available in a lab, because its seats have no order");
    }
    for (const Entry& entry : declaration_.attributes) {
      if (entry.key == "roles" || find_built_in(entry.key) || type_.attributes.contains(entry.key))
        continue;
      std::vector<std::string> known{"roles"};
      for (const auto& [name, attribute] : type_.attributes) known.push_back(name);
      for (const BuiltInAttribute& other : built_in_attributes()) known.emplace_back(other.name);
      diagnostics_.push_back(manifests::unknown_name(
          entry.at, prefix_ + entry.key, entry.key, known,
          entry.value.get<Hash>() ? "unknown attribute; a lab's roles belong under `roles`"
                                  : "unknown attribute"));
    }
  }

  void check_address_count() {
    const std::size_t needed = seats_.size() * roles_.size();
    if (addresses_.empty() || needed <= addresses_.size()) return;
    error(given("ips")->value.at, "ips",
          fmt::format("the lab needs {} addresses, one for each VM of each seat, got {}", needed,
                      addresses_.size()));
  }

  [[nodiscard]] manifests::Declaration rewritten() const {
    manifests::Declaration result = declaration_;
    std::erase_if(result.attributes,
                  [](const Entry& entry) { return entry.key == "roles" || entry.key == "roster"; });
    for (std::size_t which = 0; which < roles_.size(); ++which) {
      Array ips;
      for (std::size_t seat = 0; seat < seats_.size(); ++seat) {
        ips.push_back(addresses_[seat * roles_.size() + which]);
      }
      Entry& role = result.attributes.emplace_back(roles_[which]);
      set_field(std::get<Hash>(role.value.data), "ips", {std::move(ips), role.at});
    }
    return result;
  }

  void add_seats(ResourceRead& read) {
    Resource& lab = read.draft;
    if (given("roster")) lab.attributes["roster"] = print_roster(seats_);
    for (const Value& address : addresses_) {
      read.places.addresses.emplace(*address.get<std::string>(), to_string(address.at));
    }
    for (auto& [role, spec] : lab.roles) {
      std::vector<Slot>& slots = spec.slots;
      bool reported = false;
      for (std::size_t i = 0; i < std::min(slots.size(), seats_.size()); ++i) {
        slots[i].seat = seats_[i].user;
        const std::string name = instance_name(lab.name, role, slots[i]).value;
        if (name.size() <= host_name_max || std::exchange(reported, true)) continue;
        error(seat_at_.emplace(slots[i].seat, declaration_.at).first->second, role.value,
              "the host name " + name + " exceeds 63 characters; shorten one of its parts");
      }
    }
  }

  const manifests::Declaration& declaration_;
  const Type& type_;
  const FileReader& read_file_;
  const std::string prefix_;
  std::vector<manifests::Diagnostic> diagnostics_;
  std::vector<Seat> seats_;
  std::map<std::string, Position> seat_at_;
  std::map<std::string, std::string> user_by_vm_;  // By the seat's part of the names of its VMs.
  Array addresses_;
  Hash roles_;  // As inline roles, still without addresses.
};

}  // namespace

ResourceRead read_lab(const manifests::Declaration& declaration, const Type& type,
                      const FileReader& read_file) {
  return LabReader(declaration, type, read_file).read();
}

std::string declared_start_script(const Type& type, const std::string& script) {
  const std::string start = script.substr(std::min(login_part(type).size(), script.size()));
  if (!start.starts_with(own_file_begin)) return start;
  return start.substr(0, start.rfind(own_file_end)).substr(own_file_begin.size());
}

}  // namespace cierzo
