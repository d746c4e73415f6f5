#include "resources/schema/cloud/overflow_settings.hpp"

#include <fmt/core.h>

#include <algorithm>

#include "manifests/ascii.hpp"
#include "resources/cloud/user_data.hpp"
#include "resources/common/ip_address.hpp"
#include "resources/common/units.hpp"
#include "resources/schema/attributes.hpp"
#include "resources/schema/export/field_names.hpp"
#include "resources/schema/type_fields.hpp"

namespace cierzo {
namespace {

constexpr std::size_t instance_types_max = 16, role_clouds_max = 8, cloud_label_max = 255;

bool is_cloud_word(const std::string& text) {
  return manifests::is_alnum_or(text, "-._") && text.size() <= 64;
}

// OpenStack allows any printable text as the name of an image or a flavor.
bool is_cloud_label(const std::string& text) {
  const auto is_control = [](unsigned char byte) { return byte < ' ' || byte == 127; };
  return !text.empty() && text.size() <= cloud_label_max && std::ranges::none_of(text, is_control);
}

class OverflowReader : FieldReport {
 public:
  OverflowReader(const manifests::Value& value, const FieldReport& report)
      : FieldReport(report), value_(value) {}

  Overflow read(const manifests::Hash& hash) {
    check_keys(hash, overflow_fields);
    Overflow made;
    if (const auto* cloud = require(hash, "cloud", "the name from `agentctl cloud add`")) {
      made.cloud = word(*cloud, "cloud", "the name of a cloud", is_cloud_word);
    }
    if (const auto* max = require(hash, "max", "the most instances to pay for at once")) {
      made.max = parse_small_number(canonical_text(*max).value_or("")).value_or(0);
      if (made.max < 1) reject(*max, "max", "must be a number of instances from 1 to 9999");
    }
    if (const auto* image = require(hash, "image", "the ID or name of an image of the cloud")) {
      made.image = word(*image, "image", "the ID or name of an image of the cloud", is_cloud_label);
    }
    if (const auto* types = require(hash, "types", "a list of the cloud's instance types")) {
      for (const manifests::Value& type : as_list(*types)) {
        made.types.push_back(word(type, "types", "instance types of the cloud", is_cloud_label));
      }
      if (made.types.empty() || made.types.size() > instance_types_max) {
        reject(*types, "types", fmt::format("must have 1 to {} types", instance_types_max));
      }
    }
    made.spot = flag(hash, "spot");
    made.only = flag(hash, "only");
    if (const auto* after = manifests::find(hash, "return_after"); after && !after->is_null()) {
      const std::string text = scalar_text(*after).value_or("");
      made.return_after = parse_delay(text).value_or(Duration::zero());
      if (!is_off(text) && made.return_after == Duration::zero()) {
        reject(*after, "return_after", std::string(expected_delay) + ", or off");
      } else if (made.only) {
        error(after->at, "return_after", "has no effect with `only: true`; remove one of them");
      }
    }
    return made;
  }

 private:
  const manifests::Value* require(const manifests::Hash& hash, const std::string& key,
                                  const std::string& meaning) {
    const manifests::Value* found = manifests::find(hash, key);
    if (found && !found->is_null()) return found;
    error(value_.at, key, "required (" + meaning + ")");
    return nullptr;
  }
  std::string word(const manifests::Value& value, const std::string& key, const std::string& what,
                   bool (*is_valid)(const std::string&)) {
    std::string text = scalar_text(value).value_or("");
    if (!is_valid(text)) reject(value, key, "must be " + what);
    return text;
  }
  bool flag(const manifests::Hash& hash, const std::string& key) {
    const manifests::Value* found = manifests::find(hash, key);
    if (!found || found->is_null()) return false;
    const std::string text = boolean_text(*found).value_or("");
    if (text != "true" && text != "false") reject(*found, key, "must be true or false");
    return text == "true";
  }

  const manifests::Value& value_;
};

// Returns why the VM cannot run in a cloud, or an empty string.
std::string overflow_obstacle(const Resource& resource, const RoleName& role, const Instance& vm) {
  if (vm.stateful) {
    return "a stateful role cannot run in a cloud, because a cloud instance's disk is deleted with "
           "it; if the disks have no data to keep, set stateful: false";
  }
  if (!vm.interfaces.empty() || is_ipv6(vm.address)) {
    return "a cloud instance has one interface with a static IPv4 address, so the role cannot have "
           "`interfaces`, DHCP or IPv6";
  }
  if (vm.disk != Disk::local || !declared_volumes(vm.volumes).empty() ||
      !vm.external_disks.empty()) {
    return "a cloud instance has only the disk of its image, so the role needs `disk_mode: local` "
           "and "
           "no volumes or other disks";
  }
  for (const auto& [other, spec] : resource.roles) {
    const RoleRules& rules = spec.rules;
    if (rules.affinity.empty() || (other != role && !rules.affinity.contains(role))) continue;
    return "the affinity of " + other.value + " cannot be met in a cloud";
  }
  const std::size_t bytes = manifest_user_data_bytes(vm.cloud_init);
  if (bytes <= own_user_data_max) return {};
  return fmt::format(
      "user_data and ssh_authorized_keys have {} bytes, but a cloud instance can get only {}: "
      "it may have 16 KB of user data, and the tunnel needs the rest; put the files into the image",
      bytes, own_user_data_max);
}

}  // namespace

std::vector<Overflow> read_overflow(const manifests::Value& value, const FieldReport& report) {
  const std::size_t before = report.reported();
  const auto* list = value.get<manifests::Array>();
  if (list && (list->empty() || list->size() > role_clouds_max)) {
    report.error(value.at, fmt::format("must have 1 to {} clouds", role_clouds_max));
  }
  std::vector<Overflow> clouds;
  for (const manifests::Value& entry : list ? *list : manifests::Array(1, value)) {
    const auto* hash = entry.get<manifests::Hash>();
    if (!hash) {
      report.reject(entry,
                    "must be a mapping such as {cloud: NAME, max: 8, image: ID, types: [TYPE]}, or "
                    "a list of such mappings");
      continue;
    }
    Overflow made = OverflowReader(entry, report).read(*hash);
    if (!made.cloud.empty() && find_overflow_for_cloud(clouds, made.cloud)) {
      report.error(entry.at, "cloud", made.cloud + " is listed twice; list its types in one entry");
    }
    if (!clouds.empty() && clouds.front().only != made.only) {
      report.error(entry.at, "only", "must be the same for all clouds of the role");
    }
    clouds.push_back(std::move(made));
  }
  if (report.reported() != before) clouds.clear();
  return clouds;
}

std::map<std::string, manifests::Position> locate_overflow(const manifests::Value& value) {
  std::map<std::string, manifests::Position> places;
  for (const manifests::Value& entry : as_list(value)) {
    const auto* hash = entry.get<manifests::Hash>();
    const manifests::Value* cloud = hash ? manifests::find(*hash, "cloud") : nullptr;
    if (!cloud) continue;
    for (const auto& field : *hash)
      places[scalar_text(*cloud).value_or("") + "." + field.key] = field.value.at;
  }
  return places;
}

std::string image_placeholder(const std::vector<Overflow>& clouds) {
  return !clouds.empty() && manifests::is_alnum_or(clouds.front().image, "-_")
             ? clouds.front().image
             : "none";
}

void check_overflow_vms(const ResourceContext& context) {
  for (const auto& [role, spec] : context.resource.roles) {
    if (!spec.overflows()) continue;
    check_role_has_dedicated_vms(context, role, ".overflow", overflow_obstacle);
    if (spec.overflow.front().only && spec.autoscale && spec.autoscale->warm > 0) {
      context.error(role, ".overflow", "a role that runs only in a cloud cannot have a warm pool");
    }
  }
}

}  // namespace cierzo
