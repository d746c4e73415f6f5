# The shell: one library, two programs. Every subfolder adds its own files to the library.
find_package(CLI11 REQUIRED)
find_package(SQLiteCpp REQUIRED)
find_package(spdlog REQUIRED)
pkg_check_modules(ZMQ REQUIRED IMPORTED_TARGET libzmq)

# The guard links this and nothing else: little can keep it from its work.
add_library(cierzo_guard STATIC clock.cpp guard/keeper.cpp guard/page.cpp guard/rules.cpp
  guard/voice.cpp)
target_link_libraries(cierzo_guard PUBLIC cierzo_options)
add_executable(cierzo-guard guard/main.cpp)
target_compile_definitions(cierzo-guard PRIVATE CIERZO_VERSION="${PROJECT_VERSION}")
target_link_libraries(cierzo-guard PRIVATE cierzo_guard)

add_library(cierzo_agent STATIC
  agent.cpp
  agent_boots.cpp
  agent_join.cpp
  agent_loss.cpp
  agent_metrics.cpp
  agent_views.cpp
  asio.cpp
  asio_executor.cpp
  chronicle.cpp
  config.cpp
  config_field.cpp
  config_keys.cpp
  daemon.cpp
  declared.cpp
  desired.cpp
  events.cpp
  describe.cpp
  fence.cpp
  guard/link.cpp
  guest_watch.cpp
  guests.cpp
  image_copier.cpp
  history.cpp
  hooks.cpp
  jobs.cpp
  joining.cpp
  leader.cpp
  leader_catalog.cpp
  leader_telling.cpp
  leader_upkeep.cpp
  membership.cpp
  meter.cpp
  migrator.cpp
  metrics.cpp
  notify.cpp
  outbox.cpp
  recover.cpp
  requests.cpp
  requests_guest.cpp
  requests_look.cpp
  requests_images.cpp
  requests_change.cpp
  requests_join.cpp
  requests_resource.cpp
  requests_upkeep.cpp
  requests_way.cpp
  site_view.cpp
  socket_passage.cpp
  storage/leader.cpp
  storage/requests.cpp
  storage/watch.cpp
  timing.cpp
  types.cpp
  upkeep_view.cpp
  web.cpp
  worker.cpp
  worker_report.cpp)
set_source_files_properties(config.cpp PROPERTIES COMPILE_DEFINITIONS CIERZO_TYPES="${CMAKE_SOURCE_DIR}/resources/types")
# Boost.Asio is compiled once, in asio.cpp.
target_compile_definitions(cierzo_agent PUBLIC BOOST_ASIO_SEPARATE_COMPILATION BOOST_ASIO_NO_DEPRECATED
                                               CIERZO_VERSION="${PROJECT_VERSION}")
target_link_libraries(cierzo_agent
  PUBLIC cierzo_options cierzo_guard cierzo_election cierzo_monitor cierzo_providers cierzo_resources cierzo_manifests
         Threads::Threads
  PRIVATE cierzo_wire PkgConfig::ZMQ SQLiteCpp spdlog::spdlog)

add_subdirectory(net)
add_subdirectory(store)
add_subdirectory(api)
add_subdirectory(ctl)
add_subdirectory(page)

add_executable(agentd main.cpp)
target_link_libraries(agentd PRIVATE cierzo_agent CLI11::CLI11)

# They are root's, and one of them listens: addresses of functions are fixed before they run.
foreach(program agentd agentctl cierzo-guard)
  target_link_options(${program} PRIVATE -Wl,-z,relro,-z,now)
endforeach()

add_subdirectory(package)
