# Lowest first. tests/lint/rules.cpp enforces the order of the directories, also within a target.
find_package(nlohmann_json REQUIRED)
find_package(pugixml REQUIRED)
find_package(OpenSSL REQUIRED COMPONENTS Crypto)

# Pure libraries: no clock, thread, socket or log. Only schema/type_loader.cpp reads files.
cierzo_library(common common DEPENDS manifests LINKS OpenSSL::Crypto)
cierzo_library(model autoscale model model/cloud model/network model/storage storage HOT DEPENDS common)
cierzo_library(desired lab filter guest cloud domain_xml domain_xml/devices domain_xml/import
  domain_xml/templates desired desired/standby backup
  DEPENDS model LINKS nlohmann_json::nlohmann_json pugixml::pugixml)
cierzo_library(schema schema schema/backup schema/checks schema/cloud schema/export schema/kinds schema/lab
  schema/legacy schema/network schema/new_vm schema/settings recipe
  DEPENDS desired)
cierzo_library(reconciler scheduler reconciler reconciler/steps reconciler/steps/migration
  reconciler/steps/storage reconciler/cloud reconciler/instances reconciler/replication reconciler/snapshots
  reconciler/deletion reconciler/forecast reconciler/standby
  HOT DEPENDS desired)
if(CIERZO_QUICK)
  # The planner is edited most often. Smaller, unoptimized units shorten that wait, and cost the
  # simulators only a fifth of their speed.
  set_target_properties(cierzo_reconciler PROPERTIES UNITY_BUILD_BATCH_SIZE 26)
  target_compile_options(cierzo_reconciler PRIVATE -O0)
endif()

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
cierzo_library(local_storage firmware storage/local storage/local/standby storage/import backup/restic
  backup/extract
  DEPENDS desired os LINKS nlohmann_json::nlohmann_json)
cierzo_library(remote_storage storage/nbd storage/replica storage/snapshot storage/rbd
  DEPENDS local_storage LINKS PkgConfig::LIBNBD Threads::Threads nlohmann_json::nlohmann_json)
cierzo_library(libvirt guest/ssh providers/bridge providers/wireguard
  providers/libvirt providers/libvirt/backup providers/libvirt/disk_watch providers/libvirt/replication
  providers/libvirt/guest providers/libvirt/import providers/libvirt/network providers/libvirt/snapshots
  providers/libvirt/firmware providers/libvirt/resize providers/libvirt/standby providers/libvirt/templates providers/libvirt/usage
  DEPENDS remote_storage
  LINKS OpenSSL::Crypto PkgConfig::LIBSSH PkgConfig::LIBVIRT Threads::Threads nlohmann_json::nlohmann_json)
cierzo_library(clouds providers/http providers/ec2 providers/openstack providers/clouds
  DEPENDS desired LINKS PkgConfig::CURL Threads::Threads nlohmann_json::nlohmann_json pugixml::pugixml
  SEPARATE providers/clouds/providers.cpp providers/ec2/settings.cpp providers/openstack/settings.cpp)
