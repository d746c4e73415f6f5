#include "resources/providers/libvirt/resize/devices.hpp"

#include <string_view>
#include <vector>

#include "resources/domain_xml/devices/live_changes.hpp"
#include "resources/domain_xml/devices/tuning.hpp"
#include "resources/os/error.hpp"

namespace cierzo::libvirt {
namespace {

virTypedParameter number_parameter(std::string_view name, std::uint64_t value) {
  virTypedParameter parameter{};
  name.copy(parameter.field, sizeof parameter.field - 1);
  parameter.type = VIR_TYPED_PARAM_ULLONG;
  parameter.value.ul = value;
  return parameter;
}

// Returns false after a libvirt error.
bool set_disk_limits(const DomainFound& domain, const std::string& target, const IoLimits& limits) {
  // The bursts of a template could lie below the new limits.
  std::vector<virTypedParameter> list{
      number_parameter(VIR_DOMAIN_BLOCK_IOTUNE_TOTAL_BYTES_SEC, limits.disk_bandwidth),
      number_parameter(VIR_DOMAIN_BLOCK_IOTUNE_TOTAL_IOPS_SEC, limits.disk_iops),
      number_parameter(VIR_DOMAIN_BLOCK_IOTUNE_TOTAL_BYTES_SEC_MAX, 0),
      number_parameter(VIR_DOMAIN_BLOCK_IOTUNE_TOTAL_IOPS_SEC_MAX, 0)};
  std::string group = disk_limit_group;
  if (limits.disk_bandwidth != 0 || limits.disk_iops != 0) {  // libvirt refuses an empty group.
    list.push_back(number_parameter(VIR_DOMAIN_BLOCK_IOTUNE_GROUP_NAME, 0));
    list.back().type = VIR_TYPED_PARAM_STRING;
    list.back().value.s = group.data();
  }
  return virDomainSetBlockIoTune(domain.handle.get(), target.c_str(), list.data(),
                                 static_cast<int>(list.size()), VIR_DOMAIN_AFFECT_LIVE) == 0;
}

}  // namespace

void change_devices(Hypervisor& hypervisor, const StorageDriver& storage, const DomainFound& domain,
                    const std::string& key, const std::string& value) {
  VmSpec spec = domain.metadata->spec;
  set_setting(spec, key, value);
  VmSettings wanted;
  copy_live_settings(spec, wanted);
  const auto require = [&](bool succeeded) {
    if (!succeeded) hypervisor.throw_last_libvirt_error(domain.connection, "changing " + key);
  };
  const auto update = [&](const std::vector<std::string>& devices, unsigned flags) {
    for (const std::string& xml : devices) {
      require(virDomainUpdateDeviceFlags(domain.handle.get(), xml.c_str(),
                                         VIR_DOMAIN_AFFECT_LIVE | flags) == 0);
    }
  };
  const Text running(virDomainGetXMLDesc(domain.handle.get(), 0));
  require(running != nullptr);
  if (key == "cdrom") {
    std::vector<std::string> paths;
    for (const std::string& iso : wanted.cdroms) paths.push_back(storage.find_image(iso).path);
    // A guest locks the tray while it has the CD mounted, and must not be able to keep the CD.
    update(drives_with_media(running.get(), paths), VIR_DOMAIN_DEVICE_MODIFY_FORCE);
  } else if (key == "link") {
    update(interfaces_with_link(running.get(), wanted.link_down), 0);
  } else if (key == "network_bandwidth") {
    update(interfaces_with_limit(running.get(), domain.metadata->tagged_ports,
                                 wanted.limits.network_bandwidth),
           0);
  } else if (key == "disk_bandwidth" || key == "disk_iops") {
    for (const std::string& target : limited_disks(running.get()))
      require(set_disk_limits(domain, target, wanted.limits));
  } else {
    refuse(key + " cannot change while the VM runs");
  }
}

}  // namespace cierzo::libvirt
