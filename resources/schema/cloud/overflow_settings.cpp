#include "resources/schema/cloud/overflow_settings.hpp"

#include <fmt/core.h>

#include <algorithm>

#include "manifests/ascii.hpp"
#include "resources/cloud/user_data.hpp"
#include "resources/desired/expand.hpp"
#include "resources/schema/attributes.hpp"
#include "resources/schema/type_fields.hpp"

namespace cierzo {
namespace {

constexpr std::size_t instance_types_max = 16;

bool is_cloud_word(const std::string& text) {
  const auto is_allowed = [](char c) {
    return manifests::is_alnum(c) || c == '-' || c == '.' || c == '_';
  };
  return !text.empty() && text.size() <= 64 && std::ranges::all_of(text, is_allowed);
}

class OverflowReader {
 public:
  OverflowReader(const manifests::Value& value, const std::string& where,
                 std::vector<manifests::Diagnostic>& diagnostics)
      : value_(value), where_(where), diagnostics_(diagnostics) {}

  Overflow read(const manifests::Hash& hash) {
    const std::vector<std::string> keys = {"cloud", "max", "image", "types", "spot", "only"};
    for (const manifests::Entry& entry : hash) {
      if (std::ranges::count(keys, entry.key) > 0) continue;
      diagnostics_.push_back(unknown_field(entry.at, where_ + "." + entry.key, entry.key, keys));
    }
    Overflow made;
    if (const auto* cloud = require(hash, "cloud", "the name from `agentctl cloud add`")) {
      made.cloud = word(*cloud, "cloud", "the name of a cloud");
    }
    if (const auto* max = require(hash, "max", "the most instances to pay for at once")) {
      made.max = small_number(scalar_text(*max).value_or("")).value_or(0);
      if (made.max < 1) reject(*max, "max", "must be a number of instances from 1 to 9999");
    }
    if (const auto* image = require(hash, "image", "an image of the cloud, such as ami-0123abcd")) {
      made.image = word(*image, "image", "an image ID such as ami-0123abcd");
      for (const char* extension : {".qcow2", ".img", ".raw"}) {
        if (is_cloud_word(made.image) && made.image.ends_with(extension))
          reject(*image, "image", "must be an image ID such as ami-0123abcd, not a file");
      }
    }
    if (const auto* types = require(hash, "types", "instance types such as [c6i.large]")) {
      for (const manifests::Value& type : as_list(*types)) {
        made.types.push_back(word(type, "types", "instance types such as c6i.large"));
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
  void reject(const manifests::Value& value, const std::string& key, const std::string& expected) {
    diagnostics_.push_back(manifests::error_at(value.at, where_ + "." + key,
                                               expected + ", got " + manifests::shown(value)));
  }
  const manifests::Value* require(const manifests::Hash& hash, const std::string& key,
                                  const std::string& meaning) {
    const manifests::Value* found = manifests::find(hash, key);
    if (found && !found->is_null()) return found;
    diagnostics_.push_back(
        manifests::error_at(value_.at, where_ + "." + key, "required (" + meaning + ")"));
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
  const std::string& where_;
  std::vector<manifests::Diagnostic>& diagnostics_;
};

// Returns why the VM cannot run in a cloud, or an empty string.
std::string overflow_obstacle(const Resource& resource, const RoleName& role, const Instance& vm) {
  for (const auto& [other, spec] : resource.roles) {
    if (other == role || !spec.has_address(vm.address)) continue;
    return "the role needs VMs of its own, but " + vm.address + " also has the role " + other.value;
  }
  if (vm.stateful) {
    return "a stateful role cannot run in a cloud, because a cloud instance's disk is deleted with "
           "it; if the disks have no data to keep, set stateful: false";
  }
  if (vm.disk != Disk::local || !vm.volumes.empty() || !vm.external_disks.empty()) {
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
      "user_data and ssh_authorized_keys have {} bytes, but a cloud instance can get only {}: EC2 "
      "allows 16 KB of user data, and the tunnel needs the rest; put the files into the image",
      bytes, own_user_data_max);
}

}  // namespace

std::optional<Overflow> read_overflow(const manifests::Value& value, const std::string& where,
                                      std::vector<manifests::Diagnostic>& diagnostics) {
  const auto* hash = value.get<manifests::Hash>();
  if (!hash) {
    diagnostics.push_back(manifests::error_at(
        value.at, where,
        "must be a mapping such as {cloud: aws, max: 8, image: ami-0123abcd, types: [c6i.large]}, "
        "got " +
            manifests::shown(value)));
    return std::nullopt;
  }
  const std::size_t before = diagnostics.size();
  Overflow made = OverflowReader(value, where, diagnostics).read(*hash);
  return diagnostics.size() == before ? std::optional(std::move(made)) : std::nullopt;
}

void check_overflow_vms(const ResourceContext& context) {
  if (!context.resource.any_role(&RoleSpec::overflow)) return;
  const Resource whole = with_all_slots(context.resource);
  const std::vector<Instance> vms = expand(whole, context.type);
  for (const auto& [role, spec] : whole.roles) {
    if (!spec.overflow) continue;
    for (const Instance& vm : vms) {
      if (!spec.has_address(vm.address)) continue;
      const std::string obstacle = overflow_obstacle(whole, role, vm);
      if (obstacle.empty()) continue;
      context.error(role, ".overflow", obstacle);
      break;
    }
    if (spec.overflow->only && spec.autoscale && spec.autoscale->warm > 0) {
      context.error(role, ".overflow", "a role that runs only in a cloud cannot have a warm pool");
    }
  }
}

}  // namespace cierzo
