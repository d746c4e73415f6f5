#include "resources/model/spec.hpp"

#include <fmt/core.h>

#include <utility>
#include <vector>

#include "manifests/join.hpp"
#include "resources/common/digest.hpp"
#include "resources/common/lookup.hpp"
#include "resources/common/units.hpp"
#include "resources/model/attribute_table.hpp"
#include "resources/model/instance.hpp"

namespace cierzo {
namespace {

std::string spec_value(const BuiltInAttribute& attribute, const VmSettings& vm) {
  const std::string text = attribute.vm.print(vm);
  if (text.empty()) return std::string(attribute.if_empty);
  const bool hashed = attribute.secret || attribute.shown_as != ShownAs::value;
  return hashed ? sha256(text).substr(0, 16) : text;
}

// The attributes of VmSpec::settings, with the values at which they are left out.
const auto& spec_attributes() {
  static const auto table = [] {
    std::vector<std::pair<const BuiltInAttribute*, std::string>> rows;
    for (const BuiltInAttribute& attribute : built_in_attributes()) {
      const std::string_view key = attribute.restart_key;
      const bool has_member = key == "memory" || key == "vcpus" || key == "disk";
      if (!key.empty() && !has_member) rows.emplace_back(&attribute, spec_value(attribute, {}));
    }
    return rows;
  }();
  return table;
}

}  // namespace

VmSpec spec_of(const Instance& instance) {
  VmSpec spec{instance.image, instance.memory_kib, instance.vcpus, instance.disk,
              !instance.ssh.user.empty()};
  for (const auto& [attribute, omitted] : spec_attributes()) {
    std::string value = spec_value(*attribute, instance);
    if (value != omitted) spec.settings.emplace(attribute->restart_key, std::move(value));
  }
  // The blocked ranges are left out, so that a lab can grow without a restart (LABS.md).
  if (const auto& allowed = instance.isolation.allowed; !allowed.empty()) {
    spec.settings["isolation"] =
        sha256_of({instance.address, manifests::join(allowed, " ")}).substr(0, 8);
  }
  return spec;
}

bool has_same_volumes(const VmSpec& running, const VmSpec& wanted) {
  return value_or(running.settings, "volumes") == value_or(wanted.settings, "volumes");
}

bool has_same_disks(const VmSpec& running, const VmSpec& wanted) {
  // The image of an unmanaged disk is that external disk itself.
  return running.is_known() && running.disk == wanted.disk &&
         value_or(running.settings, "template") == value_or(wanted.settings, "template") &&
         (storage_traits(wanted.disk).managed || running.image == wanted.image);
}

std::string spec_difference(const VmSpec& running, const VmSpec& wanted) {
  if (!running.is_known() || running == wanted) return {};
  std::vector<std::string> changes;
  const auto compare = [&](std::string_view key, std::string_view was, std::string_view is) {
    if (was == is) return;
    const bool is_opaque = key == "volumes" || key == "isolation";
    changes.push_back(is_opaque ? fmt::format("{} changed", key)
                                : fmt::format("{} {} -> {}", key, was, is));
  };
  compare("memory", print_memory(running.memory_kib), print_memory(wanted.memory_kib));
  compare("vcpus", std::to_string(running.vcpus), std::to_string(wanted.vcpus));
  compare("disk", storage_traits(running.disk).name, storage_traits(wanted.disk).name);
  for (const auto& [attribute, omitted] : spec_attributes()) {
    const std::string key(attribute->restart_key);
    compare(key, value_or(running.settings, key, omitted), value_or(wanted.settings, key, omitted));
  }
  compare("isolation", value_or(running.settings, "isolation"),
          value_or(wanted.settings, "isolation"));
  compare("image", running.image, wanted.image);
  return manifests::join(changes, ", ");
}

}  // namespace cierzo
