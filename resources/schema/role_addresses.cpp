#include "resources/schema/role_addresses.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <iterator>
#include <utility>

#include "manifests/ascii.hpp"
#include "manifests/lookalikes.hpp"
#include "manifests/source.hpp"
#include "manifests/text_file.hpp"
#include "resources/common/ip_address.hpp"
#include "resources/common/ipv4.hpp"
#include "resources/common/text.hpp"
#include "resources/desired/identity.hpp"
#include "resources/desired/interfaces.hpp"
#include "resources/model/attribute_table.hpp"
#include "resources/schema/affinity_rules.hpp"
#include "resources/schema/attributes.hpp"
#include "resources/schema/cloud/overflow_settings.hpp"
#include "resources/schema/network/interfaces.hpp"

namespace cierzo {
namespace {

using manifests::Array;
using manifests::Entry;
using manifests::Hash;
using manifests::Position;
using manifests::Value;

constexpr std::size_t addresses_max = range_max;  // Per role.

constexpr const char* forms =
    "must be [ip, image], [file of ips, file of images], a list of these, or {ip, image} or "
    "{ips, image, count}";

using Word = PlacedText;

std::string shown(const Word& word) { return manifests::shown(Value{word.text, word.at}); }

// An absolute path, or the name of a file in the host's image directory.
bool is_image(const std::string& text) {
  if (std::ranges::any_of(text, [](unsigned char c) { return c < 0x20; })) return false;
  if (text.starts_with('/')) return text.size() > 1 && text.back() != '/';
  return !text.empty() && text != "." && text != ".." && !text.contains('/');
}

// A relative path must not look like an address, a network or the name of an image.
bool names_list_file(const std::string& text) {
  return text.starts_with('/') || manifests::has_ending(text, ".txt") ||
         (text.contains('/') && !text.contains(':') && !manifests::is_digit(text.front()));
}

class Reader : FieldReport {
 public:
  Reader(const RoleType& role, const FileReader& read_file, const FieldReport& report)
      : FieldReport(report), role_(role), read_file_(read_file) {}

  void read(const Value& value) {
    if (const auto* hash = value.get<Hash>()) return read_hash(*hash, value.at);
    const Array parts = value.get<Array>() ? *value.get<Array>() : Array{};
    if (!parts.empty() && parts[0].is_collection()) {
      for (const Value& part : parts) {
        if (!is_full_) read(part);
      }
    } else if (parts.size() == 2 && parts[0].get<std::string>() && parts[1].get<std::string>()) {
      read_pair({*parts[0].get<std::string>(), parts[0].at},
                {*parts[1].get<std::string>(), parts[1].at});
    } else {
      reject(value, forms);
    }
  }

  void check_count() {
    const int slots = static_cast<int>(values.slots.size());
    if (values.count && slots > 0 && *values.count > slots) {
      error(
          count_at_, "count",
          fmt::format("must be at most {}, the number of addresses, got {}", slots, *values.count));
    }
  }

  RoleValues values;

 private:
  void read_pair(const Word& ip, const Word& image) {
    if (const Value dhcp = expand_short_form({"ip", {ip.text, ip.at}, ip.at}); !dhcp.is_null())
      return add_with_interfaces(dhcp, 1, {image}, image.at);
    if (!names_list_file(ip.text)) return add(addresses_of({ip}), {image}, image.at);
    const std::vector<Word> addresses = addresses_of(lines_of(ip));
    add(addresses, lines_of(image), image.at);
  }

  void read_hash(const Hash& hash, const Position& at) {
    std::vector<Word> ips, images, names;
    const Hash* names_by_address = nullptr;
    const std::size_t first_slot = values.slots.size();
    Value interfaces;  // Null for the short form.
    Position images_at = at;
    bool ips_given = false, images_given = false, overflow_given = false;
    for (const Entry& entry : hash) {
      if (entry.value.is_null() &&
          (is_vm_attribute(entry.key) || std::ranges::count(own_fields(), entry.key) > 0))
        continue;
      if (entry.key == "ip" || entry.key == "ips" ||
          (entry.key == "interfaces" && !role_.attributes.contains(entry.key))) {
        if (ips_given) {
          error(entry.at, manifests::find_entry(hash, "interfaces")
                              ? "has both an address and `interfaces`; put the address into one"
                              : "has both ip and ips");
        }
        ips_given = true;
        interfaces = entry.key == "interfaces" ? entry.value : expand_short_form(entry);
        if (interfaces.is_null()) ips = words_of(entry.value, entry.key == "ips");
      } else if (entry.key == "image" || entry.key == "images") {
        if (images_given) error(entry.at, "has both image and images");
        images_given = true;
        images_at = entry.value.at;
        images = words_of(entry.value, entry.key == "images");
      } else if ((entry.key == "name" || entry.key == "names") &&
                 !role_.attributes.contains(entry.key)) {
        if (!names.empty() || names_by_address) error(entry.at, "has both name and names");
        if (entry.key == "names") names_by_address = entry.value.get<Hash>();
        if (!names_by_address) names = words_of(entry.value, entry.key == "names");
      } else if (entry.key == "renamed_from" && !role_.attributes.contains(entry.key)) {
        read_renamed_from(entry);
      } else if (entry.key == "count") {
        read_count(entry);
      } else if (is_rule_field(entry.key) && !role_.attributes.contains(entry.key)) {
        read_rule(entry, role_.name, values.rules, *this);
      } else if (entry.key == stateful_field && !role_.attributes.contains(entry.key)) {
        read_stateful(entry);
      } else if (entry.key == "autoscale" && !role_.attributes.contains(entry.key)) {
        if (values.autoscale) error(entry.at, "autoscale", "is set twice");
        values.autoscale = entry;
      } else if (entry.key == "overflow" && !role_.attributes.contains(entry.key)) {
        if (overflow_given) error(entry.at, "overflow", "is set twice");
        values.overflow = read_overflow(entry.value, child("overflow"));
        overflow_given = true;
      } else if (is_vm_attribute(entry.key) && !role_.attributes.contains(entry.key)) {
        keep_override(entry);
      } else {
        read_attribute(entry);
      }
    }
    if (!ips_given) error(at, "ips", "required");
    // A role that runs only in a cloud needs no image on the hosts.
    if (!images_given && overflow_given &&
        (values.overflow.empty() || values.overflow.front().only)) {
      images = {{image_placeholder(values.overflow), at}};
      images_given = true;
    }
    if (!images_given) error(at, "image", "required");
    if (!ips_given || !images_given) return;
    if (interfaces.is_null()) {
      add(addresses_of(ips), images, images_at);
    } else {
      const std::size_t count = names.empty() ? unnamed_count(hash, images.size()) : names.size();
      add_with_interfaces(interfaces, count, images, images_at);
    }
    name_slots(first_slot, names);
    if (names_by_address) name_addresses(*names_by_address);
  }

  // Returns how many VMs a hash declares that has neither static addresses nor names.
  static std::size_t unnamed_count(const Hash& hash, std::size_t images) {
    const auto number = [](const Hash* from, const char* key) -> std::size_t {
      const Value* value = from ? manifests::find(*from, key) : nullptr;
      const auto text =
          value ? attribute_text(*value, {AttributeKind::integer, 0, range_max}) : std::nullopt;
      return text ? std::stoul(*text) : 0;
    };
    const Value* autoscale = manifests::find(hash, "autoscale");
    return std::max({std::size_t{1}, images, number(&hash, "count"),
                     number(autoscale ? autoscale->get<Hash>() : nullptr, "max")});
  }

  void add_with_interfaces(const Value& value, std::size_t count, const std::vector<Word>& images,
                           const Position& images_at) {
    const std::vector<MemberInterfaces> members = read_interfaces(
        value, count,
        [this](const Value& ips, bool several) { return addresses_of(words_of(ips, several)); },
        child("interfaces"));
    std::vector<Word> addresses;
    for (const MemberInterfaces& member : members) addresses.push_back(member.address);
    const std::size_t first = values.slots.size();
    add(addresses, images, images_at);
    for (std::size_t i = 0; first + i < values.slots.size(); ++i) {
      values.slots[first + i].interfaces = members[i].all;
      for (const Word& address : members[i].further_addresses) note_place(address);
      for (std::size_t k = 0; k < members[i].all.size(); ++k)
        values.places.emplace(interface_place_key(members[i].all[k]), value.get<Array>()->at(k).at);
    }
  }

  // Only the first duplicate of each range is reported.
  void note_place(const Word& address) {
    if (address.text.empty()) return;
    const auto [first, added] = values.places.emplace(address.text, address.at);
    if (added || std::exchange(duplicate_at_, to_string(address.at)) == to_string(address.at))
      return;
    error(address.at,
          "duplicate address " + address.text + ", first at " + to_string(first->second));
  }

  // Gives the names to the slots from the index `first` on.
  void name_slots(std::size_t first, const std::vector<Word>& names) {
    const std::size_t count = values.slots.size() - first;
    if (names.empty() || count == 0) return;
    if (names.size() != count) {
      return error(names.front().at, "has " + counted(count, "VM") + " but " +
                                         counted(names.size(), "name") + "; specify one for each");
    }
    for (std::size_t i = 0; i < count; ++i) name_slot(values.slots[first + i], names[i]);
  }

  void name_addresses(const Hash& names) {
    for (const Entry& entry : names) {
      Slot* slot = entry.key.empty() ? nullptr : find_by(values.slots, &Slot::address, entry.key);
      if (slot == nullptr) {
        error(entry.at, "names", "'" + entry.key + "' is not an address of the role");
        continue;
      }
      for (const Word& name : words_of(entry.value, false)) name_slot(*slot, name);
    }
  }

  void name_slot(Slot& slot, const Word& name) {
    if (!is_vm_name({name.text})) {
      error(name.at, std::string(expected_vm_name) + ", got " + shown(name));
    } else if (const auto [other, added] = name_places_.emplace(name.text, name.at); !added) {
      error(name.at, "duplicate name " + name.text + ", first at " + to_string(other->second));
    } else {
      slot.vm = {name.text};
    }
  }

  void read_renamed_from(const Entry& entry) {
    const auto* text = entry.value.get<std::string>();
    if (!text || !manifests::is_attribute_name(*text))
      return reject(entry.value, entry.key, "must be the name of a role");
    values.renamed_from = {*text};
  }

  // The fields of the role, except for its overrides of VM attributes.
  [[nodiscard]] std::vector<std::string> own_fields() const {
    std::vector<std::string> names = common_role_fields();
    for (const auto& [name, attribute] : role_.attributes) names.push_back(name);
    return names;
  }

  // Reads one string. With `several`, it also accepts a list or a file with one entry per line.
  std::vector<Word> words_of(const Value& value, bool several) {
    const auto* path = value.get<std::string>();
    if (several && path && names_list_file(*path)) return lines_of({*path, value.at});
    std::vector<Word> words;
    for (const Value& element : several ? as_list(value) : Array{value}) {
      if (const auto text = scalar_text(element)) {
        words.push_back({*text, element.at});
      } else {
        reject(element, "must be a string");
      }
    }
    return words;
  }

  void read_count(const Entry& entry) {
    const auto number = attribute_text(entry.value, {AttributeKind::integer, 0, range_max});
    if (!number) return reject(entry.value, "count", "must be an integer from 0 to 4096");
    values.count = values.count.value_or(0) + std::stoi(*number);
    count_at_ = entry.value.at;
  }

  void read_stateful(const Entry& entry) {
    const AttributeType boolean{AttributeKind::boolean};
    const auto text = attribute_text(entry.value, boolean);
    if (!text) {
      error(entry.value.at, entry.key, invalid_value(entry.value, boolean));
    } else if (values.stateful && *values.stateful != (*text == "true")) {
      error(entry.at, entry.key, "is both true and false; it applies to all VMs of the role");
    } else {
      values.stateful = *text == "true";
    }
  }

  void keep_override(const Entry& entry) {
    if (manifests::find_entry(values.vm, entry.key)) {
      return error(entry.at, entry.key, "is set twice; it applies to all VMs of the role");
    }
    values.vm.push_back(entry);
  }

  void read_attribute(const Entry& entry) {
    const auto known = role_.attributes.find(entry.key);
    if (known == role_.attributes.end()) {
      std::vector<std::string> accepted = own_fields(), all = accepted;
      for (const std::string& name : vm_attribute_names()) all.push_back(name);
      manifests::Diagnostic& found =
          child(entry.key).unknown(entry.at, entry.key, all, "unknown field");
      accepted.emplace_back("vm_mem, ...");
      found.accepted = found.nearest.empty() ? all : accepted;
      return;
    }
    if (auto text = attribute_text(entry.value, known->second)) {
      values.attributes[entry.key] = *text;
    } else {
      error(entry.value.at, entry.key, invalid_value(entry.value, known->second));
    }
  }

  std::vector<Word> lines_of(const Word& path) {
    std::vector<Word> lines;
    const auto text = read_text(path.text, path.at, read_file_, ", with one entry per line");
    if (!text) return lines;
    const manifests::Source source(*text, path.text);
    const std::string_view all = source.text();
    for (std::size_t begin = 0, end = 0; begin < all.size(); begin = end + 1) {
      end = std::min(all.find('\n', begin), all.size());
      const std::string_view whole = all.substr(begin, end - begin);
      const std::string_view line =
          trimmed(whole.substr(0, std::min(whole.find(" #"), whole.find("\t#"))));
      if (line.empty() || line.front() == '#') continue;
      lines.push_back({std::string(line), source.at(all.find(line, begin))});
    }
    if (lines.empty()) error(path.at, path.text + ": the file has no entries");
    return lines;
  }

  std::vector<Word> addresses_of(const std::vector<Word>& words) {
    std::vector<Word> addresses;
    for (const Word& word : words) {
      const auto range = parse_address_range(word.text);
      if (!range) {
        const std::string_view why =
            is_ipv6(word.text)
                ? "must be an IPv6 address, or a range of up to 4096 such as fd00::11-1a"
                : range_error(word.text);
        error(word.at, std::string(why) + ", got " + shown(word));
        continue;
      }
      // Only the first unusable address of a range is reported.
      for (const std::string& address : *range) {
        const std::string_view why = why_address_is_unusable(parse_address(address).value());
        if (why.empty()) continue;
        error(word.at, address + " " + std::string(why));
        break;
      }
      if (addresses.size() + range->size() > addresses_max) {
        error(word.at, fmt::format("has more than {} addresses", addresses_max));
        return addresses;
      }
      for (const std::string& address : *range) addresses.push_back({address, word.at});
    }
    return addresses;
  }

  void add(const std::vector<Word>& addresses, const std::vector<Word>& images,
           const Position& images_at) {
    for (const Word& image : images) {
      if (image.text.size() > image_path_bytes_max) {
        error(image.at, "the path of an image must have at most " +
                            std::to_string(image_path_bytes_max) + " bytes");
      } else if (const std::string lookalike = manifests::describe_lookalike_in(image.text);
                 !lookalike.empty() && image.at.is_in_text()) {
        error(image.at, lookalike + " in the image " + shown(image) + "; retype it");
      } else if (!is_image(image.text)) {
        error(
            image.at,
            "an image must be an absolute path or the name of a file, got " + shown(image) +
                (!image.text.contains("://") ? "" : "; fetch it with: agentctl image import URL"));
      }
    }
    if (addresses.empty() || images.empty()) return;  // Already reported.
    const std::string counts =
        "has " + counted(addresses.size(), "address") + " but " + counted(images.size(), "image");
    if (images.size() != 1 && images.size() < addresses.size()) {
      error(images_at, counts + "; specify one image for all addresses, or one for each");
      return;
    }
    if (images.size() > addresses.size()) {  // The thesis' manifests may do this.
      warn(images_at, counts + "; the extra images are ignored");
    }
    for (std::size_t i = 0; i < addresses.size(); ++i) {
      const Word& address = addresses[i];
      note_place(address);
      const Word& image = images.size() == 1 ? images[0] : images[i];
      const int position = static_cast<int>(values.slots.size()) + 1;
      values.slots.push_back({address.text, image.text, position});
    }
    if (values.slots.size() > addresses_max) {
      error(images_at, fmt::format("has more than {} addresses", addresses_max));
      values.slots.resize(addresses_max);
      is_full_ = true;
    }
  }

  const RoleType& role_;
  const FileReader& read_file_;
  Position count_at_;
  bool is_full_ = false;      // The role has too many addresses, so the rest is not read.
  std::string duplicate_at_;  // Where the last duplicate address was reported.
  std::map<std::string, Position> name_places_;
};

}  // namespace

std::vector<std::string> common_role_fields() {
  std::vector<std::string> names = {"ip", "ips", "image", "images", "count", stateful_field};
  names.emplace_back("interfaces");
  names.insert(names.end(), rule_fields.begin(), rule_fields.end());
  names.insert(names.end(), {"autoscale", "overflow", "name", "names", "renamed_from"});
  return names;
}

RoleValues read_role_values(const Value& value, const RoleType& role, const FileReader& read_file,
                            const FieldReport& report) {
  Reader reader(role, read_file, report);
  reader.read(value);
  reader.check_count();
  set_positions_from_name_suffixes(reader.values.slots);
  return std::move(reader.values);
}

}  // namespace cierzo
