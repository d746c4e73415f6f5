#include "resources/domain_xml/devices/vmware_scsi.hpp"

#include <algorithm>
#include <pugixml.hpp>

#include "resources/common/digest.hpp"

namespace cierzo {
namespace {

using pugi::xml_node;

// Returns the index of the disk's SCSI controller, or -1. libvirt puts seven disks on each.
int scsi_controller_index(xml_node disk) {
  if (!has_value(disk.child("target"), "bus", "scsi")) return -1;
  if (disk.child("address")) return disk.child("address").attribute("controller").as_int();
  const std::string name = value_of(disk.child("target"), "dev");
  return name.size() == 3 ? (name.back() - 'a') / 7 : -1;
}

// libvirt would number the units of one target, and QEMU allows only one or two of them here.
void assign_scsi_target(xml_node disk, const std::string& model, int controller) {
  const xml_node devices = disk.parent();
  int target = 0;
  const auto has_target = [&](xml_node other) {
    return scsi_controller_index(other) == controller && other.child("address") &&
           other.child("address").attribute("target").as_int() == target;
  };
  while (devices.find_child(has_target)) ++target;
  if (target >= vmware_targets_max) {
    target = 0;
    for (const xml_node other : devices.children("controller")) {
      if (has_value(other, "type", "scsi"))
        controller = std::max(controller, other.attribute("index").as_int() + 1);
    }
    add_child(devices, "controller",
              {{"type", "scsi"}, {"index", std::to_string(controller)}, {"model", model}});
  }
  add_child(disk, "address",
            {{"type", "drive"},
             {"controller", std::to_string(controller)},
             {"target", std::to_string(target)}});
}

}  // namespace

void complete_vmware_disks(xml_node devices) {
  for (const xml_node controller : devices.children("controller")) {
    const bool is_sas = has_value(controller, "model", "lsisas1068");
    if (!is_sas && !has_value(controller, "model", "vmpvscsi")) continue;
    const int index = controller.attribute("index").as_int();
    for (const xml_node disk : devices.children("disk")) {
      if (scsi_controller_index(disk) != index) continue;
      if (!disk.child("address")) assign_scsi_target(disk, value_of(controller, "model"), index);
      if (!is_sas || disk.child("wwn") || has_value(disk, "device", "lun")) continue;
      // The guest's driver ignores a disk without a SAS address, which QEMU takes from the WWN. The
      // guest also names the disk by it, so a clone must get the same one.
      set_text(disk, "wwn", "5525400" + sha256(value_of(disk.child("target"), "dev")).substr(0, 9));
    }
  }
}

}  // namespace cierzo
