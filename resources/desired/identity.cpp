#include "resources/desired/identity.hpp"

#include <algorithm>
#include <deque>
#include <functional>

#include "manifests/ascii.hpp"
#include "manifests/number.hpp"
#include "resources/common/ipv4.hpp"
#include "resources/desired/expand.hpp"
#include "resources/lab/roster.hpp"
#include "resources/model/network/interface.hpp"

namespace cierzo {
namespace {

constexpr std::size_t vm_name_max = 63;  // The limit is that of a host name.

// Returns 3 for "web-3", and 0 for a name without a usable number.
int number_in(const InstanceName& name) {
  const std::size_t hyphen = name.value.rfind('-');
  if (hyphen == std::string::npos) return 0;
  const int number = manifests::parse_number<int>(name.value.substr(hyphen + 1)).value_or(0);
  return number <= position_max ? number : 0;
}

std::string declared_macs(const Slot& slot) {
  std::string macs;
  for (const Interface& interface : slot.interfaces) macs += interface.mac;
  return macs;
}

// The addresses of a lab are not the user's choice.
std::string seat_or_address(const Slot& slot) {
  return slot.seat.empty() ? slot.address : slot.seat;
}

// A VM of the stored resource.
struct StoredVm {
  InstanceName name;
  std::map<RoleName, Slot> slots{};  // Never empty. All have the same identity.
  bool is_removed = false, is_claimed = false;

  [[nodiscard]] const Slot& slot() const { return slots.begin()->second; }
};

// A VM of the declaration.
struct RequestedVm {
  std::vector<std::pair<RoleName, Slot*>> slots{};  // In the order of the type's roles.
  InstanceName name{};                              // Empty until it is known.
  const StoredVm* stored = nullptr;                 // Null for a new VM.
  bool has_default_name = false;
  std::string mac{};

  [[nodiscard]] Slot& slot() const { return *slots.front().second; }
  [[nodiscard]] const RoleName& role() const { return slots.front().first; }
};

class IdentityAssignment {
 public:
  IdentityAssignment(Resource& declared, const Type& type, const DesiredResource* before,
                     IdentityScope& scope)
      : declared_(declared), type_(type), scope_(scope) {
    const bool was_deleted =
        before && before->resource->ensure == Ensure::absent && declared.ensure != Ensure::absent;
    if (!was_deleted) before_ = before;
    const bool is_renamed = before && !declared.renamed_from.value.empty();
    const ResourceName& known_as = is_renamed ? declared.renamed_from : declared.name;
    adopts_ = scope.cluster.may_be_newer_than_catalog(known_as) ||
              scope.cluster.unreadable.contains(known_as);
  }

  std::vector<std::string> assign(bool new_disks) {
    for (const auto& [role, text] : find_name_clashes(declared_))
      errors_.push_back(role.value + ": " + text);
    for (const auto& [role, spec] : declared_.roles) {
      if (!type_.role(role)) errors_.push_back(role.value + ": the type has no such role");
    }
    if (!errors_.empty()) return std::move(errors_);
    read_stored();
    read_reports();
    read_requested();
    match_by_key(seat_or_address, false);
    match_by_key(declared_macs, false);
    adopt_by_address();
    match_by_image();
    match_by_place();
    match_by_key([&](const Slot& slot) { return new_disks ? slot.seat : seat_or_address(slot); },
                 true);
    assign_positions();
    assign_names();
    assign_macs();
    store();
    if (adopts_ && !new_disks && errors_.empty()) check_adoption();
    return std::move(errors_);
  }

 private:
  // ---- The input

  void read_stored() {
    if (!before_) return;
    const Resource& old = *before_->resource;
    const auto add = [&](const RoleName& role, const Slot& slot, bool is_removed) {
      int& last = last_position_[role];
      last = std::max(last, slot.position);
      const InstanceName name = instance_name(old.name, role, slot);
      // Another resource may have asked for the name of a removed VM.
      if (is_removed && value_or(scope_.names, name, declared_.name) != declared_.name) return;
      StoredVm& vm = stored_.try_emplace(name, StoredVm{name, {}, is_removed}).first->second;
      if (vm.slots.emplace(role, slot).second) stored_order_.emplace_back(role, &vm);
    };
    for (const auto& [role, spec] : old.roles) {
      for (const Slot& slot : spec.slots) add(role, slot, false);
    }
    for (const auto& [role, slot] : old.removed) add(role, slot, true);
    for (const auto& [role, slot] : old.leaving) add(role, slot, true);
  }

  // The hosts may have VMs that the catalog does not know, and that are not garbage.
  // (rule 22: bootstrap and recovery)
  void read_reports() {
    const ClusterState& cluster = scope_.cluster;
    if (!cluster.recovered && cluster.unreadable.empty()) return;
    for (const Observed& seen : cluster.observed) {
      if (seen.presence == Presence::absent && !seen.has_local_disk) continue;
      if (scope_.names.contains(seen.name) || stored_.contains(seen.name)) continue;
      const ResourceName& owner = seen.resource;
      if (owner.value.empty() || owner == declared_.name || owner == declared_.renamed_from ||
          std::ranges::count(declared_.former_names, owner) > 0) {
        if (!adopts_) continue;
        std::string& address = unlisted_[seen.name];
        if (!owner.value.empty() && address.empty()) address = seen.started_with_address;
      } else if (cluster.may_be_newer_than_catalog(owner) || cluster.unreadable.contains(owner)) {
        foreign_.emplace(seen.name, owner);
      }
    }
    if (!adopts_) return;
    const auto add_disk = [&](const InstanceName& name) {
      if (!scope_.names.contains(name) && !stored_.contains(name) && !foreign_.contains(name))
        unlisted_.try_emplace(name);
    };
    for (const HostView& host : cluster.hosts) {
      for (const InstanceName& name : host.pool.disks) add_disk(name);
      for (const Replica& replica : host.replicas) add_disk(replica.instance);
    }
  }

  void read_requested() {
    std::map<std::string, RequestedVm*> by_key;
    for (const RoleType& role : type_.roles) {
      RoleSpec* spec = find_value(declared_.roles, role.name);
      for (std::size_t i = 0; spec && i < spec->slots.size(); ++i) {
        Slot& slot = spec->slots[i];
        // The default name of a slot without an address must not join it to a named one.
        const bool is_alone = slot.address.empty() && slot.vm.value.empty();
        RequestedVm* alone = nullptr;
        RequestedVm*& vm = is_alone ? alone : by_key[vm_key(declared_.name, role.name, slot)];
        if (vm == nullptr) vm = &requested_.emplace_back();
        vm->slots.emplace_back(role.name, &slot);
        if (!slot.vm.value.empty()) vm->name = slot.vm;
        vm_of_[&slot] = vm;
      }
    }
    for (RequestedVm& vm : requested_) {
      if (vm.name.value.empty()) continue;
      used_names_.insert(vm.name);
      if (StoredVm* stored = find_value(stored_, vm.name)) {
        claim(vm, *stored);
        continue;
      }
      const ResourceName owner =
          value_or(scope_.names, vm.name, value_or(foreign_, vm.name, declared_.name));
      if (owner != declared_.name) {
        errors_.push_back(vm.role().value + ": " + vm.name.value + " is the name of a VM of " +
                          owner.value + "; choose another name, or if this is that resource, add " +
                          "renamed_from: " + owner.value);
      } else if (vm.name.value != declared_.name.value &&
                 scope_.cluster.find_desired({vm.name.value})) {
        // Most commands take either kind of name.
        errors_.push_back(vm.role().value + ": " + vm.name.value +
                          " is the name of a resource; choose another name");
      } else if (vm.name == gateway_name) {
        errors_.push_back(vm.role().value + ": " + expected_vm_name);
      }
    }
  }

  // ---- Which stored VM is each member?

  void claim(RequestedVm& vm, StoredVm& stored) {
    stored.is_claimed = true;
    vm.stored = &stored;
    vm.name = stored.name;
  }

  // Pairs the slots of a role that have the same key, which must not be empty.
  void match_by_key(const std::function<std::string(const Slot&)>& key_of, bool among_removed,
                    const RoleName* only = nullptr) {
    std::map<std::pair<RoleName, std::string>, std::deque<StoredVm*>> candidates;
    for (const auto& [role, vm] : stored_order_) {
      if (vm->is_claimed || vm->is_removed != among_removed || (only && role != *only)) continue;
      const std::string key = key_of(vm->slots.at(role));
      if (key.empty()) continue;
      auto& list = candidates[{role, key}];
      among_removed ? list.push_front(vm) : list.push_back(vm);  // The latest removal counts.
    }
    for (RequestedVm& vm : requested_) {
      for (const auto& [role, slot] : vm.slots) {
        auto* list =
            vm.name.value.empty() ? find_value(candidates, {role, key_of(*slot)}) : nullptr;
        while (list && !list->empty() && list->front()->is_claimed) list->pop_front();
        if (list && !list->empty()) claim(vm, *list->front());
      }
    }
  }

  // Only the images show which entry of a list without addresses is which. While the list keeps its
  // length, an image that has become more or less frequent was edited, and shows nothing.
  void match_by_image() {
    if (!before_) return;
    const auto image_of = [](const Slot& slot) {
      return slot.address.empty() && declared_macs(slot).empty() ? slot.image : "";
    };
    for (const auto& [role, spec] : declared_.roles) {
      const auto images = [&](const RoleSpec& role_spec) {
        std::multiset<std::string> all;
        for (const Slot& slot : role_spec.slots) all.insert(image_of(slot));
        return all;
      };
      const auto was = images(before_->resource->role(role)), is = images(spec);
      const auto key_of = [&](const Slot& slot) {
        const std::string image = image_of(slot);
        return was.size() != is.size() || was.count(image) == is.count(image) ? image : "";
      };
      match_by_key(key_of, false, &role);
    }
  }

  // An entry that was edited in place is the same VM, unless it may as well be meant to replace
  // one that has data.
  void match_by_place() {
    if (!before_) return;
    std::set<InstanceName> stateful;
    for (const Instance* instance : before_->instances_and_surplus()) {
      if (instance->stateful) stateful.insert(instance->name);
    }
    for (const auto& [role, spec] : declared_.roles) {
      const std::vector<Slot>& old = before_->resource->role(role).slots;
      for (std::size_t i = 0; i < std::min(old.size(), spec.slots.size()); ++i) {
        const Slot &was = old[i], &is = spec.slots[i];
        RequestedVm* vm = vm_of_.at(&is);
        StoredVm* stored = find_value(stored_, instance_name(before_->resource->name, role, was));
        if (!vm->name.value.empty() || !stored || stored->is_claimed || !is.seat.empty()) continue;
        const bool is_contradicted = (!was.address.empty() && !is.address.empty()) ||
                                     (!declared_macs(was).empty() && !declared_macs(is).empty());
        const bool is_only_one = old.size() == 1 && spec.slots.size() == 1;
        if (!is_contradicted || is_only_one || !stateful.contains(stored->name))
          claim(*vm, *stored);
      }
    }
  }

  void adopt_by_address() {
    std::map<std::string, InstanceName> by_address;
    for (const auto& [name, address] : unlisted_) {
      if (!address.empty() && !used_names_.contains(name)) by_address.emplace(address, name);
    }
    for (RequestedVm& vm : requested_) {
      const InstanceName* name = find_value(by_address, vm.slot().address);
      if (!name || !vm.name.value.empty() || !vm.slot().seat.empty()) continue;
      vm.name = *name;
      used_names_.insert(*name);
      if (number_in(*name) > 0) vm.slot().position = number_in(*name);
    }
  }

  // ---- The identities

  // A position is never used twice. Those of a lab only order its seats.
  void assign_positions() {
    for (auto& [role, spec] : declared_.roles) {
      int& last = last_position_[role];
      std::vector<Slot*> added;
      for (Slot& slot : spec.slots) {
        const RequestedVm* vm = vm_of_.at(&slot);
        if (!slot.seat.empty()) continue;
        const Slot* old = vm->stored ? find_value(vm->stored->slots, role) : nullptr;
        if (old) {
          slot.position = old->position;
        } else {
          added.push_back(&slot);
        }
      }
      std::ranges::stable_sort(added, {}, &Slot::position);
      for (Slot* slot : added)
        last = slot->position = std::max(std::min(slot->position, position_max), last + 1);
    }
  }

  [[nodiscard]] bool is_free(const InstanceName& name) const {
    const auto is_own = [&](const auto& owners) {
      return value_or(owners, name, declared_.name) == declared_.name;
    };
    return is_own(scope_.names) && is_own(scope_.removed_names) && !foreign_.contains(name) &&
           !stored_.contains(name) && !used_names_.contains(name);
  }

  // A name is taken if the resource or the role has the former name of another one.
  void assign_names() {
    for (RequestedVm& vm : requested_) {
      if (!vm.name.value.empty()) continue;
      Slot& slot = vm.slot();
      const auto usual = [&] { return instance_name(declared_.name, vm.role(), slot); };
      // A VM that the catalog lacks is not this one if it has another address.
      const auto is_another = [&] {
        const std::string address = value_or(unlisted_, vm.name);
        return slot.seat.empty() && !slot.address.empty() && !address.empty() &&
               address != slot.address;
      };
      vm.name = usual();
      for (int suffix = 2; !is_free(vm.name) || is_another(); ++suffix) {
        if (slot.seat.empty()) slot.position = ++last_position_[vm.role()];
        vm.name = {usual().value + (slot.seat.empty() ? "" : "-" + std::to_string(suffix))};
      }
      vm.has_default_name = true;
      used_names_.insert(vm.name);
    }
  }

  void assign_macs() {
    const bool keeps = before_ && before_->resource->first_mac == declared_.first_mac;
    std::map<std::string, const StoredVm*> holders;  // Null for a new holder.
    for (const auto& [name, vm] : stored_) {
      const bool may_run = !vm.is_removed || before_->surplus.contains(name);
      if (may_run && (keeps || !vm.is_claimed)) holders.emplace(vm.slot().mac, &vm);
    }
    const auto take = [&](RequestedVm& vm, const std::string& mac, bool is_declared = false) {
      const auto number = parse_mac(mac);
      if (!number || print_mac(*number) != mac || !vm.mac.empty()) return;
      // conflicts() reports a declared address that another resource has.
      if (!is_declared && value_or(scope_.macs, mac, declared_.name) != declared_.name) return;
      if (const auto holder = holders.find(mac); holder != holders.end()) {
        // A removed VM whose address is taken over is stopped at once.
        const StoredVm* old = holder->second;
        const bool is_successor = old && !old->is_claimed && !vm.slot().address.empty() &&
                                  old->slot().address == vm.slot().address;
        if (!old || (old != vm.stored && !is_successor)) return;
      }
      holders[mac] = nullptr;
      vm.mac = mac;
    };
    for (RequestedVm& vm : requested_) {
      if (keeps && vm.stored) take(vm, vm.stored->slot().mac, !vm.stored->is_removed);
    }
    // A rollback, an import and a restore bring their addresses along.
    for (RequestedVm& vm : requested_) take(vm, vm.slot().mac);
    const bool is_declared = parse_mac(declared_.first_mac).has_value();
    int index = 0;
    for (RequestedVm& vm : requested_) {
      vm.slot().mac.clear();
      if (!is_declared && parse_ipv4(vm.slot().address))
        take(vm, mac_of(declared_, vm.slot(), vm.name, 0));
      for (int attempt = 0; vm.mac.empty(); ++attempt) {
        // A declared range can run into the multicast addresses.
        const std::string next = is_declared ? mac_of(declared_, vm.slot(), vm.name, index++) : "";
        if (parse_mac(next)) {
          take(vm, next, true);
        } else {
          take(vm, derive_mac(scope_.salt + " " + vm.name.value + " " + std::to_string(attempt)));
        }
      }
    }
  }

  // True if the disk is from before a recovery, and the catalog has never known it.
  // (rule 22: bootstrap and recovery)
  [[nodiscard]] bool has_kept_disk(const InstanceName& name) const {
    const ClusterState& cluster = scope_.cluster;
    return cluster.recovered && !scope_.names.contains(name) &&
           std::ranges::any_of(cluster.observed, [&](const Observed& seen) {
             return seen.name == name && seen.has_local_disk && seen.resource.value.empty() &&
                    seen.incarnation.term < cluster.recovered->first_term;
           });
  }

  void store() {
    // A deletion also takes what an earlier one has left.
    const Incarnation now =
        adopts_ || declared_.ensure == Ensure::absent ? Incarnation{} : scope_.now;
    for (const RequestedVm& vm : requested_) {
      Incarnation since = vm.stored ? vm.stored->slot().since : now;
      if (!vm.stored && has_kept_disk(vm.name)) since = {};
      for (const auto& [role, slot] : vm.slots) {
        slot->vm = vm.name;
        slot->mac = vm.mac;
        slot->since = since;
      }
      scope_.names.emplace(vm.name, declared_.name);
      scope_.macs.emplace(vm.mac, declared_.name);
    }
    vm_of_.clear();  // Sorting moves the slots.
    for (auto& [role, spec] : declared_.roles)
      std::ranges::stable_sort(spec.slots, {}, &Slot::position);
    declared_.leaving.clear();
    std::vector<LeavingSlot>& removed = declared_.removed;
    removed.clear();
    for (const bool earlier : {true, false}) {
      for (const auto& [role, vm] : stored_order_) {
        if (vm->is_claimed || vm->is_removed != earlier) continue;
        removed.push_back({role, vm->slots.at(role)});
        removed.back().slot.vm = vm->name;
      }
    }
    if (removed.size() > removed_slots_max)
      removed.erase(removed.begin(), removed.end() - std::ptrdiff_t{removed_slots_max});
  }

  // Returns how the names of the VMs begin that the member could be, also under former names.
  [[nodiscard]] std::set<std::string> name_prefixes(const Instance& instance) const {
    std::set<std::string> prefixes;
    if (instance.seat.empty())
      prefixes.insert(instance.name.value.substr(0, instance.name.value.rfind('-') + 1));
    std::vector<ResourceName> resources = declared_.former_names;
    resources.push_back(declared_.name);
    const RoleName& present = instance.roles.front();
    for (const ResourceName& resource : resources) {
      for (const RoleName& role : {present, declared_.role(present).renamed_from}) {
        const std::string prefix = resource.value + "-" + role_as_hostname_part(role) + "-" +
                                   seat_as_hostname_part(instance.seat);
        if (!role.value.empty() && prefix != instance.name.value) prefixes.insert(prefix);
      }
    }
    return prefixes;
  }

  // The disk of a stopped VM does not tell its address. If one is left over while a member finds
  // none, the list may have had a gap, and its later members would get each other's disks.
  void check_adoption() {
    std::set<InstanceName> without_disk;
    for (const RequestedVm& vm : requested_) {
      if (vm.has_default_name && !unlisted_.contains(vm.name)) without_disk.insert(vm.name);
    }
    std::set<RoleName> reported;
    for (const Instance& instance : expand(declared_, type_)) {
      if (!instance.stateful || !without_disk.contains(instance.name)) continue;
      const std::string advice = instance.seat.empty()
                                     ? "List the role's VMs under `names`"
                                     : "Apply the lab under its former name first";
      for (const std::string& prefix : name_prefixes(instance)) {
        for (auto at = unlisted_.lower_bound({prefix});
             at != unlisted_.end() && at->first.value.starts_with(prefix); ++at) {
          if (used_names_.contains(at->first) || !reported.insert(instance.roles.front()).second)
            continue;
          errors_.push_back(instance.roles.front().value + ": the hosts have " + at->first.value +
                            ", which the catalog lacks, and " + instance.name.value +
                            " would start with an empty disk. " + advice + ", or add --new-disks");
        }
      }
    }
  }

  Resource& declared_;
  const Type& type_;
  IdentityScope& scope_;
  const DesiredResource* before_ = nullptr;  // Null also for a resource that is being deleted.
  bool adopts_ = false;  // The hosts may have VMs of the resource that the catalog lacks.
  std::map<InstanceName, StoredVm> stored_;
  std::vector<std::pair<RoleName, StoredVm*>> stored_order_;  // By position, the removed last.
  std::map<InstanceName, std::string> unlisted_;  // Such VMs, with their addresses if known.
  std::map<InstanceName, ResourceName> foreign_;  // Such VMs of other resources.
  std::deque<RequestedVm> requested_;
  std::map<const Slot*, RequestedVm*> vm_of_;
  // The names of `requested_`, unless they come from `stored_`.
  std::set<InstanceName> used_names_;
  std::map<RoleName, int> last_position_;
  std::vector<std::string> errors_;
};

}  // namespace

bool is_vm_name(const InstanceName& name) {
  return manifests::is_alnum_or(name.value, "-") && name.value.size() <= vm_name_max &&
         name.value.front() != '-' && name != gateway_name;
}

void set_positions_from_name_suffixes(std::vector<Slot>& slots) {
  std::set<int> numbers;
  for (const Slot& slot : slots) numbers.insert(number_in(slot.vm));
  if (numbers.size() < slots.size() || numbers.contains(0)) return;
  for (Slot& slot : slots) slot.position = number_in(slot.vm);
  std::ranges::sort(slots, {}, &Slot::position);
}

std::vector<std::pair<RoleName, std::string>> find_name_clashes(const Resource& resource) {
  std::vector<std::pair<RoleName, std::string>> clashes;
  std::map<std::string, InstanceName> name_of;
  std::map<InstanceName, std::string> address_of;
  for (const auto& [role, spec] : resource.roles) {
    std::set<InstanceName> in_role;
    for (const Slot& slot : spec.slots) {
      if (slot.vm.value.empty()) continue;
      const InstanceName& name = name_of.emplace(slot.address, slot.vm).first->second;
      if (name != slot.vm && !slot.address.empty()) {
        clashes.emplace_back(role, slot.address + " is named both " + name.value + " and " +
                                       slot.vm.value + "; a VM has one name");
      } else if (address_of.emplace(slot.vm, slot.address).first->second != slot.address ||
                 !in_role.insert(slot.vm).second) {
        clashes.emplace_back(role, "two VMs have the name " + slot.vm.value);
      }
    }
  }
  return clashes;
}

IdentityScope::IdentityScope(const ClusterState& state, Incarnation upcoming,
                             std::string cluster_id)
    : cluster(state), now(upcoming), salt(std::move(cluster_id)) {
  for (const DesiredResource& desired : cluster.desired) {
    const Resource& resource = *desired.resource;
    for (const auto& [role, slots] : all_slots(resource)) {
      for (const Slot& slot : slots) {
        names.emplace(instance_name(resource.name, role, slot), resource.name);
        macs.emplace(slot.mac, resource.name);
      }
    }
    for (const LeavingSlot& leaving : resource.removed)
      removed_names.emplace(leaving.slot.vm, resource.name);
  }
}

std::vector<std::string> assign_identities(Resource& declared, const Type& type,
                                           const DesiredResource* before, IdentityScope& scope,
                                           bool new_disks) {
  return IdentityAssignment(declared, type, before, scope).assign(new_disks);
}

}  // namespace cierzo
