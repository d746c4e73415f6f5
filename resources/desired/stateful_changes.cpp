#include "resources/desired/stateful_changes.hpp"

#include <algorithm>

#include "manifests/join.hpp"
#include "resources/desired/desired.hpp"
#include "resources/desired/expand.hpp"
#include "resources/desired/identity.hpp"
#include "resources/desired/renaming.hpp"
#include "resources/desired/scaling.hpp"
#include "resources/desired/stateful_defaults.hpp"

namespace cierzo {

std::vector<std::string> find_discarded_disks(const Resource& stored, const Type& stored_type,
                                              Resource declared, const Type& type) {
  // The leader refuses another type, with a better message.
  if (stored.ensure == Ensure::absent || stored.type != declared.type) return {};
  const std::string prefix = stored.type + "." + stored.name.value + ": ";
  if (declared.ensure == Ensure::absent) {
    return {prefix + "the resource would be deleted with its disks"};
  }
  std::vector<std::string> ignored;  // The leader reports them.
  const DesiredResource before =
      under_new_names(make_desired(std::make_shared<const Resource>(stored),
                                   std::make_shared<const Type>(stored_type)),
                      find_rename(stored, declared, ignored));
  apply_stateful_defaults(declared, type, before.resource.get());
  const ClusterState no_cluster{};
  IdentityScope scope(no_cluster);
  (void)assign_identities(declared, type, &before, scope, false);
  (void)carry_over_scaling(*before.resource, declared, type);
  const std::vector<Instance> after = expand(declared, type);
  std::vector<std::string> removed, stateless, reimaged, with_standby;
  for (const Instance& old : before.instances) {
    if (!old.stateful || !storage_traits(old.disk).managed) continue;
    const auto now = std::ranges::find(after, old.name, &Instance::name);
    if (now == after.end()) {
      removed.push_back(old.name.value);
    } else if (!now->stateful) {
      stateless.push_back(old.name.value);
    } else if (now->image != old.image && !mounted_volumes(old.volumes).empty()) {
      reimaged.push_back(old.name.value);  // Without volumes, the leader asks for --new-disks.
    } else if (now->standby && !old.standby) {
      with_standby.push_back(old.name.value);
    }
  }
  std::vector<std::string> errors;
  const auto report = [&](const char* effect, const std::vector<std::string>& names) {
    if (!names.empty()) errors.push_back(prefix + effect + ": " + manifests::join(names, ", "));
  };
  report("stateful VMs would be removed, and their disks deleted after the retention period",
         removed);
  report(
      "stateful VMs would become stateless, so that a failover or a repair can replace their disks",
      stateless);
  report("stateful VMs would get another image, and keep only the files on their volumes",
         reimaged);
  report("stateful VMs would get a standby, whose takeover keeps only the files on their volumes",
         with_standby);
  return errors;
}

}  // namespace cierzo
