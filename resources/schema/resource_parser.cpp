#include "resources/schema/resource_parser.hpp"

#include <fmt/core.h>

#include <algorithm>
#include <set>

#include "manifests/ascii.hpp"
#include "manifests/join.hpp"
#include "resources/common/certificates.hpp"
#include "resources/common/units.hpp"
#include "resources/desired/bounds.hpp"
#include "resources/desired/desired.hpp"
#include "resources/desired/expand.hpp"
#include "resources/desired/identity.hpp"
#include "resources/desired/role_overrides.hpp"
#include "resources/desired/secrets.hpp"
#include "resources/domain_xml/template.hpp"
#include "resources/model/attribute_table.hpp"
#include "resources/schema/affinity_rules.hpp"
#include "resources/schema/attributes.hpp"
#include "resources/schema/autoscale_settings.hpp"
#include "resources/schema/backup/settings.hpp"
#include "resources/schema/checks/guest_access.hpp"
#include "resources/schema/checks/host_checks.hpp"
#include "resources/schema/checks/installation.hpp"
#include "resources/schema/checks/standby.hpp"
#include "resources/schema/cloud/overflow_settings.hpp"
#include "resources/schema/cloud_config.hpp"
#include "resources/schema/cloud_init.hpp"
#include "resources/schema/colocated_roles.hpp"
#include "resources/schema/inline_roles.hpp"
#include "resources/schema/kinds/kinds.hpp"
#include "resources/schema/lab/lab_parser.hpp"
#include "resources/schema/legacy/role_files.hpp"
#include "resources/schema/network/interfaces.hpp"
#include "resources/schema/role_addresses.hpp"
#include "resources/schema/type_fields.hpp"
#include "resources/schema/type_parser.hpp"
#include "resources/schema/volumes.hpp"

namespace cierzo {
namespace {

using manifests::Diagnostic;
using manifests::Entry;
using manifests::Position;
using manifests::Value;

constexpr std::size_t name_max = 40;  // Leaves space for role and position in a 63-byte host name.

bool holds_undef(const Value& value) {
  if (const auto* array = value.get<manifests::Array>()) {
    return std::ranges::any_of(*array, holds_undef);
  }
  if (const auto* hash = value.get<manifests::Hash>()) {
    return std::ranges::any_of(*hash, [](const Entry& entry) { return holds_undef(entry.value); });
  }
  return value.is_null();
}

class ResourceReader {
 public:
  ResourceReader(const manifests::Declaration& declaration, const Type& type,
                 const FileReader& read_file)
      : declaration_(declaration), type_(type), read_file_(read_file) {
    prefix_ = declaration.type + "." + declaration.title + ".";
  }

  ResourceRead read() {
    resource_.type = type_.name;
    resource_.type_digest = type_.digest;
    resource_.name = ResourceName{declaration_.title};
    for (const Entry& entry : declaration_.attributes) {
      if (entry.value.is_null() && is_known(entry.key)) continue;
      // After a syntax error, undef can be the placeholder for a value that is already reported.
      if (!declaration_.complete && holds_undef(entry.value)) continue;
      read_entry(entry);
      if (address_count_ <= cluster_addresses_max) continue;
      error(entry.at, entry.key, too_many_addresses());
      return {{}, std::move(diagnostics_), std::move(resource_), {}, {}};
    }
    check_name();
    const Value* ensure = manifests::find(declaration_.attributes, "ensure");
    if (!ensure || ensure->is_null()) {
      missing(declaration_.at, "ensure", "required (running, stopped or absent)");
    }
    const Value* disk = manifests::find(declaration_.attributes, "disk_mode");
    resource_.default_disk = !disk || disk->is_null();
    const Value* scsi = manifests::find(declaration_.attributes, "scsi_disks");
    resource_.default_scsi = !scsi || scsi->is_null();
    read_overrides();
    fill_defaults();
    warn_of_missing_attributes();
    if (!manifests::has_errors(diagnostics_)) check_certificates();
    check_layout();
    const ResourceContext context{resource_, type_, role_at_, prefix_, diagnostics_};
    check_exclusive_roles(context);
    for (const auto& [role, text] : find_name_clashes(resource_)) context.error(role, "", text);
    read_policies(context);
    check_cardinality();
    check_max_from_role();
    check_rules(context);
    add_share_volumes(context, resource_);
    check_maxima();
    for (const auto& [key, at] : setting_at_) places_.settings[key] = to_string(at);
    check_disk_settings(context);
    check_installation(context);
    check_interfaces(context);
    warn_of_colocated_roles(context);
    if (!manifests::has_errors(diagnostics_)) check_autoscaled_vms(context);
    if (backup_) resource_.backup = read_backup_settings(*backup_, context, read_file_);
    if (!manifests::has_errors(diagnostics_)) check_overflow_vms(context);
    if (!manifests::has_errors(diagnostics_)) check_guest_access(context);
    if (!manifests::has_errors(diagnostics_)) check_standbys(context);
    places_.title = to_string(declaration_.at);
    if (places_.first_mac.empty()) places_.first_mac = places_.title;
    ResourceRead result{{}, std::move(diagnostics_), std::move(resource_), std::move(places_), {}};
    manifests::sort_and_truncate(result.diagnostics);
    if (!manifests::has_errors(result.diagnostics) && declaration_.complete) {
      result.resource = result.draft;
    }
    return result;
  }

 private:
  FieldReport field(const std::string& name) { return {prefix_ + name, diagnostics_}; }
  void error(const Position& at, const std::string& name, const std::string& expected) {
    field(name).error(at, expected);
  }
  // Reports a missing attribute, unless a syntax error may have hidden it.
  void missing(const Position& at, const std::string& name, const std::string& expected) {
    if (declaration_.complete) error(at, name, expected);
  }
  void reject(const Entry& entry, const std::string& expected) {
    field(entry.key).reject(entry.value, expected);
  }

  [[nodiscard]] bool is_known(const std::string& name) const {
    return type_.role(RoleName{name}) || type_.attributes.contains(name) || find_built_in(name);
  }

  void read_entry(const Entry& entry) {
    const RoleName role_name{entry.key};
    if (const RoleType* role = type_.role(role_name)) {
      RoleValues values = read_role_values(entry.value, *role, read_file_, field(entry.key));
      role_at_[role_name] = entry.at;
      address_count_ += values.slots.size();
      locate({}, entry, 1);
      resource_.roles[role_name] = {.slots = std::move(values.slots),
                                    .count = values.count,
                                    .rules = std::move(values.rules),
                                    .stateful = values.stateful,
                                    .overflow = std::move(values.overflow),
                                    .renamed_from = values.renamed_from};
      for (const auto& [address, at] : values.places) {
        places_.addresses.emplace(address, to_string(at));
      }
      if (!values.vm.empty()) overrides_[role_name] = std::move(values.vm);
      if (values.autoscale) autoscale_[role_name] = std::move(*values.autoscale);
      for (auto& [name, text] : values.attributes) {
        store(entry.key + "." + name, role->attributes.at(name), std::move(text));
      }
    } else if (const auto found = type_.attributes.find(entry.key);
               found != type_.attributes.end()) {
      read_attribute(entry, found->second);
    } else if (find_built_in(entry.key)) {
      read_built_in(entry);
    } else if (entry.key == stateful_field) {
      error(entry.at, entry.key, "is a field of a role; put it next to the role's ip and image");
    } else {
      std::vector<std::string> known;
      for (const RoleType& other : type_.roles) known.push_back(other.name.value);
      for (const auto& [name, attribute] : type_.attributes) known.push_back(name);
      for (const BuiltInAttribute& other : built_in_attributes()) known.emplace_back(other.name);
      diagnostics_.push_back(unknown_field(
          entry.at, prefix_ + entry.key, entry.key, known,
          type_.roles_in_manifest
              ? "unknown attribute; to declare a role, write {ip: ADDRESS, image: IMAGE, ...}"
              : "unknown attribute"));
    }
  }

  // Without a count, an autoscaled role begins with its minimum.
  void read_policies(const ResourceContext& context) {
    for (const auto& [role, entry] : autoscale_) {
      auto policy = read_autoscale(entry, role, context, read_file_);
      if (!policy) continue;
      RoleSpec& spec = resource_.roles.at(role);
      spec.count = spec.count.value_or(policy->min);
      spec.autoscale = std::move(policy);
    }
  }

  void store(const std::string& name, const AttributeType& attribute, std::string text) {
    if (attribute.secret) {
      resource_.secrets[name] = std::move(text);
    } else {
      resource_.attributes[name] = std::move(text);
    }
  }

  void read_attribute(const Entry& entry, const AttributeType& attribute) {
    if (is_compound(attribute.kind)) {
      return store(entry.key, attribute,
                   read_compound(entry.value, attribute, read_file_, field(entry.key)));
    }
    auto text = attribute_text(entry.value, attribute);
    if (!text) return error(entry.value.at, entry.key, invalid_value(entry.value, attribute));
    // An empty password, as from an unset variable of a template, would let everybody in.
    if (attribute.generate && text->empty())
      return error(entry.value.at, entry.key, "must not be empty; omit it to get a generated one");
    if (attribute.secret && *text != stored_secret) {
      field(entry.key).warn(entry.at, "is a secret in plain text; keep this file private");
    }
    store(entry.key, attribute, std::move(*text));
  }

  // The attribute table parses every attribute that is one scalar and is independent of the others.
  void read_built_in(const Entry& entry) {
    const std::string& key = entry.key;
    locate({}, entry, key == "volumes" ? 2 : 0);
    if (key == "pool") return read_pool(entry);
    if (key == "user_data" || key == "ssh_authorized_keys") return read_cloud_init(entry);
    if (key == "channel" || key == "ssh_user" || key == "ssh_key") return read_channel(entry);
    if (key == "volumes") {
      resource_.volumes = read_volumes(entry.value, field(key));
      return;
    }
    if (key == "backup") {
      backup_ = &entry;
      return;
    }
    const BuiltInAttribute& row = *find_built_in(key);
    auto text = row.is_text                                    ? scalar_text(entry.value)
                : std::ranges::contains(row.choices(), "true") ? boolean_text(entry.value)
                                                               : canonical_text(entry.value);
    if (key == "allowed_addresses" || key == "cdrom") {
      text = manifests::join(as_list(entry.value), "\n", [](const Value& element) {
        return scalar_text(element).value_or("?");
      });
    }
    if (key == "pm_password" || key == "root_password") {
      if (!text)
        error(entry.value.at, key, "must be a string");
      else if (!text->empty()) {
        field(key).warn(entry.at, "is ignored; remove the password from this file");
      }
      return;
    }
    if (!text)
      return reject(entry,
                    entry.value.is_ambiguous_number() ? "must be a number" : "must be a string");
    if (key == "vm_domain") return read_template(entry, *text);
    if (!check_choice(entry, *text)) return;
    if (const ValueError expected = row.parse(resource_, *text)) {
      return reject(entry, *expected);
    }
    if (key == "guest_setup") network_ = &entry;
    if (key == "starting_mac_address") places_.first_mac = to_string(entry.value.at);
  }

  // Records where a setting is, with `depth` levels of the mappings in it.
  void locate(const std::string& prefix, const Entry& entry, int depth = 0) {
    const auto* fields = entry.value.get<manifests::Hash>();
    setting_at_[prefix + entry.key] = fields ? entry.at : entry.value.at;
    if (entry.key == "overflow") {
      for (const auto& [key, at] : locate_overflow(entry.value))
        setting_at_[prefix + "overflow." + key] = at;
    }
    if (!fields || depth == 0) return;
    for (const Entry& inner : *fields) locate(prefix + entry.key + ".", inner, depth - 1);
  }

  // Reports each value above its maximum once, however many roles inherit it.
  void check_maxima() {
    if (manifests::has_errors(diagnostics_)) return;
    std::set<std::string> reported;
    for (const auto& entry : role_at_) {
      const std::string own = entry.first.value + ".";
      const auto report = [&](const std::string& name, const std::string& size,
                              const std::string& most) {
        // Without a value of its own, the size is the default, and the maximum is to blame.
        for (const std::string& key : {own + name, own + name + "_max", name, name + "_max"}) {
          if (!setting_at_.contains(key)) continue;
          if (!reported.insert(key).second) return;
          return error(setting_at_.at(key), key,
                       fmt::format("{} is {}, but {}_max is {}; lower it, or raise the maximum, "
                                   "which restarts running VMs",
                                   name, size, name, most));
        }
      };
      const VmSettings vm = vm_settings_of({entry.first}, resource_);
      if (vm.memory_max_kib != 0 && vm.memory_kib > vm.memory_max_kib)
        report("vm_mem", print_memory(vm.memory_kib), print_memory(vm.memory_max_kib));
      if (vm.vcpus_max != 0 && vm.vcpus > vm.vcpus_max)
        report("vm_ncpu", std::to_string(vm.vcpus), std::to_string(vm.vcpus_max));
    }
  }

  // Reports an error and returns false if the attribute has choices and `text` is not one of them.
  bool check_choice(const Entry& entry, const std::string& text) {
    const std::vector<std::string>& choices = find_built_in(entry.key)->choices();
    if (choices.empty() || std::ranges::count(choices, text) > 0) return true;
    field(entry.key).unknown(entry.value.at, text, choices, "unknown value '" + text + "'");
    return false;
  }

  void read_pool(const Entry& entry) {
    const auto* array = entry.value.get<manifests::Array>();
    resource_.pool.clear();
    if (array && array->empty()) {
      return error(entry.value.at, "pool", "must not be empty; omit it to allow all hosts");
    }
    for (const Value& element : as_list(entry.value)) {
      const auto text = scalar_text(element);
      if (!text || text->empty()) {
        field("pool").reject(element, "must be names or addresses of hosts");
      } else if (text->find_first_of(", \t\n*/") != std::string::npos) {
        field("pool").reject(element, "must be a host name or a list such as [node1, node2]");
      } else if (std::count(resource_.pool.begin(), resource_.pool.end(), *text) > 0) {
        error(element.at, "pool", "duplicate host '" + *text + "'");
      } else {
        resource_.pool.push_back(*text);
      }
    }
  }

  // The value is a path, or the XML itself.
  void read_template(const Entry& entry, const std::string& value) {
    const bool is_xml = !value.starts_with('/') && value.contains('<');
    const std::string path = is_xml ? "vm_domain" : value;
    const auto text = is_xml ? value : field(entry.key).read_text(path, entry.value.at, read_file_);
    if (!text) return;
    const auto errors = template_errors(*text, path, prefix_ + "vm_domain");
    diagnostics_.insert(diagnostics_.end(), errors.begin(), errors.end());
    resource_.domain_template = *text;
  }

  void read_cloud_init(const Entry& entry) {
    for_cloud_init_.push_back(&entry);
    if (entry.key == "user_data") {
      resource_.cloud_init.user_data = read_user_data(entry.value, read_file_, field(entry.key));
    } else {
      resource_.cloud_init.ssh_keys = read_ssh_keys(entry.value, read_file_, field(entry.key));
    }
  }

  // Reads each role's overrides into a copy of the resource, so that the same checks apply to them.
  void read_overrides() {
    std::map<RoleName, ResourceReader> readers;
    bool cloud_init = false, ssh = false;  // Whether any role uses these.
    for (const auto& [role, entries] : overrides_) {
      ResourceReader& own =
          readers.emplace(role, ResourceReader(declaration_, type_, read_file_)).first->second;
      own.prefix_ = prefix_ + role.value + ".";
      static_cast<VmSettings&>(own.resource_) = resource_;
      own.channel_ = channel_;
      for (const Entry& entry : entries) own.read_built_in(entry);
      for (const auto& [key, at] : own.setting_at_) setting_at_[role.value + "." + key] = at;
      cloud_init = cloud_init || own.resource_.network == NetworkBy::cloud_init;
      ssh = ssh || own.channel_ != nullptr;
      own.check_cloud_init(false);
      own.check_channel(false);
      diagnostics_.insert(diagnostics_.end(), own.diagnostics_.begin(), own.diagnostics_.end());
    }
    check_cloud_init(cloud_init);
    const bool all_override_network = std::ranges::all_of(role_at_, [&](const auto& role) {
      const auto own = overrides_.find(role.first);
      return own != overrides_.end() && manifests::find(own->second, "guest_setup");
    });
    if (!channel_ || !all_override_network) check_channel(ssh);
    for (const auto& [role, own] : readers) {
      std::set<std::string> given;
      for (const Entry& entry : overrides_.at(role)) given.insert(entry.key);
      store_role_overrides(role, own.resource_, given, resource_);
    }
  }

  // Rejects cloud-init attributes without `guest_setup: cloud-init`, unless a role uses them.
  void check_cloud_init(bool used_by_role) {
    const CloudInit& given = resource_.cloud_init;
    for (const Entry* entry : for_cloud_init_) {
      const auto* path = entry->value.get<std::string>();
      if (entry->key == "user_data" && path)
        check_cloud_config(given.user_data.reveal(), *path, !given.ssh_keys.empty(),
                           field(entry->key));
    }
    if (resource_.network == NetworkBy::cloud_init) return;
    resource_.cloud_init = {};
    for (const Entry* entry : for_cloud_init_) {
      if (used_by_role) continue;
      error(entry->at, entry->key, "requires `guest_setup: cloud-init`");
    }
  }

  void read_channel(const Entry& entry) {
    const std::string text = scalar_text(entry.value).value_or("");
    if (entry.key == "channel") {
      if (check_choice(entry, text)) (void)find_built_in(entry.key)->parse(resource_, text);
      channel_ = text == "ssh" ? &entry : nullptr;
      return;
    }
    for_ssh_.push_back(&entry);
    if (entry.key == "ssh_key") {
      resource_.ssh.key = read_private_key(entry.value, read_file_, field(entry.key));
    } else if (is_user_name(text)) {
      resource_.ssh.user = text;
    } else {
      reject(entry, "must be a valid user name");
    }
  }

  void check_channel(bool used_by_role) {
    if (resource_.access == GuestAccess::none && resource_.network == NetworkBy::agent) {
      resource_.network = NetworkBy::image;
      if (network_)
        reject(*network_, "must be `image` or `cloud-init` for a guest with `channel: none`");
    }
    if (!channel_) {
      resource_.ssh = {};
      for (const Entry* entry : for_ssh_) {
        if (used_by_role) continue;
        error(entry->at, entry->key, "requires `channel: ssh`");
      }
      return;
    }
    if (resource_.ssh.user.empty()) resource_.ssh.user = "root";
    if (resource_.network == NetworkBy::agent) {
      error(channel_->at, channel_->key,
            "ssh requires `guest_setup: cloud-init` or `guest_setup: image`, because the guest "
            "must get "
            "its address without the guest agent");
    } else if (resource_.network == NetworkBy::image && resource_.ssh.key.empty() &&
               std::ranges::none_of(for_ssh_,
                                    [](const Entry* entry) { return entry->key == "ssh_key"; })) {
      error(channel_->at, channel_->key,
            "ssh with `guest_setup: image` requires `ssh_key`, because no key can be installed in "
            "the guest");
    }
  }

  // The name must be valid in a host name, because instances and guests are named after it.
  void check_name() {
    const std::string& name = resource_.name.value;
    const Value* given = manifests::find(declaration_.attributes, "name");
    if (given && given->is_null()) given = nullptr;
    const auto reject_name = [&](const std::string& rule) {
      const FieldReport report(declaration_.type + "." + declaration_.title, diagnostics_);
      given ? report.reject(*given, rule) : report.error(declaration_.at, rule);
    };
    if (name.size() > name_max || !manifests::is_alnum_or(name, "-")) {
      reject_name(
          fmt::format("a name must consist of at most {} letters, digits and hyphens", name_max));
    } else if (name.front() == '-') {
      reject_name("a name must not start with a hyphen");
    }
  }

  void fill_default(const std::string& name, const AttributeType& attribute, const Position& at) {
    if (resource_.attributes.count(name) + resource_.secrets.count(name) != 0) return;
    if (const auto text = default_value(attribute, resource_)) {
      store(name, attribute, *text);
    } else if (attribute.required &&
               // An invalid value is already reported.
               !manifests::find(declaration_.attributes, name)) {
      missing(at, name, "required");
    }
  }

  void fill_defaults() {
    for (const auto& [name, attribute] : type_.attributes) {
      fill_default(name, attribute, declaration_.at);
    }
    for (const auto& [role, at] : role_at_) {
      for (const auto& [name, attribute] : type_.role(role)->attributes) {
        fill_default(role.value + "." + name, attribute, at);
      }
    }
  }

  // A server that has refused a certificate would have none after its next start.
  void check_certificates() {
    for (const Entry& entry : declaration_.attributes) {
      const AttributeType* attribute = find_value(type_.attributes, entry.key);
      if (!attribute || attribute->private_key_in.empty()) continue;
      const std::string chain = value_or(resource_.secrets, entry.key).reveal(),
                        key = value_or(resource_.secrets, attribute->private_key_in).reveal();
      if (chain.empty() || chain == stored_secret || key == stored_secret) continue;
      if (const std::string problem = find_certificate_problem(chain + "\n" + key);
          !problem.empty())
        error(entry.value.at, entry.key, problem + "; check it and " + attribute->private_key_in);
    }
  }

  void warn_of_missing_attributes() {
    const auto is_set = [&](const std::string& name) {
      const Value* value = manifests::find(declaration_.attributes, name);
      return value && !value->is_null() && scalar_text(*value) != "";
    };
    for (const Entry& entry : declaration_.attributes) {
      const AttributeType* attribute = find_value(type_.attributes, entry.key);
      if (!attribute || !is_set(entry.key)) continue;
      for (const auto& [other, text] : attribute->warn_without) {
        if (!is_set(other)) field(entry.key).warn(entry.at, text);
      }
    }
  }

  // Chooses the first layout with the most declared roles, and reports each declared role that
  // belongs only to other layouts.
  void check_layout() {
    if (type_.layouts.empty()) return;
    const auto declared_of = [&](const std::set<RoleName>& layout) {
      return std::count_if(role_at_.begin(), role_at_.end(),
                           [&](const auto& declared) { return layout.count(declared.first) != 0; });
    };
    layout_ = &*std::max_element(
        type_.layouts.begin(), type_.layouts.end(),
        [&](const auto& a, const auto& b) { return declared_of(a) < declared_of(b); });
    const auto chosen = std::ranges::find_if(type_.roles, [&](const RoleType& role) {
      return role_at_.contains(role.name) && layout_->contains(role.name);
    });
    for (const RoleType& role : type_.roles) {
      if (role_at_.count(role.name) == 0 || in_use(role)) continue;
      const auto found = std::ranges::find_if(type_.layouts, [&](const std::set<RoleName>& layout) {
        return layout.count(role.name) != 0;
      });
      error(role_at_.at(role.name), role.name.value,
            "cannot be mixed with " + chosen->name.value + ": use roles of {" + names_of(*layout_) +
                "} or of {" + names_of(*found) + "}");
    }
  }

  // Checks the attributes that a role's VM count limits. This needs a resource without errors.
  void check_max_from_role() {
    if (manifests::has_errors(diagnostics_)) return;
    for (const auto& [name, attribute] : type_.attributes) {
      const auto given = resource_.attributes.find(name);
      if (!attribute.max_from_role || given == resource_.attributes.end()) continue;
      const RoleName& counted = *attribute.max_from_role;
      const auto vms = expand(resource_, type_);
      const auto count = std::ssize(members(vms, counted));
      if (std::stoll(given->second) <= count) continue;
      const Value* given_value = manifests::find(declaration_.attributes, name);
      error(given_value ? given_value->at : declaration_.at, name,
            fmt::format("must be at most {}, the number of VMs with the role {}, got {}", count,
                        counted.value, given->second));
    }
  }

  [[nodiscard]] bool in_use(const RoleType& role) const {
    if (!layout_ || layout_->count(role.name) != 0) return true;
    return std::ranges::none_of(type_.layouts,
                                [&](const auto& layout) { return layout.count(role.name) != 0; });
  }

  // True if a declared role implies this one, as a composite or as its fallback.
  [[nodiscard]] bool is_implied(const RoleType& role) const {
    if (role.fallback_role && role_at_.count(*role.fallback_role) != 0) return true;
    return std::ranges::any_of(role_at_, [&](const auto& declared) {
      const auto& parts = type_.role(declared.first)->composed_of;
      return std::find(parts.begin(), parts.end(), role.name) != parts.end();
    });
  }

  void check_cardinality() {
    if (resource_.ensure == Ensure::absent && role_at_.empty()) {
      return missing(
          declaration_.at, "ensure",
          "an absent resource must still declare its roles; otherwise run: agentctl delete " +
              resource_.name.value);
    }
    const auto is_required = [](const RoleType& role) { return role.least > 0; };
    if (resource_.ensure == Ensure::stopped && role_at_.empty() &&
        std::ranges::any_of(type_.roles, is_required)) {
      return missing(
          declaration_.at, "ensure",
          "a stopped resource must still declare its roles; otherwise run: agentctl stop " +
              resource_.name.value);
    }
    for (const RoleType& role : type_.roles) {
      const auto declared = role_at_.find(role.name);
      if (declared == role_at_.end()) {
        if (role.least > 0 && in_use(role) && !is_implied(role)) {
          missing(declaration_.at, role.name.value, "required");
        }
        continue;
      }
      const int slots = static_cast<int>(resource_.role(role.name).slots.size());
      if (role.most && slots > *role.most) {
        error(declared->second, role.name.value,
              *role.most == 0 ? "cannot be declared, because it is part of other roles"
                              : fmt::format("at most {} address{}, got {}", *role.most,
                                            *role.most == 1 ? "" : "es", slots));
      }
      // `least` applies to the declared addresses, and min_instances to those in use.
      const int wanted = wanted_count(resource_, role.name);
      const int least = slots < role.least ? role.least : role.min_instances;
      if (slots > 0 && wanted < least) {
        error(declared->second, role.name.value,
              fmt::format("needs at least {} instance(s), got {}", least, wanted));
      }
    }
  }

  const manifests::Declaration& declaration_;
  const Type& type_;
  const FileReader& read_file_;
  std::string prefix_;
  Resource resource_;
  std::vector<Diagnostic> diagnostics_;
  std::map<RoleName, Position> role_at_;
  std::size_t address_count_ = 0;
  Places places_;
  std::map<std::string, Position> setting_at_;  // By the keys of Places::settings.
  const std::set<RoleName>* layout_ = nullptr;
  // These members point into the declaration.
  std::vector<const Entry*> for_cloud_init_, for_ssh_;
  const Entry* channel_ = nullptr;  // Set only for `channel: ssh`.
  const Entry* network_ = nullptr;
  const Entry* backup_ = nullptr;
  std::map<RoleName, std::vector<Entry>> overrides_;
  std::map<RoleName, Entry> autoscale_;
};

}  // namespace

ResourceRead read_resource(const manifests::Declaration& declaration, const Type& type,
                           const FileReader& read_file) {
  if (type.has_seats) return read_lab(declaration, type, read_file);
  if (!type.roles_in_manifest) {
    std::vector<Diagnostic> legacy, of_checks;
    auto current = replace_legacy_attributes(declaration, type, read_file, legacy);
    std::optional<Type> own;
    if (std::string checks = extract_host_checks(current, type, of_checks); !checks.empty()) {
      auto files = type.files;
      files[checks_file] = std::move(checks);
      own = read_type(files, type.name).type;
    }
    ResourceRead read = ResourceReader(current, own ? *own : type, read_file).read();
    locate_host_checks(declaration, own ? *own : type, read.places);
    read.diagnostics.insert(read.diagnostics.end(), legacy.begin(), legacy.end());
    read.diagnostics.insert(read.diagnostics.end(), of_checks.begin(), of_checks.end());
    manifests::sort_and_truncate(read.diagnostics);
    if (!of_checks.empty()) read.resource.reset();
    read.own_type = std::move(own);
    return read;
  }
  InlineRoles extracted = extract_inline_roles(declaration, type);
  ResourceRead read = ResourceReader(extracted.declaration, extracted.type, read_file).read();
  read.diagnostics.insert(read.diagnostics.end(), extracted.diagnostics.begin(),
                          extracted.diagnostics.end());
  manifests::sort_and_truncate(read.diagnostics);
  if (manifests::has_errors(read.diagnostics)) read.resource.reset();
  locate_host_checks(declaration, extracted.type, read.places);
  read.own_type = std::move(extracted.type);
  return read;
}

}  // namespace cierzo
