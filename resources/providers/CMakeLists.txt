pkg_check_modules(LIBVIRT REQUIRED IMPORTED_TARGET libvirt libvirt-qemu)
pkg_check_modules(LIBSSH REQUIRED IMPORTED_TARGET libssh)

# Only libvirt_*.cpp include libvirt, and ssh_link.cpp libssh.
add_library(cierzo_providers STATIC
  bridges.cpp
  console.cpp
  disks.cpp
  guest_agent.cpp
  image_files.cpp
  libvirt_domains.cpp
  libvirt_event_loop.cpp
  libvirt_guest.cpp
  libvirt_link.cpp
  libvirt_migration.cpp
  libvirt_provider.cpp
  libvirt_provider_guest.cpp
  libvirt_room.cpp
  machine.cpp
  process_watch.cpp
  program.cpp
  renewed.cpp
  seed_image.cpp
  simulated.cpp
  simulated_images.cpp
  simulated_migration.cpp
  simulated_storage.cpp
  snapshots.cpp
  ssh_guests.cpp
  ssh_link.cpp
  storage/identity.cpp
  storage/owner_file.cpp
  storage/retention_area.cpp
  whole_file.cpp)
target_link_libraries(cierzo_providers
  PUBLIC cierzo_options cierzo_resources
  PRIVATE PkgConfig::LIBVIRT PkgConfig::LIBSSH Threads::Threads)
