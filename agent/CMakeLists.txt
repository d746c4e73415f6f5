# The libraries, lowest first, and the programs. tests/lint/rules.cpp enforces the order of the
# directories, also within a target.
pkg_check_modules(ZMQ REQUIRED IMPORTED_TARGET GLOBAL libzmq)
# The flags of libzmq's private dependencies can differ in the second run of CMake, which would
# compile their users again.
set_target_properties(PkgConfig::ZMQ PROPERTIES
  INTERFACE_COMPILE_OPTIONS "" INTERFACE_INCLUDE_DIRECTORIES ${ZMQ_INCLUDEDIR})
target_compile_definitions(cierzo_options INTERFACE CIERZO_VERSION="${cierzo_version}"
  "CIERZO_BUILD_NOTE=\"$<$<CONFIG:Debug>: (not optimized, for trials and tests only)>\"")

# These two read untrusted input and are fuzzed, so they must build with clang and without the rest.
include(proto/wire.cmake)
cierzo_library(config config DEPENDS election model LINKS PkgConfig::ZMQ SEPARATE config/builtin_types.cpp)
# Only this file knows where the clone is, so that clones can share the compiler cache for all others.
set_source_files_properties(config/builtin_types.cpp PROPERTIES
  COMPILE_DEFINITIONS CIERZO_TYPES="${CMAKE_SOURCE_DIR}/resources/types")
cierzo_library(proto proto proto/jobs DEPENDS config monitor wire)

if(CIERZO_PURE_ONLY)
  return()
endif()

find_library(CCTZ cctz REQUIRED)
find_library(PAM pam REQUIRED)
pkg_check_modules(SECCOMP REQUIRED IMPORTED_TARGET GLOBAL libseccomp)
find_package(CLI11 REQUIRED)
find_package(OpenSSL REQUIRED)
find_package(SQLiteCpp REQUIRED)
# Debian's SQLiteCpp links SQLite by a name that CMake has deprecated.
set_target_properties(SQLite::SQLite3 PROPERTIES DEPRECATION "")
find_package(spdlog REQUIRED)

# The guard links only the clock, so that few things can delay or crash it.
add_library(cierzo_clock STATIC runtime/clock.cpp)
target_link_libraries(cierzo_clock PUBLIC cierzo_options)
target_compile_options(cierzo_clock PRIVATE ${cierzo_hardening})
cierzo_library(guard guard DEPENDS clock LINKS Threads::Threads EXCEPT guard/main.cpp)
add_executable(cierzo-guard guard/main.cpp)
target_link_libraries(cierzo-guard PRIVATE cierzo_guard)

# Boost.Asio is compiled once, in runtime/asio.cpp.
cierzo_library(runtime runtime DEPENDS clock common LINKS spdlog::spdlog OpenSSL::SSL
  SEPARATE runtime/asio.cpp EXCEPT runtime/clock.cpp)
target_compile_definitions(cierzo_runtime PUBLIC BOOST_ASIO_SEPARATE_COMPILATION BOOST_ASIO_NO_DEPRECATED)
target_link_libraries(cierzo_runtime PUBLIC Threads::Threads)

cierzo_library(cluster guard/client cluster notify login links usage doctor problems
  DEPENDS guard local_storage proto runtime schema LINKS OpenSSL::Crypto PkgConfig::CURL ${PAM}
  SEPARATE login/pam.cpp notify/curl_sender.cpp)
cierzo_library(net net tunnel DEPENDS cluster LINKS OpenSSL::SSL PkgConfig::ZMQ)
cierzo_library(worker worker worker/backup worker/network worker/checks worker/jobs worker/standby
  worker/upgrade worker/disk
  DEPENDS cluster remote_storage)
cierzo_library(leader leader leader/backup leader/controllers leader/jobs leader/planning leader/snapshots
  leader/clone leader/rehearsal leader/selftest leader/upgrade telemetry
  DEPENDS clouds cluster LINKS ${CCTZ})
add_subdirectory(ui)
cierzo_library(http_server http DEPENDS runtime ui LINKS OpenSSL::SSL)
cierzo_library(front front DEPENDS http_server LINKS PkgConfig::SECCOMP EXCEPT front/main.cpp)
add_executable(cierzo-front front/main.cpp)
target_link_libraries(cierzo-front PRIVATE cierzo_front OpenSSL::Crypto)
target_link_options(cierzo-front PRIVATE -Wl,--as-needed)
cierzo_library(api api api/access api/console api/handlers api/http api/jobs api/notify api/manifests
  api/deletion api/openapi api/usage api/views
  DEPENDS http_server leader worker SEPARATE api/http/client.cpp api/type_list.cpp)
cierzo_library(selftest selftest DEPENDS images libvirt EXCEPT selftest/recorder.cpp)
add_executable(cierzo-recorder selftest/recorder.cpp)
target_link_libraries(cierzo-recorder PRIVATE cierzo_options)
cierzo_library(agent store . DEPENDS net selftest LINKS SQLiteCpp EXCEPT main.cpp)
add_executable(agentd main.cpp)
add_dependencies(agentd cierzo-front cierzo-recorder)
target_link_libraries(agentd PRIVATE cierzo_agent CLI11::CLI11)

add_subdirectory(puppet)
cierzo_library(images convergence images DEPENDS api)
cierzo_library(ctl_output ctl/output DEPENDS images)
# The subcommands register themselves, so the linker would drop them from a static library.
cierzo_library(ctl ctl ctl/backup ctl/commands ctl/guests ctl/images
  OBJECT DEPENDS ctl_output net puppet LINKS CLI11::CLI11 EXCEPT ctl/main.cpp)
add_executable(agentctl ctl/main.cpp)
target_link_libraries(agentctl PRIVATE cierzo_ctl)
# agentctl starts for every command, so it does not load shared libraries that it does not use.
target_link_options(agentctl PRIVATE -Wl,--as-needed)

foreach(program agentd agentctl cierzo-front cierzo-guard cierzo-recorder)
  target_compile_options(${program} PRIVATE ${cierzo_light_optimization} ${cierzo_hardening})
  # The programs run as root or listen on the network, so resolve all symbols at startup.
  target_link_options(${program} PRIVATE -Wl,-z,relro,-z,now,-z,noexecstack)
  # Unused code and relocation records share resident pages with what is used.
  if(NOT CIERZO_QUICK)  # glibc rejects the packed records of Debian 12's mold.
    target_link_options(${program} PRIVATE -Wl,--gc-sections,-z,pack-relative-relocs)
  endif()
endforeach()

add_subdirectory(package)
