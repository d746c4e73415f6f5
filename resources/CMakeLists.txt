find_package(pugixml REQUIRED)
find_package(OpenSSL REQUIRED COMPONENTS Crypto)

# Pure: no clock, thread, socket or log. (type_folder.cpp reads files; nothing else does.)
add_library(cierzo_resources STATIC
  action.cpp
  address.cpp
  attribute.cpp
  brake.cpp
  breaker.cpp
  brief.cpp
  cloud_init_values.cpp
  conflicts.cpp
  copying.cpp
  desired.cpp
  difference.cpp
  digest.cpp
  domain_xml.cpp
  domain_xml_disks.cpp
  domain_xml_dumped.cpp
  domain_xml_moved.cpp
  domain_xml_nodes.cpp
  domain_xml_running.cpp
  domain_xml_template.cpp
  expand.cpp
  generated.cpp
  guest.cpp
  guest_tools.cpp
  json.cpp
  image.cpp
  leftovers.cpp
  levels.cpp
  members.cpp
  migrating.cpp
  moving.cpp
  neighbours.cpp
  network.cpp
  open_roles.cpp
  outputs.cpp
  placement.cpp
  plan.cpp
  rebalance.cpp
  reserve.cpp
  resource.cpp
  retiring.cpp
  role_values.cpp
  rule_values.cpp
  running.cpp
  turns.cpp
  scaling.cpp
  script_input.cpp
  seed.cpp
  shared_machines.cpp
  spec.cpp
  status.cpp
  stopping.cpp
  storage/conflicts.cpp
  storage/decisions.cpp
  storage/planning.cpp
  storage/records.cpp
  storage/retention.cpp
  storage/same_storage.cpp
  type.cpp
  type_fields.cpp
  type_folder.cpp
  unhealthy.cpp
  vm_values.cpp
  world_index.cpp)
target_link_libraries(cierzo_resources
  PUBLIC cierzo_options cierzo_manifests
  PRIVATE pugixml::pugixml OpenSSL::Crypto)

# The providers talk to a hypervisor: they are a library of their own.
if(NOT CIERZO_PURE_ONLY AND EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/providers/CMakeLists.txt)
  add_subdirectory(providers)
endif()
