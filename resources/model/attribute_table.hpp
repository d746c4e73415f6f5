// The table of built-in attributes, which every type has. It drives the manifest parser, the role
// overrides, the diff of `plan`, the VmSpec and the removal of secrets.
// docs/reference/manifests.md explains each attribute, and a test checks that. Pure.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "resources/model/resource.hpp"

namespace cierzo {

// What a refused value should have been: "must be from 1 to 512". None means success.
using ValueError = std::optional<std::string>;

// Converts between one member of `Owner` and its text.
template <class Owner>
struct AttributeAccess {
  std::function<std::string(const Owner&)> print{};
  // Accepts every text that `print` returns for a value from a manifest. It changes nothing when
  // it fails.
  std::function<ValueError(Owner&, const std::string&)> parse{};
  // Copies the member. A role can override exactly the VM attributes that have this.
  std::function<void(const Owner& from, Owner& to)> copy{};
  std::vector<std::string> choices{};  // The accepted values, if they are a fixed set.
};

// How `plan` shows that an attribute changes.
enum class ShownAs {
  value,    // "vm_ncpu: 1 -> 2"
  list,     // Like `value`, for a text with one element per line.
  changed,  // "vm_domain: changed", for a long text. The VmSpec has its hash.
};

struct BuiltInAttribute {
  std::string_view name;
  std::string_view summary;         // For the manual, in Markdown.
  std::string_view default_note{};  // For the manual, if `print` does not show the default.
  // Whichever of these two is set determines the attribute's scope. An attribute with neither is
  // ignored.
  AttributeAccess<VmSettings> vm{};      // A resource sets it, and a role can override it.
  AttributeAccess<Resource> resource{};  // Only a resource sets it.
  // No type may use the name for an attribute of its own. A new attribute is never reserved,
  // because a stored type may already use its name. The type's meaning then takes precedence.
  // resources/schema/role_names.hpp keeps the names of roles apart.
  bool reserved = false;
  // The value is never shown and not kept in revisions. Only for VM attributes.
  bool secret = false;
  ShownAs shown_as = ShownAs::value;
  std::string_view if_empty{};  // Stands for the empty text in `plan` and in the VmSpec.
  // If set, this is the attribute's name in the VmSpec. A change restarts the VM, unless
  // spec_after_live_resize() covers it.
  std::string_view restart_key{};
  // The attribute has a restart key, but a running VM can usually get a new value.
  bool is_live = false;
  // A token that is limited to its resources may change it. Leave this false if the attribute acts
  // with the cluster's credentials, or restrains the resource for the sake of others.
  bool token_may_set = false;
  // The value is a name or a version, which stays as it was typed even if it looks like a number.
  bool is_text = false;

  [[nodiscard]] bool is_vm_attribute() const { return vm.print != nullptr; }
  // These three functions use whichever of `vm` and `resource` is set.
  [[nodiscard]] std::string print(const Resource& from) const;
  [[nodiscard]] ValueError parse(Resource& to, const std::string& text) const;
  [[nodiscard]] const std::vector<std::string>& choices() const;
};

[[nodiscard]] const std::vector<BuiltInAttribute>& built_in_attributes();

// Returns null if no built-in attribute has the name.
[[nodiscard]] const BuiltInAttribute* find_built_in(std::string_view name);
[[nodiscard]] bool is_vm_attribute(std::string_view name);
[[nodiscard]] bool is_reserved(std::string_view name);

// The names of the attributes that a role can override, for suggestions.
[[nodiscard]] std::vector<std::string> vm_attribute_names();

// Parses a disk size such as "20G" into bytes. It changes nothing when it fails.
[[nodiscard]] ValueError parse_disk_size(const std::string& text, std::uint64_t& bytes);

// Refuses a bare number as the memory in a command or a form. A manifest reads it as KiB, as the
// thesis does, but a person who types it means MiB or GiB.
[[nodiscard]] ValueError check_memory_unit(const std::string& text);

// Splits the text of a list attribute into its elements.
[[nodiscard]] std::vector<std::string> list_elements(std::string_view text);

// Sets or removes the override of one attribute. `from` has its value, and null removes it.
void set_override(VmOverrides& overrides, const BuiltInAttribute& attribute,
                  const VmSettings* from);

// Returns Resource::attributes together with what the roles override, under names such as
// "database.vm_mem". With `only_secrets` it returns the secrets instead, in clear text. The two
// results share no attribute. It is only for display.
[[nodiscard]] std::map<std::string, std::string> print_attributes(const Resource& resource,
                                                                  bool only_secrets);

// The field of a role in a manifest for RoleSpec::stateful.
inline constexpr const char* stateful_field = "stateful";

// Replaces all secrets of `to`, including those of its type and its roles, with those of `from`.
void copy_secrets(const Resource& from, Resource& to);

}  // namespace cierzo
