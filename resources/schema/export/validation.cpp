#include "resources/schema/export/validation.hpp"

#include <algorithm>

#include "manifests/ascii.hpp"
#include "resources/desired/expand.hpp"
#include "resources/desired/role_overrides.hpp"
#include "resources/desired/secrets.hpp"
#include "resources/model/attribute_table.hpp"
#include "resources/schema/attributes.hpp"
#include "resources/schema/cloud_init.hpp"
#include "resources/schema/export/declaration.hpp"
#include "resources/schema/resource_parser.hpp"

namespace cierzo {
namespace {

// A record names no file. A time zone that this host lacks must not prevent a restore.
std::optional<std::string> read_only_time_zones(const std::string& path, std::string& error) {
  if (path.starts_with(time_zone_directory)) return std::string(time_zone_magic);
  error = "a record cannot name a file";
  return std::nullopt;
}

// The leader keeps the order of the volumes, and the secrets are checked apart.
VmSettings comparable_settings(VmSettings vm) {
  for (auto& [name, volume] : vm.volumes) volume.order = 0;
  vm.cloud_init.user_data.clear();
  vm.ssh.key.clear();
  return vm;
}

class RecordValidation {
 public:
  RecordValidation(const Resource& record, const Type& type)
      : record_(record), type_(type), report_(record.type + "." + record.name.value, found_) {}

  std::vector<manifests::Diagnostic> run() {
    Resource shown = record_;
    take_secrets(shown);
    take_names(shown);
    if (manifests::has_errors(found_)) return found_;
    Type complete = type_;  // The type has the roles that its manifest defined.
    complete.roles_in_manifest = complete.has_seats = false;
    // A record from before `backup.exclude` is valid, and its backups say which disks they lack.
    const bool excludes_none = shown.backup && shown.backup->exclude.empty();
    if (excludes_none) shown.backup->exclude = {"*"};
    const manifests::Declaration declaration = export_by_slot(shown, complete);
    if (auto parsed = parse(declaration, complete)) {
      if (excludes_none && parsed->backup) parsed->backup->exclude.clear();
      compare(*parsed);
    }
    if (type_.has_seats && !manifests::has_errors(found_)) check_lab(declaration);
    return found_;
  }

 private:
  void require(bool holds, const std::string& field) {
    if (!holds) report_.error({}, field, "has a value that no manifest can declare");
  }

  std::optional<Resource> parse(const manifests::Declaration& declaration, const Type& type) {
    ResourceRead read = read_resource(declaration, type, read_only_time_zones);
    found_.insert(found_.end(), read.diagnostics.begin(), read.diagnostics.end());
    return std::move(read.resource);
  }

  // Checks the secrets that a manifest has in files, and replaces them. A rollback can leave some
  // that the settings do not use, which the parser would refuse.
  void take_secrets(Resource& shown) {
    const auto check = [&](const Secret& secret, const std::string& field, const auto& read) {
      if (secret.empty() || secret == stored_secret) return;
      const FileReader file = [&](const std::string&, std::string&) { return secret.reveal(); };
      (void)read(manifests::Value{"/" + field}, file, report_.child(field));
    };
    const auto take = [&](VmSettings& vm, GuestAccess access) {
      check(vm.cloud_init.user_data, "user_data", read_user_data);
      check(vm.ssh.key, "ssh_key", read_private_key);
      vm.cloud_init.user_data.clear();
      vm.ssh.key = access == GuestAccess::ssh && !vm.ssh.key.empty() ? stored_secret : "";
    };
    take(shown, shown.access);
    for (auto& [name, role] : shown.roles)
      take(role.overrides.values, vm_settings_of({name}, record_).access);
  }

  // Checks the names of the VMs, and replaces them with ones that only say which slots share a VM.
  // A generated name can be longer than a declared one, and the parser orders slots by number.
  void take_names(Resource& shown) {
    constexpr std::size_t generated_name_max = 200;  // A name must fit into the names of its files.
    std::map<InstanceName, std::size_t> numbers;
    for (auto& [name, role] : shown.roles) {
      if (!type_.role(name)) report_.error({}, name.value, "the type has no such role");
      const std::string& former = role.renamed_from.value;
      require(former.empty() || manifests::is_attribute_name(former), name.value + ".renamed_from");
      for (Slot& slot : role.slots) {
        require(slot.seat.empty() != type_.has_seats, name.value + ".seat");
        const InstanceName vm = std::exchange(slot.vm, {});
        if (vm.value.empty()) continue;
        require(vm.value.size() <= generated_name_max && manifests::is_alnum_or(vm.value, "-_") &&
                    vm.value.front() != '-',
                name.value + ".name");
        if (slot.address.empty())
          slot.vm = {"vm" + std::to_string(numbers.emplace(vm, numbers.size()).first->second)};
      }
    }
  }

  // The export has only what a manifest can express, so the parser has not seen any other value.
  void compare(const Resource& parsed) {
    require(parsed.type == record_.type, "type");
    require(parsed.backup == record_.backup, "backup");
    for (const BuiltInAttribute& attribute : built_in_attributes()) {
      if (!attribute.is_vm_attribute())
        require(attribute.print(parsed) == attribute.print(record_), std::string(attribute.name));
    }
    for (const auto& [name, text] : record_.attributes)
      require(parsed.attributes.contains(name), name);
    std::map<std::string, std::vector<RoleName>> roles_by_vm;
    for (const RoleType& role : type_.roles) {
      for (const Slot& slot : record_.role(role.name).slots)
        roles_by_vm[vm_key(record_.name, role.name, slot)].push_back(role.name);
    }
    for (const auto& [vm, roles] : roles_by_vm) {
      require(comparable_settings(vm_settings_of(roles, record_)) ==
                  comparable_settings(vm_settings_of(roles, parsed)),
              roles.front().value);
    }
    const auto is_same_slot = [](const Slot& a, const Slot& b) {
      return a.address == b.address && a.image == b.image && a.interfaces == b.interfaces;
    };
    for (const auto& [name, role] : record_.roles) {
      const RoleSpec& other = parsed.role(name);
      const std::string prefix = name.value + ".";
      require(std::ranges::equal(role.slots, other.slots, is_same_slot), prefix + "ips");
      require(role.rules.affinity == other.rules.affinity, prefix + "affinity");
      require(role.overflow == other.overflow, prefix + "overflow");
      require(!role.autoscale || (other.autoscale &&
                                  role.autoscale->time_windows == other.autoscale->time_windows),
              prefix + "autoscale");
    }
  }

  // Gives the lab's own attributes to the parser of labs, with roles that have only an image.
  void check_lab(manifests::Declaration lab) {
    if (!type_.files.contains("login")) return require(false, "type");
    std::erase_if(lab.attributes, [&](const manifests::Entry& entry) {
      return entry.key != "ensure" && entry.key != "starting_mac_address" &&
             !type_.attributes.contains(entry.key);
    });
    manifests::Hash roles;
    for (const auto& [name, role] : record_.roles)
      roles.push_back({name.value, {manifests::Hash{{"image", {std::string("any")}}}}});
    lab.attributes.push_back({"roles", {std::move(roles)}});
    const std::optional<Resource> parsed = parse(lab, type_);
    if (!parsed) return;
    const auto has_interfaces = [](const Slot& slot) { return !slot.interfaces.empty(); };
    for (const auto& [name, role] : record_.roles) {
      require(std::ranges::is_permutation(role.slots, parsed->role(name).slots, {}, &Slot::seat,
                                          &Slot::seat) &&
                  std::ranges::none_of(role.slots, has_interfaces) && !role.count &&
                  !role.autoscale && !role.overflows() && role.rules.affinity.empty(),
              "roles." + name.value);
    }
  }

  const Resource& record_;
  const Type& type_;
  std::vector<manifests::Diagnostic> found_;
  const FieldReport report_;
};

}  // namespace

std::vector<std::string> find_record_errors(const Resource& record, const Type& type) {
  std::vector<std::string> errors;
  for (const manifests::Diagnostic& diagnostic : RecordValidation(record, type).run()) {
    std::string text =
        diagnostic.what + (diagnostic.expected.empty() ? "" : ": " + diagnostic.expected);
    if (diagnostic.severity == manifests::Severity::error &&
        (errors.empty() || errors.back() != text))
      errors.push_back(std::move(text));
  }
  return errors;
}

}  // namespace cierzo
