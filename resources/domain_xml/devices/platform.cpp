#include "resources/domain_xml/devices/platform.hpp"

#include <algorithm>
#include <bit>
#include <pugixml.hpp>

namespace cierzo {
namespace {

using pugi::xml_node;

// Hosts report only on their default emulator for x86_64.
bool has_reported_emulator(xml_node domain) {
  const std::string architecture = value_of(domain.child("os").child("type"), "arch");
  const std::string_view emulator = domain.child("devices").child_value("emulator");
  return (architecture.empty() || architecture == "x86_64") &&
         (emulator.empty() || emulator.starts_with("/usr/bin/"));
}

void add_cpu_features(xml_node cpu, const char* policy, const NameList& names) {
  for (const std::string_view name : names_in(names))
    add_child(cpu, "feature", {{"policy", policy}, {"name", std::string(name)}});
}

// QEMU gives a named model 40 address bits. Half of that space is left to devices and memory slots.
void widen_physical_addresses(xml_node cpu, const Instance& instance) {
  const auto bits = std::bit_width(std::max(instance.memory_kib, instance.memory_max_kib)) + 11;
  if (bits > 40)
    add_child(cpu, "maxphysaddr", {{"mode", "emulate"}, {"bits", std::to_string(bits)}});
}

// Returns the features of a model with the changes that the children of `cpu` make.
NameList apply_cpu_features(xml_node cpu, const NameList& of_model) {
  std::set<std::string> names;
  for (const std::string_view name : names_in(of_model)) names.emplace(name);
  for (const xml_node feature : cpu.children("feature")) {
    if (has_value(feature, "policy", "disable") || has_value(feature, "policy", "forbid")) {
      names.erase(value_of(feature, "name"));
    } else {
      names.insert(value_of(feature, "name"));
    }
  }
  return to_name_list(names);
}

}  // namespace

std::string versioned_machine_type(const std::string& machine, const Instance& instance) {
  const bool is_alias = machine.empty() || machine == "pc" || machine == "q35";
  const std::string& version = is_alias && instance.machine_version.empty()
                                   ? instance.pinned_machine_version
                                   : instance.machine_version;
  if (version.empty() || (!is_alias && !machine.starts_with("pc-"))) return {};
  return (machine.contains("q35") ? "pc-q35-" : "pc-i440fx-") + version;
}

void set_machine_type(xml_node domain, const Instance& instance, const MachineTypes& types) {
  const xml_node type = domain.child("os").child("type");
  const auto supported = types.find(value_of(type, "arch"));
  if (supported == types.end()) return;
  const std::string chosen = choose_machine_type(value_of(type, "machine"), supported->second);
  if (!chosen.empty()) set_attribute(type, "machine", chosen);
  const std::string versioned = versioned_machine_type(value_of(type, "machine"), instance);
  if (versioned.empty()) return;
  if (!instance.machine_version.empty() ||
      (has_reported_emulator(domain) && supported->second.contains(versioned)))
    set_attribute(type, "machine", versioned);
}

void set_cpu_model(xml_node domain, const Instance& instance) {
  xml_node cpu = child(domain, "cpu");
  const std::string& declared = instance.cpu_model;
  const bool template_decides =
      cpu.child("model") || (cpu.attribute("mode") && !has_value(cpu, "mode", "custom"));
  if (declared.empty() && template_decides) return;
  cpu.remove_attributes();
  for (const char* name : {"model", "vendor", "feature", "cache", "maxphysaddr"})
    remove_all(cpu, name);
  GuestCpu wanted;
  if (names_cpu_model(declared)) {
    wanted.model = declared;
  } else if (declared != host_cpu_model && has_reported_emulator(domain)) {
    wanted = instance.common_cpu;
  }
  if (wanted.model.empty())
    return set_attribute(cpu, "mode",
                         has_value(domain, "type", "kvm") ? "host-passthrough" : "maximum");
  set_attribute(cpu, "mode", "custom");
  // A feature that the host has lost since its report is dropped, and prevents no failover. libvirt
  // still checks every feature of a VM that arrives by migration.
  set_attribute(cpu, "check", "none");
  add_child(cpu, "model", {{"fallback", "forbid"}}).text().set(wanted.model.c_str());
  add_cpu_features(cpu, "require", names_without(wanted.features, wanted.model_features));
  add_cpu_features(cpu, "disable", names_without(wanted.model_features, wanted.features));
  widen_physical_addresses(cpu, instance);
}

bool is_cpu_refusal(const std::string& error) {
  // QEMU's warning of a dropped feature, which any error can quote, has none of these.
  constexpr const char* signs[] = {"CPU model", "CPU feature", "CPU data", "CPU address",
                                   "guest CPU", "x86_64-cpu",  "set MSR",  "phys-bits"};
  return std::ranges::any_of(signs, [&](const char* sign) { return error.contains(sign); });
}

std::string plain_model_xml(const std::string& model) {
  pugi::xml_document document;
  const xml_node cpu = document.append_child("cpu");
  set_text(cpu, "arch", "x86_64");
  set_text(cpu, "model", model);
  return printed(cpu);
}

NameList read_required_features(const std::string& cpu_xml) {
  return apply_cpu_features(parse_xml(cpu_xml).document_element(), {});
}

void read_host_cpu(const std::string& domain_capabilities, const ModelFeatures& features_of,
                   HostPlatform& platform) {
  const pugi::xml_document document = parse_xml(domain_capabilities);
  const auto mode = [&](const char* name) {
    return document.document_element().child("cpu").find_child_by_attribute("mode", "name", name);
  };
  const xml_node custom = mode("custom"), best = mode("host-model");
  std::set<std::string> known, usable;
  for (const xml_node model : custom.children("model")) {
    known.insert(model.child_value());
    if (!has_value(model, "usable", "no")) usable.insert(model.child_value());
  }
  platform.known_models = to_name_list(known);
  platform.usable_models = to_name_list(usable);
  platform.vendor = best.child_value("vendor");
  const NameList of_model = best.child("model") ? features_of(best.child_value("model")) : "";
  if (of_model.empty()) return;
  // libvirt migrates no VM with an invariant TSC.
  platform.cpu = {best.child_value("model"),
                  names_without(apply_cpu_features(best, of_model), "invtsc"), of_model};
}

std::string read_emulator_path(const std::string& capabilities) {
  return parse_xml(capabilities).document_element().child_value("path");
}

VmPlatform read_vm_platform(const std::string& xml, const ModelFeatures& features_of) {
  const pugi::xml_document document = parse_xml(xml);
  const xml_node domain = document.document_element(), cpu = domain.child("cpu");
  VmPlatform platform{value_of(domain, "type")};
  if (!has_reported_emulator(domain)) return platform;
  platform.machine_type = value_of(domain.child("os").child("type"), "machine");
  platform.has_host_cpu =
      has_value(cpu, "mode", "host-passthrough") || has_value(cpu, "mode", "maximum");
  for (const char* level : {"dies", "clusters", "cores", "threads"}) {
    if (cpu.child("topology").attribute(level).as_int() > 1) platform.is_multicore = true;
  }
  if (platform.has_host_cpu || !cpu.child("model")) return platform;
  platform.cpu_model = cpu.child_value("model");
  platform.cpu_features = apply_cpu_features(cpu, features_of(platform.cpu_model));
  return platform;
}

}  // namespace cierzo
