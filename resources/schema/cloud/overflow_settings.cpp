#include "resources/schema/cloud/overflow_settings.hpp"

#include <fmt/core.h>

#include "manifests/ascii.hpp"
#include "resources/cloud/user_data.hpp"
#include "resources/common/ip_address.hpp"
#include "resources/schema/attributes.hpp"
#include "resources/schema/export/field_names.hpp"
#include "resources/schema/type_fields.hpp"

namespace cierzo {
namespace {

constexpr std::size_t instance_types_max = 16;

bool is_cloud_word(const std::string& text) {
  return manifests::is_alnum_or(text, "-._") && text.size() <= 64;
}

class OverflowReader : FieldReport {
 public:
  OverflowReader(const manifests::Value& value, const FieldReport& report)
      : FieldReport(report), value_(value) {}

  Overflow read(const manifests::Hash& hash) {
    check_keys(hash, overflow_fields);
    Overflow made;
    if (const auto* cloud = require(hash, "cloud", "the name from `agentctl cloud add`")) {
      made.cloud = word(*cloud, "cloud", "the name of a cloud");
    }
    if (const auto* max = require(hash, "max", "the most instances to pay for at once")) {
      made.max = small_number(scalar_text(*max).value_or("")).value_or(0);
      if (made.max < 1) reject(*max, "max", "must be a number of instances from 1 to 9999");
    }
    if (const auto* image = require(hash, "image", "the ID of an image of the cloud")) {
      made.image = word(*image, "image", "the ID of an image of the cloud");
      for (const char* extension : {".qcow2", ".img", ".raw"}) {
        if (is_cloud_word(made.image) && made.image.ends_with(extension))
          reject(*image, "image", "must be the ID of an image of the cloud, not a file");
      }
    }
    if (const auto* types = require(hash, "types", "a list of the cloud's instance types")) {
      for (const manifests::Value& type : as_list(*types)) {
        made.types.push_back(word(type, "types", "instance types of the cloud"));
      }
      if (made.types.empty() || made.types.size() > instance_types_max) {
        reject(*types, "types", fmt::format("must have 1 to {} types", instance_types_max));
      }
    }
    made.spot = flag(hash, "spot");
    made.only = flag(hash, "only");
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
  std::string word(const manifests::Value& value, const std::string& key, const std::string& what) {
    std::string text = scalar_text(value).value_or("");
    if (!is_cloud_word(text)) reject(value, key, "must be " + what);
    return text;
  }
  bool flag(const manifests::Hash& hash, const std::string& key) {
    const manifests::Value* found = manifests::find(hash, key);
    if (!found || found->is_null()) return false;
    const std::string text = scalar_text(*found).value_or("");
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
    return "a cloud instance has only the disk of its image, so the role needs `disk: local` and "
           "no volumes or other disks";
  }
  for (const auto& [other, spec] : resource.roles) {
    const RoleRules& rules = spec.rules;
    if (rules.affinity.empty() || (other != role && !rules.affinity.contains(role))) continue;
    return "the affinity of " + other.value + " cannot be met in a cloud";
  }
  const std::size_t bytes = own_user_data_bytes(vm.cloud_init);
  if (bytes <= own_user_data_max) return {};
  return fmt::format(
      "user_data and ssh_authorized_keys have {} bytes, but a cloud instance can get only {}: "
      "it may have 16 KB of user data, and the tunnel needs the rest; put the files into the image",
      bytes, own_user_data_max);
}

}  // namespace

std::optional<Overflow> read_overflow(const manifests::Value& value, const FieldReport& report) {
  const auto* hash = value.get<manifests::Hash>();
  if (!hash) {
    report.reject(value,
                  "must be a mapping such as {cloud: NAME, max: 8, image: ID, types: [TYPE]}");
    return std::nullopt;
  }
  const std::size_t before = report.reported();
  Overflow made = OverflowReader(value, report).read(*hash);
  return report.reported() == before ? std::optional(std::move(made)) : std::nullopt;
}

void check_overflow_vms(const ResourceContext& context) {
  for (const auto& [role, spec] : context.resource.roles) {
    if (!spec.overflow) continue;
    check_own_vms(context, role, ".overflow", overflow_obstacle);
    if (spec.overflow->only && spec.autoscale && spec.autoscale->warm > 0) {
      context.error(role, ".overflow", "a role that runs only in a cloud cannot have a warm pool");
    }
  }
}

}  // namespace cierzo
