# The Debian package: `ninja -C build package_deb` creates build/cierzo_VERSION_amd64.deb.
#
# All programs are in one package, because the control socket and the shared memory of the guard
# require matching versions.
set(pages ${CMAKE_CURRENT_BINARY_DIR}/pages)

# 1.0.0-rc1 becomes 1.0.0~rc1+deb12. For dpkg, the tilde puts a candidate before its release, and the
# suffix makes the package for a newer Debian an upgrade.
cmake_host_system_information(RESULT system QUERY DISTRIB_ID)
cmake_host_system_information(RESULT system_release QUERY DISTRIB_VERSION_ID)
string(REPLACE debian deb system "${system}")
string(REPLACE - ~ CPACK_PACKAGE_VERSION "${cierzo_version}+${system}${system_release}")

# Prints the generated pages. It is not installed.
add_executable(cierzo_pages EXCLUDE_FROM_ALL pages.cpp)
target_link_options(cierzo_pages PRIVATE -Wl,--as-needed)
target_link_libraries(cierzo_pages PRIVATE cierzo_ctl)

file(GLOB type_definitions CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/resources/types/*/type.yaml)
add_custom_command(
  OUTPUT ${pages}/done
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/make-pages ${CMAKE_RUNTIME_OUTPUT_DIRECTORY} ${pages} ${CPACK_PACKAGE_VERSION}
  DEPENDS make-pages cierzo_pages agentd cierzo-guard man/agentd.md man/cierzo-front.md man/cierzo-guard.md
    ${CMAKE_SOURCE_DIR}/docs/reference/manifests.md ${type_definitions}
  VERBATIM)
add_custom_target(package_deb
  COMMAND ${CMAKE_CPACK_COMMAND} --config ${CMAKE_BINARY_DIR}/CPackConfig.cmake -B ${CMAKE_BINARY_DIR}
  DEPENDS ${pages}/done agentd agentctl cierzo-guard
  WORKING_DIRECTORY ${CMAKE_BINARY_DIR}
  USES_TERMINAL VERBATIM)

# Use Debian's paths regardless of the configured prefix.
set(doc /usr/share/doc/cierzo)
install(TARGETS agentd agentctl cierzo-front cierzo-guard DESTINATION /usr/bin)
install(TARGETS cierzo-recorder DESTINATION /usr/libexec/cierzo)
install(FILES agentd.service cierzo-filter.service cierzo-guard.service cierzo-shutdown.service
  DESTINATION /usr/lib/systemd/system)
install(FILES cierzo.sysusers DESTINATION /usr/lib/sysusers.d RENAME cierzo.conf)
install(FILES cierzo.pam DESTINATION /etc/pam.d RENAME cierzo)
install(FILES cierzo.tmpfiles DESTINATION /usr/lib/tmpfiles.d RENAME cierzo.conf)
install(FILES cierzo.sysctl DESTINATION /usr/lib/sysctl.d RENAME 30-cierzo.conf)
install(FILES agentctl.bash DESTINATION /usr/share/bash-completion/completions RENAME agentctl)
install(FILES agentctl.zsh DESTINATION /usr/share/zsh/vendor-completions RENAME _agentctl)
install(FILES lintian-overrides DESTINATION /usr/share/lintian/overrides RENAME cierzo)
install(FILES copyright agentd.yaml ${CMAKE_SOURCE_DIR}/README.md ${CMAKE_SOURCE_DIR}/CHANGELOG.md
  DESTINATION ${doc})
install(FILES ${pages}/changelog.gz DESTINATION ${doc})
install(DIRECTORY ${pages}/man DESTINATION /usr/share)
install(DIRECTORY ${pages}/puppet/cierzo DESTINATION /usr/share/puppet/modules)
install(PROGRAMS ansible-inventory hand-over-vms keep-filter upgrade-apt upgrade-to-trixie
  DESTINATION /usr/share/cierzo)
install(DIRECTORY ${CMAKE_SOURCE_DIR}/manifests/examples ${CMAKE_SOURCE_DIR}/docs DESTINATION ${doc})
install(DIRECTORY ${CMAKE_SOURCE_DIR}/resources/types ${CMAKE_SOURCE_DIR}/resources/images
  DESTINATION /usr/share/cierzo USE_SOURCE_PERMISSIONS)
install(DIRECTORY DESTINATION /etc/cierzo/hooks.d)
install(DIRECTORY DESTINATION /etc/cierzo/autoscale.d)

set(CPACK_GENERATOR DEB)
set(CPACK_PACKAGE_NAME cierzo)
set(CPACK_PACKAGE_CONTACT "Cierzo's maintainers <cierzo@localhost.localdomain>")
set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "high-availability manager for libvirt/KVM clusters")
# dpkg shows these lines as they are, so each has at most 80 characters.
string(JOIN "\n" CPACK_PACKAGE_DESCRIPTION
  "Cierzo deploys a multi-VM service from one manifest, monitors it with health"
  "checks and fails it over when a host dies. The agents on the hosts elect a"
  "leader by quorum and fence themselves, so a cluster needs no management server"
  "and no fencing hardware.")
set(CPACK_SET_DESTDIR ON)
set(CPACK_INSTALL_PREFIX /usr)
set(CPACK_STRIP_FILES ON)
set(CPACK_INSTALL_DEFAULT_DIRECTORY_PERMISSIONS
  OWNER_READ OWNER_WRITE OWNER_EXECUTE GROUP_READ GROUP_EXECUTE WORLD_READ WORLD_EXECUTE)
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_SECTION admin)
set(CPACK_DEBIAN_PACKAGE_PRIORITY optional)
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)
set(CPACK_DEBIAN_PACKAGE_DEPENDS "debconf (>= 0.5) | debconf-2.0, systemd | systemd-standalone-sysusers, \
systemd | systemd-standalone-tmpfiles, libpam-modules, libpam-runtime, tzdata")
# A witness runs no VMs and needs none of these. resources/images/build needs the last five.
# qemu-system-x86 brings qemu-storage-daemon, which serves replicas. Their setpriv is essential.
# Backups need restic, and virsh to thaw a guest if the agent dies. Their extraction needs e2fsprogs,
# and fuse3 to fetch only what it reads. guestfish reads NTFS, XFS and LVM. The self-test needs BusyBox.
set(CPACK_DEBIAN_PACKAGE_RECOMMENDS "libvirt-daemon-system, qemu-system-x86, qemu-utils, mtools, \
curl, xz-utils, iproute2, nftables, restic, fuse3, libvirt-clients, cpio, e2fsprogs, kmod, lz4, zstd, \
ovmf, swtpm, swtpm-tools, busybox | busybox-static")
set(CPACK_DEBIAN_PACKAGE_SUGGESTS "ansible-core, ceph-common, fence-agents, guestfish, openssh-client, \
puppet-agent, qemu-block-extra, wireguard-go, wireguard-tools")
# agentd embeds these libraries. CPack has no variable for Built-Using, so the field follows another.
set(bundled_packages
  node-xterm
  novnc
  libjs-codemirror
  libjs-dygraphs
)
set(built_using "")
foreach(package ${bundled_packages})
  set(root "")
  set(query dpkg-query --show ${package})
  if(NOT EXISTS /usr/share/${package} AND EXISTS /var/cache/cierzo-build/${package})
    set(root /var/cache/cierzo-build/${package})  # tests/install has unpacked it.
    set(query dpkg-deb --show ${root}/package.deb)
  endif()
  list(INSERT query 1 "--showformat=\${source:Package} (= \${source:Version}), ")
  execute_process(COMMAND ${query} OUTPUT_VARIABLE source ERROR_QUIET)
  string(APPEND built_using "${source}")
  file(REAL_PATH ${root}/usr/share/doc/${package}/copyright notices)
  install(FILES ${notices} DESTINATION ${doc}/bundled RENAME ${package}.copyright)
endforeach()
if(built_using MATCHES "(.+), $")
  string(APPEND CPACK_DEBIAN_PACKAGE_PRIORITY "\nBuilt-Using: ${CMAKE_MATCH_1}")
endif()
set(CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA "")
foreach(script postinst prerm postrm templates conffiles)
  list(APPEND CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA ${CMAKE_CURRENT_SOURCE_DIR}/${script})
endforeach()
include(CPack)
