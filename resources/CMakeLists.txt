# One library per directory, lowest first. tests/lint/rules.cpp enforces the order.
find_package(nlohmann_json REQUIRED)
find_package(pugixml REQUIRED)
find_package(OpenSSL REQUIRED COMPONENTS Crypto)

# Pure libraries: no clock, thread, socket or log. Only schema/type_loader.cpp reads files.
cierzo_library(common common DEPENDS manifests LINKS OpenSSL::Crypto)
cierzo_library(autoscale_policy autoscale DEPENDS common)
cierzo_library(model model model/cloud model/network model/storage HOT DEPENDS autoscale_policy)
cierzo_library(lab lab DEPENDS model)
cierzo_library(filter filter DEPENDS model)
cierzo_library(guest guest DEPENDS model LINKS nlohmann_json::nlohmann_json)
cierzo_library(cloud cloud DEPENDS guest)
cierzo_library(domain_xml domain_xml domain_xml/devices domain_xml/import domain_xml/templates DEPENDS filter lab LINKS pugixml::pugixml)
cierzo_library(storage storage HOT DEPENDS model)
cierzo_library(desired desired desired/standby DEPENDS domain_xml)
cierzo_library(backup backup DEPENDS desired)
cierzo_library(schema schema schema/backup schema/checks schema/cloud schema/export schema/lab schema/legacy schema/network
  DEPENDS backup cloud)
cierzo_library(recipe recipe DEPENDS schema storage)
cierzo_library(scheduler scheduler HOT DEPENDS desired storage)
cierzo_library(reconciler reconciler reconciler/steps reconciler/steps/migration
  reconciler/steps/storage reconciler/cloud reconciler/instances reconciler/replication reconciler/snapshots
  reconciler/standby
  HOT DEPENDS cloud desired scheduler)

if(CIERZO_PURE_ONLY)
  return()
endif()

# Drivers: they use the operating system, the hypervisor or the guest.
pkg_check_modules(LIBVIRT REQUIRED IMPORTED_TARGET libvirt libvirt-qemu)
pkg_check_modules(LIBNBD REQUIRED IMPORTED_TARGET libnbd)
pkg_check_modules(LIBSSH REQUIRED IMPORTED_TARGET libssh)
pkg_check_modules(CURL REQUIRED IMPORTED_TARGET GLOBAL libcurl>=7.75)
pkg_check_modules(SECCOMP REQUIRED IMPORTED_TARGET libseccomp)
cierzo_library(os os DEPENDS common LINKS PkgConfig::SECCOMP)
cierzo_library(firmware firmware DEPENDS domain_xml os LINKS nlohmann_json::nlohmann_json)
cierzo_library(ssh guest/ssh DEPENDS guest os LINKS PkgConfig::LIBSSH)
cierzo_library(local_storage storage/local storage/local/standby
  DEPENDS desired firmware guest os storage LINKS nlohmann_json::nlohmann_json)
cierzo_library(nbd_client storage/nbd DEPENDS local_storage LINKS PkgConfig::LIBNBD)
cierzo_library(image_import storage/import DEPENDS domain_xml local_storage LINKS nlohmann_json::nlohmann_json)
cierzo_library(replica_storage storage/replica DEPENDS local_storage nbd_client
  LINKS nlohmann_json::nlohmann_json Threads::Threads)
cierzo_library(snapshot_storage storage/snapshot DEPENDS replica_storage)
cierzo_library(rbd_storage storage/rbd DEPENDS local_storage LINKS nlohmann_json::nlohmann_json Threads::Threads)
cierzo_library(restic backup/restic DEPENDS backup os LINKS nlohmann_json::nlohmann_json)
cierzo_library(extract backup/extract DEPENDS restic)
cierzo_library(bridge providers/bridge DEPENDS filter os LINKS Threads::Threads)
cierzo_library(libvirt providers/libvirt providers/libvirt/backup providers/libvirt/replication
  providers/libvirt/guest providers/libvirt/import providers/libvirt/network providers/libvirt/snapshots
  providers/libvirt/firmware providers/libvirt/resize providers/libvirt/standby providers/libvirt/templates providers/libvirt/usage
  DEPENDS backup bridge domain_xml rbd_storage snapshot_storage ssh
  LINKS PkgConfig::LIBVIRT Threads::Threads nlohmann_json::nlohmann_json)
cierzo_library(cloud_http providers/http DEPENDS common LINKS PkgConfig::CURL)
# agentctl links only the settings, and so does not load libcurl.
cierzo_library(ec2 providers/ec2 DEPENDS cloud cloud_http LINKS pugixml::pugixml
  SEPARATE providers/ec2/settings.cpp)
cierzo_library(openstack providers/openstack DEPENDS cloud cloud_http LINKS nlohmann_json::nlohmann_json Threads::Threads
  SEPARATE providers/openstack/settings.cpp)
cierzo_library(clouds providers/clouds DEPENDS ec2 openstack)
cierzo_library(wireguard providers/wireguard DEPENDS cloud ssh LINKS OpenSSL::Crypto)
