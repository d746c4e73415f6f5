#include "resources/schema/new_vm/clone.hpp"

#include "resources/desired/desired.hpp"
#include "resources/desired/role_overrides.hpp"
#include "resources/schema/resource_parser.hpp"

namespace cierzo {

std::string find_clone_obstacle(const DesiredResource& source) {
  if (source.instances.empty()) return source.resource->name.value + " has no VM";
  for (const Instance* vm : source.instances_and_surplus()) {
    for (const ExternalDisk& disk : vm->external_disks) {
      if (disk.source == pool_source) continue;
      return vm->name.value + " has the external disk " + disk.source +
             ", to which a clone would write too; move its data to a volume first";
    }
  }
  return {};
}

DesiredResource as_single_vm(const DesiredResource& source, const Instance& vm,
                             const Type& generic) {
  // Only the parser derives the type of a role. The address and the image are replaced below.
  const manifests::Hash role{{"ip", {std::string("dhcp")}}, {"image", {std::string("any.qcow2")}}};
  const manifests::Declaration outline{generic.name,
                                       source.resource->name.value,
                                       {{"ensure", {std::string("running")}}, {"vm", {role}}}};
  const ResourceRead read = read_resource(outline, generic, {});
  Resource single = read.resource.value();
  static_cast<VmSettings&>(single) = vm_settings_of(vm.roles, *source.resource);
  single.standby = false;
  single.default_disk = !vm.stateful && vm.disk == Disk::local;
  single.default_scsi = false;
  single.pinned_machine_version = vm.pinned_machine_version;
  const Slot slot{.address = choose_address(interfaces_of(vm)),
                  .image = vm.image,
                  .vm = vm.name,
                  .interfaces = vm.interfaces};
  single.roles[{"vm"}] = {.slots = {slot}, .stateful = true};
  return make_desired(std::make_shared<const Resource>(std::move(single)),
                      std::make_shared<const Type>(read.own_type.value()));
}

void forget_origin(Resource& copy) {
  copy.revision = 0;
  copy.temporary = false;
  copy.imported_from.clear();
  for (auto& [name, role] : copy.roles) {
    role.renamed_from = {};
    // The copy counts as new, and a new role with a standby must say whether it is stateless.
    const bool has_standby = copy.standby || role.overrides.values.standby;
    if (copy.type == "generic" && has_standby && !role.autoscale && !role.overflows())
      role.stateful = role.stateful.value_or(false);
  }
}

}  // namespace cierzo
