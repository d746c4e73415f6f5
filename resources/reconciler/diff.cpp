#include "resources/reconciler/diff.hpp"

#include <algorithm>
#include <functional>
#include <iterator>
#include <map>
#include <set>
#include <utility>

#include "manifests/join.hpp"
#include "resources/common/lookup.hpp"
#include "resources/common/text.hpp"
#include "resources/common/units.hpp"
#include "resources/desired/expand.hpp"
#include "resources/desired/standby/support.hpp"
#include "resources/lab/seats.hpp"
#include "resources/model/attribute_table.hpp"
#include "resources/model/cloud/view.hpp"
#include "resources/model/spec.hpp"
#include "resources/model/state_index.hpp"
#include "resources/reconciler/deletion/deleted_disks.hpp"
#include "resources/reconciler/predicates.hpp"
#include "resources/reconciler/script_changes.hpp"
#include "resources/reconciler/volume_changes.hpp"
#include "resources/storage/records.hpp"

namespace cierzo {
namespace {

constexpr std::size_t shown_max = 200;  // A longer value is shown only as "changed".
constexpr std::size_t named_max = 8;    // Further names in a line are only counted.

template <class Texts>
std::string listed(const Texts& texts) {
  std::string out;
  std::size_t count = 0;
  for (const std::string& text : texts) {
    if (++count <= named_max) out += (out.empty() ? "" : ", ") + text;
  }
  if (count > named_max) out += " and " + std::to_string(count - named_max) + " more";
  return out.empty() ? "none" : out;
}

std::set<std::string> values_of(const std::vector<Slot>& slots, std::string Slot::*member) {
  std::set<std::string> all;
  for (const Slot& slot : slots) all.insert(slot.*member);
  return all;
}
// A VM without a static address is shown by its name.
std::set<std::string> addresses(const std::vector<Slot>& slots) {
  std::set<std::string> all;
  for (const Slot& slot : slots) all.insert(slot.address.empty() ? slot.vm.value : slot.address);
  return all;
}
auto images(const std::vector<Slot>& slots) { return values_of(slots, &Slot::image); }

std::set<std::string> without(std::set<std::string> all, const std::set<std::string>& less) {
  for (const std::string& name : less) all.erase(name);
  return all;
}

std::string interfaces_text(const Slot& slot) {
  if (slot.interfaces.empty()) return slot.address;
  const auto print = [](const Interface& interface) { return to_string(interface); };
  return "[" + manifests::join(slot.interfaces, ", ", print) + "]";
}

// Collects one line "setting: before -> after" for each changed setting.
class Details {
 public:
  void compare(const std::string& what, const std::string& before, const std::string& after) {
    if (before != after) lines.push_back(what + ": " + before + " -> " + after);
  }
  // Does nothing if the attribute has already been compared.
  void compare_built_in(std::string_view name, const Resource& before, const Resource& after) {
    const BuiltInAttribute& attribute = *find_built_in(name);
    if (!compared_.insert(name).second) return;
    const std::string was = attribute.print(before), is = attribute.print(after);
    if (attribute.secret || attribute.shown_as == ShownAs::changed) {
      if (was != is) lines.push_back(std::string(name) + ": changed");
      return;
    }
    const auto shown = [&](const std::string& text) {
      if (text.empty()) return std::string(attribute.if_empty);
      return attribute.shown_as == ShownAs::list ? listed(list_elements(text)) : text;
    };
    compare(std::string(name), shown(was), shown(is));
  }
  void compare_role(const std::string& role, const std::vector<Slot>& before,
                    const std::vector<Slot>& after) {
    const auto old = addresses(before), now = addresses(after);
    const auto come = without(now, old), gone = without(old, now);
    if (old != now) {
      const bool are_addresses = !values_of(before, &Slot::address).contains("") &&
                                 !values_of(after, &Slot::address).contains("");
      std::string text = role + ": " + counted(old.size(), are_addresses ? "address" : "VM") +
                         " -> " + std::to_string(now.size());
      if (!come.empty()) text += ", added: " + listed(come);
      if (!gone.empty()) text += ", removed: " + listed(gone);
      lines.push_back(text);
    } else if (!std::ranges::equal(before, after, {}, &Slot::address, &Slot::address) ||
               !std::ranges::equal(before, after, {}, &Slot::vm, &Slot::vm)) {
      lines.push_back(role + ": its addresses go to other VMs");
    } else if (images(before) == images(after) &&
               !std::ranges::equal(before, after, {}, &Slot::image, &Slot::image)) {
      lines.push_back(role + ": its images go to other VMs");
    }
    if (!before.empty() && !after.empty()) {
      compare(role + ": image", listed(images(before)), listed(images(after)));
    }
    std::set<std::pair<std::string, std::string>> changes;
    std::map<InstanceName, const Slot*> earlier;
    for (const Slot& slot : before) earlier[slot.vm] = &slot;
    for (const Slot& slot : after) {
      const Slot* was = value_or(earlier, slot.vm);
      if (was && was->interfaces != slot.interfaces && changes.size() < named_max)
        changes.emplace(interfaces_text(*was), interfaces_text(slot));
    }
    for (const auto& [was, is] : changes) compare(role + ": interfaces", was, is);
  }
  void compare_all(const std::map<std::string, std::string>& before,
                   const std::map<std::string, std::string>& after, bool secret) {
    std::set<std::string> names;
    for (const auto* all : {&before, &after}) {
      for (const auto& [name, text] : *all) names.insert(name);
    }
    for (const std::string& name : names) {
      const std::string was = value_or(before, name), is = value_or(after, name);
      if (was == is) continue;
      if (secret || std::max(was.size(), is.size()) > shown_max || (was + is).contains('\n')) {
        lines.push_back(name + ": changed");
      } else {
        compare(name, was.empty() ? "not set" : was, is.empty() ? "not set" : is);
      }
    }
  }

  std::vector<std::string> lines;

 private:
  std::set<std::string_view> compared_;
};

std::string text_or_off(const auto& setting) { return setting ? to_string(*setting) : "off"; }

std::string roster_change(const Resource& before, const Resource& after) {
  std::set<std::string> old, now;
  for (const Seat& seat : seats_of(before)) old.insert(seat.user);
  for (const Seat& seat : seats_of(after)) now.insert(seat.user);
  if (old == now) return "full names or SSH keys changed";
  return "added: " + listed(without(now, old)) + "; removed: " + listed(without(old, now));
}

std::vector<std::string> details_of_new(const Resource& resource) {
  std::vector<std::string> lines;
  for (const auto& [name, role] : resource.roles) {
    if (role.slots.empty()) continue;
    lines.push_back(name.value + ": " + listed(addresses(role.slots)) + ", image " +
                    listed(images(role.slots)));
    if (const Slot& first = role.slots.front(); !first.interfaces.empty()) {
      lines.push_back(name.value + ".interfaces: " + interfaces_text(first) +
                      (role.slots.size() > 1 ? " for its first VM" : ""));
    }
    if (role.autoscale) lines.push_back(name.value + ".autoscale: " + to_string(*role.autoscale));
    if (role.overflows()) lines.push_back(name.value + ".overflow: " + to_string(role.overflow));
  }
  const bool overridden = resource.any_role([](const RoleSpec& role) {
    return role.overrides.names.contains("vm_mem") || role.overrides.names.contains("vm_ncpu");
  });
  lines.push_back((overridden ? "each VM, unless its role sets a size: " : "each VM: ") +
                  print_memory(resource.memory_kib) + " of memory, " +
                  counted(resource.vcpus, "CPU"));
  for (const std::string name : {"disk_size", "volumes", "backup"}) {
    const std::string text = find_built_in(name)->print(resource);
    if (!text.empty()) lines.push_back(name + ": " + text);
    for (const auto& [role, spec] : resource.roles) {
      if (name == "backup") continue;
      const std::string own = find_built_in(name)->vm.print(spec.overrides.values);
      if (!own.empty()) lines.push_back(role.value + "." + name + ": " + own);
    }
  }
  return lines;
}

std::vector<std::string> details_of(const DesiredResource& from, const DesiredResource& to) {
  const Resource &before = *from.resource, &after = *to.resource;
  Details details;
  if (!after.renamed_from.value.empty())
    details.compare("name", after.renamed_from.value, after.name.value);
  details.compare_built_in("renamed_from", after, after);  // The line above stands for it.
  details.compare_built_in("ensure", before, after);
  std::set<RoleName> roles;
  for (const Resource* version : {&before, &after}) {
    for (const auto& [role, spec] : version->roles) roles.insert(role);
  }
  const bool counts_changed = std::ranges::any_of(roles, [&](const RoleName& role) {
    const RoleSpec &old = before.role(role), &now = after.role(role);
    return old.count != now.count || old.scaled != now.scaled;
  });
  for (const RoleName& role : roles) {
    const RoleSpec &old = before.role(role), &now = after.role(role);
    if (old.renamed_from != now.renamed_from && after.roles.contains(role))
      details.compare("role", now.renamed_from.value, role.value);
    details.compare_role(role.value, old.slots, now.slots);
    const auto count = [&](const Resource& version) {
      return std::to_string(wanted_count(version, role)) + " in use";
    };
    if (counts_changed && before.roles.contains(role) && after.roles.contains(role))
      details.compare(role.value, count(before), count(after));
    details.compare(role.value + ".autoscale", text_or_off(old.autoscale),
                    text_or_off(now.autoscale));
    details.compare(role.value + ".overflow", to_string(old.overflow), to_string(now.overflow));
  }
  // This list only sets the order. The other built-in attributes follow the placement rules.
  for (const char* name : {"vm_mem", "vm_ncpu", "guest_setup", "user_data", "ssh_authorized_keys",
                           "channel", "ssh_user", "ssh_key", "vm_domain", "pool",
                           "starting_mac_address", "on_isolation", "disk_mode", "update"}) {
    details.compare_built_in(name, before, after);
  }
  for (const RoleName& role : roles) {
    const RoleRules &old = before.role(role).rules, &now = after.role(role).rules;
    const auto avoided = [&](const RoleRules& rules) {
      if (rules.anti_affinity.empty())
        return std::string(rules.one_per_host ? "required" : "preferred");
      std::set<std::string> names = rules.anti_affinity;
      if (rules.one_per_host) names.insert(role.value);
      return listed(names);
    };
    details.compare(role.value + ".anti_affinity", avoided(old), avoided(now));
    const auto with = [](const RoleRules& rules) {
      std::set<std::string> names;
      for (const RoleName& other : rules.affinity) names.insert(other.value);
      return listed(names);
    };
    details.compare(role.value + ".affinity", with(old), with(now));
  }
  for (const BuiltInAttribute& attribute : built_in_attributes()) {
    details.compare_built_in(attribute.name, before, after);
  }
  // A role without a `disk_mode` of its own has that of the resource.
  auto old_attributes = print_attributes(before, false),
       new_attributes = print_attributes(after, false);
  for (const RoleName& role : roles) {
    const std::string key = role.value + ".disk_mode";
    if (!old_attributes.contains(key) && !new_attributes.contains(key)) continue;
    if (before.roles.contains(role)) old_attributes.emplace(key, storage_traits(before.disk).name);
    if (after.roles.contains(role)) new_attributes.emplace(key, storage_traits(after.disk).name);
  }
  if (is_lab(after) && lab_attribute(before, "roster") != lab_attribute(after, "roster")) {
    details.lines.push_back("roster: " + roster_change(before, after));
    old_attributes["roster"] = new_attributes["roster"];
  }
  details.compare_all(old_attributes, new_attributes, false);
  details.compare_all(print_attributes(before, true), print_attributes(after, true), true);
  return std::move(details.lines);
}

void add_script_changes(const DesiredResource& before, const DesiredResource& after,
                        Difference& to) {
  ScriptChanges changes = compare_scripts(before, after);
  std::ranges::move(changes.summary, std::back_inserter(to.details));
  to.diff = std::move(changes.diff);
  if (to.details.empty() && before.resource->type_digest != after.resource->type_digest)
    to.details.push_back("role settings: changed");
}

using ByName = std::map<InstanceName, const Instance*>;

ByName by_name(const DesiredResource& desired) {
  ByName all;
  for (const Instance& instance : desired.instances) all.emplace(instance.name, &instance);
  return all;
}

// A VM as its slots declare it, whether it is in use or not.
struct DeclaredMember {
  std::string address{};  // The static one, or empty.
  std::string label{};    // "kv-n-2 (10.77.1.12)"
  std::set<RoleName> roles{};
};

std::map<InstanceName, DeclaredMember> declared_vms(const Resource& resource) {
  std::map<InstanceName, DeclaredMember> all;
  for (const auto& [role, spec] : resource.roles) {
    for (const Slot& slot : spec.slots) {
      const InstanceName name = instance_name(resource.name, role, slot);
      DeclaredMember& member = all[name];
      member.address = slot.address;
      member.label = name.value + (slot.address.empty() ? "" : " (" + slot.address + ")");
      member.roles.insert(role);
    }
  }
  return all;
}

// Says which VM each added or changed entry of the manifest is.
void add_identity_effects(const DesiredResource& before, const DesiredResource& after,
                          Difference& to) {
  if (after.resource->ensure == Ensure::absent) return;
  if (before.resource->ensure == Ensure::absent) {
    return to.effects.push_back(
        "The VMs start with empty disks; any disks that the deletion has left will be retained");
  }
  const auto old = declared_vms(*before.resource), now = declared_vms(*after.resource);
  std::set<InstanceName> removed;
  for (const LeavingSlot& leaving : before.resource->removed) removed.insert(leaving.slot.vm);
  std::vector<std::string> readdressed, regrouped, returning, created;
  for (const Instance& instance : after.instances) {
    const DeclaredMember *was = find_value(old, instance.name),
                         *is = find_value(now, instance.name);
    if (!is) continue;
    if (!was && instance.stateful)
      (removed.contains(instance.name) ? returning : created).push_back(is->label);
    if (was && was->roles != is->roles) regrouped.push_back(is->label);
    if (!was || was->address == is->address) continue;
    const auto shown = [](const std::string& text) { return text.empty() ? "not static" : text; };
    readdressed.push_back(instance.name.value + " (" + shown(was->address) + " -> " +
                          shown(is->address) + ")");
  }
  const bool renames_role = std::ranges::any_of(after.resource->roles, [&](const auto& role) {
    return role.second.renamed_from != before.resource->role(role.first).renamed_from;
  });
  if (renames_role || !after.resource->renamed_from.value.empty())
    to.effects.push_back("The rename restarts no VM; the VMs keep their names and disks");
  const auto add = [&](const std::string& effect, const std::vector<std::string>& names) {
    if (!names.empty()) to.effects.push_back(effect + ": " + listed(names));
  };
  add("VMs to keep, at another address", readdressed);
  add("VMs to keep, with other roles", regrouped);
  add("Stateful VMs to create, with empty disks", created);
  add("Removed VMs to bring back, with their disks if those are still retained", returning);
}

void add_rollout_effects(const DesiredResource& before, const DesiredResource& after,
                         Difference& to) {
  const Resource &old = *before.resource, &now = *after.resource;
  if (now.rollout == old.rollout ||
      (old.type_digest == now.type_digest && old.attributes == now.attributes))
    return;
  std::vector<std::string> names;
  for (const Instance& instance : after.instances) {
    if (now.rollout.is_pending(instance.name)) names.push_back(instance.name.value);
  }
  if (!names.empty()) to.effects.push_back("Services to update, one at a time: " + listed(names));
}

// Returns the users with a key in an attribute of the kind `users`, whose lines are "NAME UID KEY".
std::set<std::string> users_with_login(const Resource& resource, const std::string& attribute) {
  std::set<std::string> names;
  for (const std::string& line : list_elements(value_or(resource.attributes, attribute))) {
    if (std::ranges::count(line, ' ') > 1) names.insert(line.substr(0, line.find(' ')));
  }
  return names;
}

void add_login_effects(const DesiredResource& before, const DesiredResource& after,
                       Difference& to) {
  if (!after.type) return;
  for (const auto& [name, attribute] : after.type->attributes) {
    if (attribute.kind != AttributeKind::users) continue;
    std::vector<std::string> removed;
    std::ranges::set_difference(users_with_login(*before.resource, name),
                                users_with_login(*after.resource, name),
                                std::back_inserter(removed));
    if (!removed.empty()) to.effects.push_back("Users who lose their login: " + listed(removed));
  }
}

// cloud-init runs most of its modules once for each disk, so a removed key would silently stay.
void add_cloud_init_effects(const DesiredResource& before, const DesiredResource& after,
                            Difference& to) {
  if (before.resource->ensure == Ensure::absent || after.resource->ensure == Ensure::absent) return;
  const ByName old = by_name(before);
  std::vector<std::string> with_user_data, with_keys;
  for (const Instance& now : after.instances) {
    const Instance* was = value_or(old, now.name);
    if (!was || was->image != now.image) continue;
    if (was->network != NetworkBy::cloud_init || now.network != was->network) continue;
    if (was->cloud_init.user_data != now.cloud_init.user_data)
      with_user_data.push_back(now.name.value);
    if (was->cloud_init.ssh_keys != now.cloud_init.ssh_keys) with_keys.push_back(now.name.value);
  }
  if (!with_user_data.empty()) {
    to.effects.push_back(
        "VMs that run only `bootcmd` and the added sections of the new user_data, at their next "
        "start (the rest needs a new disk or `cloud-init clean`): " +
        listed(with_user_data));
  }
  if (!with_keys.empty()) {
    to.effects.push_back(
        "VMs that keep their old SSH keys, removed ones too, until you edit authorized_keys in "
        "the guest: " +
        listed(with_keys));
  }
}

// True when the change turns rolling updates on, which restarts VMs that are already outdated.
bool enables_rolling_update(const DesiredResource& before, const DesiredResource& after) {
  return before.resource->update == Update::manual && after.resource->update == Update::rolling;
}

// True when a rolling update replaces the cloud instance.
bool is_replaced(const DesiredResource& after, const Instance& instance, const CloudLaunch& launch,
                 const ClusterState& cluster) {
  return after.resource->update == Update::rolling &&
         !launch_difference(cluster, *after.resource, instance, launch).empty();
}

bool changes_network(const ClusterState& cluster, const Instance& before, const Instance& after) {
  return before.address != after.address &&
         std::ranges::any_of(cluster.hosts, [&](const HostView& host) {
           return !address_difference(host, after, before.address).empty();
         });
}

// Adds that these VMs need a restart, and when they get it.
void add_restart_effects(const Resource& before, const Resource& after, const ClusterState& cluster,
                         Difference& to, const std::string& effect,
                         const std::vector<std::string>& names) {
  const bool stops = after.ensure == Ensure::stopped;
  std::map<std::string, std::vector<std::string>> by_time;
  for (const std::string& name : names) {
    const bool waits = !stops && after.defers_restart(InstanceName{name});
    const char* time = stops    ? "at their next start"
                       : !waits ? "one at a time"
                       : after.update == Update::manual
                           ? "at their next stop and start (update: manual)"
                           : "only when you run agentctl restart or they have to move";
    by_time[time].push_back(name);
    to.is_disruptive = to.is_disruptive || !waits;
    if (!stops && before.ensure == Ensure::running && !cluster.stopped_by(InstanceName{name}))
      (waits ? to.deferred : to.restarts).push_back(name);
  }
  for (const auto& [time, group] : by_time)
    to.effects.push_back(effect + ", " + time + ": " + listed(group));
}

// Adds the effects on the existing VMs.
void add_effects(const DesiredResource& before, const DesiredResource& after,
                 const ClusterState& cluster, Difference& to) {
  if (before.resource->ensure == Ensure::absent) return;
  const bool shared = !storage_traits(before.resource->disk).managed;
  if (after.resource->ensure == Ensure::absent) {
    const std::string all = counted(before.instances.size(), "VM");
    to.effects.push_back(shared ? all + " will be stopped; shared disks are not deleted"
                         : after.resource->purge || after.resource->temporary
                             ? all + " will be stopped and permanently deleted, including disks"
                             : all + " will be stopped and deleted; disks are retained");
    return;
  }
  std::vector<std::string> gone, restarted, on_new_disk, on_new_root, volumes_gone, without_keys,
      moved, resynced, terminated;
  const ByName wanted = by_name(after);
  const bool stops = after.resource->ensure == Ensure::stopped;
  std::map<InstanceName, const VmSpec*> running;  // A VM may lag behind its last declaration.
  for (const Observed& seen : cluster.observed) {
    if (seen.presence != Presence::absent && seen.spec.is_known()) running[seen.name] = &seen.spec;
  }
  // A VM keeps its disk if the change undoes an update that has not reached it.
  const auto gets_new_image = [&](const Instance& old, const Instance& now) {
    const auto has_other_image = [&](const Observed& seen) {
      return seen.name == now.name && seen.presence != Presence::absent &&
             seen.spec.image != now.image;
    };
    return old.image != now.image &&
           (!running.contains(now.name) || std::ranges::any_of(cluster.observed, has_other_image));
  };
  std::vector<std::string> resized, changed, unprotected, on_standby;
  const auto classify = [&](const Instance& old, const Instance& now) {
    const VmSpec& spec = *value_or(running, old.name, &old.spec);
    const bool is_down = stops || cluster.stopped_by(old.name);
    const bool restarts =
        is_down || needs_restart(spec, now.spec) || changes_network(cluster, old, now);
    const bool runs_on = !restarts || (!is_down && after.resource->defers_restart(now.name));
    const bool uses_standby = now.standby && standby_storage_obstacle(now).empty() && !is_down &&
                              !runs_on && has_same_volumes(spec, now.spec) &&
                              (now.stateful || now.volumes.empty());
    if (restarts && (stops || !is_down))
      (uses_standby ? on_standby : restarted).push_back(old.name.value);
    if (!runs_on) return;
    const VmSpec live = spec_after_live_resize(spec, now.spec);
    if (live != spec)
      (live.settings == spec.settings ? resized : changed).push_back(old.name.value);
    if (storage_traits(old.disk).replicated && live.disk_sizes != spec.disk_sizes)
      unprotected.push_back(old.name.value);
  };
  for (const Instance& old : before.instances) {
    const auto now = wanted.find(old.name);
    // A cloud instance is never restarted, and the settings of a host's VM do not apply to it.
    const CloudLaunch* launch = find_launch(cluster, old.name);
    if (launch || needs_cloud(*before.resource, old)) {
      if (launch &&
          (stops || now == wanted.end() || is_replaced(after, *now->second, *launch, cluster)))
        terminated.push_back(old.name.value);
      continue;
    }
    if (now == wanted.end())
      gone.push_back(old.name.value);
    else if (gets_new_image(old, *now->second))
      (declared_volumes(old.volumes).empty() ? on_new_disk : on_new_root).push_back(old.name.value);
    else if (old.spec != now->second->spec || changes_network(cluster, old, *now->second))
      classify(old, *now->second);
    for (const auto& [name, volume] : old.volumes) {
      if (now == wanted.end() || now->second->volumes.contains(name)) continue;
      volumes_gone.push_back((name == firmware_volume ? "the UEFI variables and TPM state" : name) +
                             " of " + old.name.value);
    }
    if (now != wanted.end() && old.storage_class != now->second->storage_class) {
      moved.push_back(old.name.value);
      if (storage_traits(old.disk).replicated) resynced.push_back(old.name.value);
    }
    if (now != wanted.end() && old.firmware == Firmware::uefi &&
        now->second->firmware == Firmware::uefi_secure) {
      without_keys.push_back(old.name.value);
    }
  }
  const auto add = [&](const std::string& effect, const std::vector<std::string>& names) {
    if (!names.empty()) to.effects.push_back(effect + ": " + listed(names));
  };
  to.is_disruptive = enables_rolling_update(before, after);
  for (const auto* names : {&gone, &terminated, &on_new_disk, &on_new_root})
    to.is_disruptive = to.is_disruptive || !names->empty();
  add(shared ? "VMs to remove" : "VMs to remove, with their disks retained", gone);
  add("Cloud instances to terminate, which deletes their disks", terminated);
  add("VMs to resize without a restart", resized);
  add("VMs to change without a restart", changed);
  add("VMs that cannot fail over for the seconds in which their replicated disks grow",
      unprotected);
  const auto add_restarts =
      std::bind_front(add_restart_effects, std::cref(*before.resource), std::cref(*after.resource),
                      std::cref(cluster), std::ref(to));
  add_restarts("VMs to restart on their current disks", restarted);
  add_restarts("VMs to restart on new disks (the old disks are retained)", on_new_disk);
  add_restarts(
      "VMs to restart with their volumes on new root disks (files outside the volumes stay on "
      "the old root disks, which are retained)",
      on_new_root);
  add_restarts(
      "VMs to replace by their standbys if possible, on new root disks (the old ones are "
      "retained)",
      on_standby);
  add("VMs that are down while their disks are copied to another storage class", moved);
  add("VMs that cannot fail over until their replicas are in that class too", resynced);
  add("Volumes to detach and retain", volumes_gone);
  add("VMs that keep their UEFI variables, so Secure Boot stays off until they enroll keys",
      without_keys);
  if (enables_rolling_update(before, after) && !stops)
    to.effects.push_back("VMs that are already outdated will also be restarted, one at a time");
}

void add_cloud_effects(const Resource* before, const Resource& after, Difference& to) {
  if (after.ensure != Ensure::running) return;
  for (const auto& [role, old] : before ? before->roles : decltype(after.roles){}) {
    const std::vector<Overflow>& clouds = after.role(role).overflow;
    for (const Overflow& was : old.overflow) {
      const Overflow* now = find_overflow_for_cloud(clouds, was.cloud);
      if (now && now->image == was.image && now->spot == was.spot) continue;
      to.effects.push_back(
          "The cloud instances of " + role.value +
          (old.overflow.size() > 1 ? " in " + was.cloud : "") +
          (clouds.empty() ? " will be terminated, even if no host has the capacity to replace them"
                          : " will be terminated and replaced, one at a time"));
    }
  }
  for (const auto& [role, spec] : after.roles) {
    if (before && before->ensure == Ensure::running && before->role(role).overflow == spec.overflow)
      continue;
    std::string when = " when the hosts are full";
    if (spec.overflows() && spec.overflow.front().only) when.clear();
    for (const Overflow& overflow : spec.overflow) {
      const std::size_t most = std::min(static_cast<std::size_t>(overflow.max), spec.slots.size());
      to.effects.push_back("Up to " + counted(most, "instance") + " of " + role.value +
                           " will be launched and billed in cloud " + overflow.cloud + when);
      when = " when cloud " + overflow.cloud + " is full or fails";
    }
  }
}

void add_standby_effects(const DesiredResource* before, const DesiredResource& after,
                         Difference& to) {
  if (after.resource->ensure == Ensure::absent) return;
  const ByName old = before ? by_name(*before) : ByName{};
  std::map<std::string, std::vector<std::string>> by_obstacle;
  for (const Instance& instance : after.instances) {
    const Instance* was = value_or(old, instance.name);
    if (instance.standby && !(was && was->standby && was->disk == instance.disk))
      by_obstacle[standby_storage_obstacle(instance)].push_back(instance.name.value);
  }
  for (const auto& [why, names] : by_obstacle) {
    to.effects.push_back(
        (why.empty()
             ? "VMs that continue on their standby's root disk after a failover, a crash or an "
               "update (files outside the volumes stay on the old root disk, which is retained): "
             : "VMs that get no standby (" + why + "): ") +
        listed(names));
  }
}

// Local and replicated disks are the same files on the VM's host.
bool is_same_storage_kind(Disk a, Disk b) {
  return a == b || (!storage_traits(a).survives_host_loss && !storage_traits(b).survives_host_loss);
}

// True when an instance that is declared again would get its old disk back, but not its old image.
bool has_disk_of_other_image(const ClusterState& cluster, const Instance& instance,
                             const DiskRecord& record) {
  for (const HostView& host : cluster.hosts) {
    for (const RetainedDisk& disk : host.retained) {
      const bool is_recorded = disk.instance == instance.name && disk.last >= record.incarnation;
      if (is_recorded && disk.image != instance.image) return true;
    }
  }
  return false;
}

}  // namespace

Difference difference(const DesiredResource* before, const DesiredResource& after,
                      const ClusterState& cluster) {
  Difference made{before ? details_of(*before, after) : details_of_new(*after.resource), {}};
  if (before) add_script_changes(*before, after, made);
  if (before) add_effects(*before, after, cluster, made);
  if (before) add_identity_effects(*before, after, made);
  if (before) add_rollout_effects(*before, after, made);
  if (before) add_login_effects(*before, after, made);
  if (before) add_cloud_init_effects(*before, after, made);
  add_standby_effects(before, after, made);
  const std::size_t effects_on_hosts = made.effects.size();
  add_cloud_effects(before ? before->resource.get() : nullptr, *after.resource, made);
  if (made.effects.size() > effects_on_hosts) made.is_disruptive = true;
  return made;
}

std::set<InstanceName> find_deferred_restarts(const DesiredResource& before,
                                              const DesiredResource& after,
                                              const ClusterState& cluster, bool defer) {
  std::set<InstanceName> deferred;
  if (before.resource->ensure == Ensure::absent || (!defer && before.resource->deferred.empty()))
    return deferred;
  ByName old;
  for (const Instance* was : before.instances_and_surplus()) old.emplace(was->name, was);
  const StateIndex index(cluster);
  for (const Instance* now : after.instances_and_surplus()) {
    const Instance* was = value_or(old, now->name);
    if (!was || find_launch(cluster, now->name)) continue;
    bool waits = before.resource->deferred.contains(now->name);
    const bool moves = changes_network(cluster, *was, *now);
    if (moves || was->spec != now->spec) {
      // A VM that is not reported may still be outdated.
      const Observed* vm = index.copies(*was).current_vm();
      const bool is_current = vm && outdated_settings(cluster, before, *was, *vm).empty();
      waits = defer || (waits && !is_current && !moves && !needs_restart(was->spec, now->spec));
    }
    if (waits) deferred.insert(now->name);
  }
  return deferred;
}

std::vector<std::string> instances_losing_disks(const DesiredResource& before,
                                                const DesiredResource& after,
                                                const ClusterState& cluster) {
  std::vector<std::string> names;
  if (after.resource->ensure == Ensure::absent) return names;
  // A host without a report may have any disk.
  const bool all_known = std::ranges::all_of(cluster.hosts, [](const HostView& host) {
    return host.inventory_known || host.state == HostState::lost;
  });
  std::set<std::string> with_disk;
  std::map<std::string, std::string> images;  // The images of running VMs, which may be outdated.
  for (const Observed& seen : cluster.observed) {
    if (seen.presence != Presence::absent || seen.has_local_disk) with_disk.insert(seen.name.value);
    const std::string image = seen.spec.image;
    if (enables_rolling_update(before, after) && !image.empty()) images[seen.name.value] = image;
  }
  ByName old = by_name(before), all = by_name(after);
  for (const auto& [name, surplus] : before.surplus) old.emplace(name, &surplus);
  for (const auto& [name, surplus] : after.surplus) all.emplace(name, &surplus);
  for (const auto& [name, now] : all) {
    if (storage_traits(now->disk).managed && !now->stateful) continue;
    const auto record = cluster.disk_records.find(name);
    const bool recorded = record != cluster.disk_records.end() && !record->second.abandoned;
    const auto was = old.find(name);
    if (was == old.end()) {
      if (recorded && has_disk_of_other_image(cluster, *now, record->second)) {
        names.push_back(name.value);
      }
      continue;
    }
    const auto runs = images.find(name.value);
    const bool same = runs == images.end() || runs->second == now->image;
    const bool keeps_disk = is_same_storage_kind(was->second->disk, now->disk) || !now->stateful;
    if (same && keeps_disk && was->second->image == now->image) continue;
    if (keeps_disk && has_data_on_volumes(*was->second, *now, cluster)) continue;
    const bool may_have_disk = !all_known && !before.surplus.contains(name);
    if (recorded || may_have_disk || with_disk.contains(name.value)) names.push_back(name.value);
  }
  return names;
}

std::vector<std::string> find_replaced_stateful(const DesiredResource& before,
                                                const DesiredResource& after,
                                                const ClusterState& cluster) {
  std::vector<std::string> errors;
  if (before.resource->ensure == Ensure::absent || after.resource->ensure == Ensure::absent ||
      is_lab(*after.resource)) {
    return errors;
  }
  const auto old = declared_vms(*before.resource), now = declared_vms(*after.resource);
  std::vector<InstanceName> added;
  for (const Instance* instance : after.instances_and_surplus()) {
    if (instance->stateful && now.contains(instance->name) && !old.contains(instance->name))
      added.push_back(instance->name);
  }
  for (const Instance& instance : before.instances) {
    const bool has_data = instance.stateful && storage_traits(instance.disk).managed &&
                          cluster.disk_records.contains(instance.name);
    if (!has_data || now.contains(instance.name)) continue;
    const DeclaredMember& was = old.at(instance.name);
    auto next = std::ranges::find_if(added, [&](const InstanceName& name) {
      return !was.address.empty() && now.at(name).address == was.address;
    });
    if (next == added.end()) {
      next = std::ranges::find_if(added, [&](const InstanceName& name) {
        return now.at(name).roles.contains(*was.roles.begin());
      });
    }
    if (next == added.end()) continue;
    const DeclaredMember& is = now.at(*next);
    const RoleName &from = *was.roles.begin(), &to = *is.roles.begin();
    const std::string remedy =
        !is.roles.contains(from) && !after.resource->roles.contains(from)
            ? "add `renamed_from: " + from.value + "` to the role " + to.value
        : is.address.empty() || is.address == was.address
            ? "list it as " + instance.name.value + " under `names`, because a VM keeps its name"
            : "add `names: {" + is.address + ": " + instance.name.value + "}` to the role " +
                  to.value;
    errors.push_back("the stateful VM " + was.label + " would be removed, and " + is.label +
                     " would not have its disk. To keep the VM and its disk, " + remedy);
    added.erase(next);
  }
  return errors;
}

}  // namespace cierzo
