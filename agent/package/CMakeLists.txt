# What `cmake --install` installs, after the target `pages`. ./build makes the Debian package of it.
set(pages ${CMAKE_CURRENT_BINARY_DIR}/generated)

# Prints the generated pages. It is not installed.
add_executable(cierzo_pages EXCLUDE_FROM_ALL pages.cpp)
target_link_options(cierzo_pages PRIVATE -Wl,--as-needed)
target_link_libraries(cierzo_pages PRIVATE cierzo_ctl)

file(GLOB type_definitions CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/resources/types/*/type.yaml)
add_custom_command(
  OUTPUT ${pages}/done
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/make-pages ${CMAKE_RUNTIME_OUTPUT_DIRECTORY} ${pages} ${cierzo_version}
  DEPENDS make-pages cierzo_pages agentd cierzo-guard man/agentd.md man/cierzo-front.md man/cierzo-guard.md
    ${CMAKE_SOURCE_DIR}/docs/reference/manifests.md ${type_definitions}
  VERBATIM)
add_custom_target(pages DEPENDS ${pages}/done)

# Use Debian's paths regardless of the configured prefix.
set(doc /usr/share/doc/cierzo)
install(TARGETS agentd agentctl cierzo-front cierzo-guard DESTINATION /usr/bin)
install(TARGETS cierzo-recorder DESTINATION /usr/libexec/cierzo)
install(FILES ${cierzo_libstdcxx} DESTINATION /usr/lib/cierzo)
install(FILES agentd.service cierzo-filter.service cierzo-guard.service cierzo-shutdown.service
  DESTINATION /usr/lib/systemd/system)
install(FILES cierzo.sysusers DESTINATION /usr/lib/sysusers.d RENAME cierzo.conf)
install(FILES cierzo.pam DESTINATION /etc/pam.d RENAME cierzo)
install(FILES cierzo.tmpfiles DESTINATION /usr/lib/tmpfiles.d RENAME cierzo.conf)
install(FILES cierzo.sysctl DESTINATION /usr/lib/sysctl.d RENAME 30-cierzo.conf)
install(FILES agentctl.bash DESTINATION /usr/share/bash-completion/completions RENAME agentctl)
install(FILES agentctl.zsh DESTINATION /usr/share/zsh/vendor-completions RENAME _agentctl)
install(FILES agentd.yaml ${CMAKE_SOURCE_DIR}/README.md ${CMAKE_SOURCE_DIR}/CHANGELOG.md
  DESTINATION ${doc})
install(DIRECTORY ${pages}/man DESTINATION /usr/share)
install(DIRECTORY ${pages}/puppet/cierzo DESTINATION /usr/share/puppet/modules)
install(PROGRAMS ansible-inventory hand-over-vms keep-filter prune-backups upgrade-apt upgrade-to-trixie
  DESTINATION /usr/share/cierzo)
install(DIRECTORY ${CMAKE_SOURCE_DIR}/manifests/examples ${CMAKE_SOURCE_DIR}/docs DESTINATION ${doc}
  REGEX "/docs/(site|diagrams)$" EXCLUDE)
install(DIRECTORY ${CMAKE_SOURCE_DIR}/resources/types ${CMAKE_SOURCE_DIR}/resources/images
  DESTINATION /usr/share/cierzo USE_SOURCE_PERMISSIONS)
install(DIRECTORY DESTINATION /etc/cierzo/hooks.d)
install(DIRECTORY DESTINATION /etc/cierzo/autoscale.d)
