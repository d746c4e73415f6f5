#include "resources/model/spec.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <charconv>
#include <optional>
#include <vector>

#include "manifests/join.hpp"
#include "resources/common/digest.hpp"
#include "resources/common/units.hpp"
#include "resources/model/attribute_table.hpp"

namespace cierzo {
namespace {

// Every digest starts with these keys, in this order.
constexpr std::string_view mandatory_keys[] = {"memory", "vcpus", "disk", "template"};

struct DigestField {
  std::string_view key;
  const BuiltInAttribute* attribute = nullptr;
  // The value at which the field is left out. A new attribute therefore changes no existing digest.
  std::optional<std::string> omitted{};
};

std::string digest_value(const BuiltInAttribute& attribute, const VmSettings& vm) {
  if (attribute.restart_key == "memory") return std::to_string(vm.memory_kib);
  const std::string text = attribute.vm.print(vm);
  if (text.empty()) return std::string(attribute.if_empty);
  const bool hashed = attribute.secret || attribute.shown_as != ShownAs::value;
  return hashed ? sha256(text).substr(0, 16) : text;
}

// All fields before the image, in order.
const std::vector<DigestField>& digest_fields() {
  static const std::vector<DigestField> table = [] {
    std::vector<DigestField> fields;
    for (const std::string_view key : mandatory_keys) fields.push_back({key});
    for (const BuiltInAttribute& attribute : built_in_attributes()) {
      if (attribute.restart_key.empty()) continue;
      const auto mandatory = std::ranges::find(fields, attribute.restart_key, &DigestField::key);
      if (mandatory != fields.end()) {
        mandatory->attribute = &attribute;
      } else {
        fields.push_back({attribute.restart_key, &attribute, digest_value(attribute, {})});
      }
    }
    return fields;
  }();
  return table;
}

std::string field_prefix(std::string_view key) {
  return std::string(key == mandatory_keys[0] ? "" : "|").append(key).append("=");
}

// The image is the last field and takes the rest of the digest, because its name may contain '|'.
std::string_view field_value(std::string_view digest, std::string_view key,
                             std::string_view if_missing = {}) {
  const std::string prefix = field_prefix(key);
  const std::size_t at = digest.find(prefix);
  if (at == digest.npos) return if_missing;
  digest.remove_prefix(at + prefix.size());
  return key == "image" ? digest : digest.substr(0, digest.find('|'));
}

}  // namespace

std::string spec_digest(const Instance& instance) {
  std::string digest;
  for (const DigestField& field : digest_fields()) {
    const std::string value = digest_value(*field.attribute, instance);
    if (value != field.omitted) digest += field_prefix(field.key) + value;
  }
  // The blocked ranges are left out, so that a lab can grow without a restart (LABS.md).
  if (const auto& allowed = instance.isolation.allowed; !allowed.empty()) {
    const std::string addresses = sha256_of({instance.address, manifests::join(allowed, " ")});
    digest += field_prefix("isolation") + addresses.substr(0, 8);
  }
  return digest + field_prefix("image") + instance.image;
}

Size size_of(std::string_view digest) {
  Size size;
  const auto memory = field_value(digest, "memory"), vcpus = field_value(digest, "vcpus");
  std::from_chars(memory.data(), memory.data() + memory.size(), size.memory_kib);
  std::from_chars(vcpus.data(), vcpus.data() + vcpus.size(), size.vcpus);
  return size;
}

std::string image_of(std::string_view digest) { return std::string(field_value(digest, "image")); }

bool is_managed_by_ssh(std::string_view digest) {
  return field_value(digest, "channel").starts_with("ssh");
}

bool has_same_volumes(std::string_view running, std::string_view wanted) {
  return field_value(running, "volumes") == field_value(wanted, "volumes");
}

bool has_same_disks(std::string_view running, std::string_view wanted) {
  const auto same = [&](std::string_view key) {
    return field_value(running, key) == field_value(wanted, key);
  };
  // The image of an unmanaged disk is that external disk itself.
  const bool managed = std::ranges::any_of(disk_kinds, [&](Disk disk) {
    return storage_traits(disk).managed && storage_traits(disk).name == field_value(wanted, "disk");
  });
  return same("disk") && same("template") && (managed || same("image"));
}

std::string spec_difference(std::string_view running, std::string_view wanted) {
  if (running.empty() || running == wanted) return {};
  std::string text;
  const auto compare = [&](std::string_view key, std::string_view omitted) {
    if (field_value(running, key, omitted) == field_value(wanted, key, omitted)) return;
    if (!text.empty()) text += ", ";
    if (key == "volumes" || key == "isolation") {
      text.append(key).append(" changed");
      return;
    }
    const auto shown = [&](std::string_view digest) {
      return key == "memory" ? print_memory(size_of(digest).memory_kib)
                             : std::string(field_value(digest, key, omitted));
    };
    text += fmt::format("{} {} -> {}", key, shown(running), shown(wanted));
  };
  for (const DigestField& field : digest_fields()) compare(field.key, field.omitted.value_or(""));
  compare("isolation", "");
  compare("image", "");
  return text;
}

}  // namespace cierzo
