# A deterministic site around the real election code, and what runs it.
add_library(cierzo_simulation STATIC
  checker.cpp describe.cpp directed.cpp directed_members.cpp directed_permits.cpp measure.cpp mutations.cpp
  schedule.cpp seeds.cpp shell.cpp world.cpp)
target_link_libraries(cierzo_simulation PUBLIC cierzo_election PRIVATE cierzo_options)
target_include_directories(cierzo_simulation PUBLIC ${CMAKE_SOURCE_DIR})

add_executable(simulation main.cpp)
target_link_libraries(simulation PRIVATE cierzo_simulation cierzo_options Threads::Threads)

cierzo_test(simulation_test SOURCES simulation_test.cpp LIBRARIES cierzo_simulation)

# The same for whole sites: the production agents over simulated hosts.
if(NOT CIERZO_PURE_ONLY)
  add_library(cierzo_site STATIC
    site/applied.cpp site/brake_watch.cpp site/cluster.cpp site/cluster_faults.cpp site/crowd.cpp
    site/data_checker.cpp site/declared.cpp site/directed_sites.cpp site/fault.cpp site/guard.cpp site/operator.cpp site/passage.cpp site/process.cpp
    site/promises.cpp site/recovery.cpp site/site.cpp site/site_checker.cpp site/site_faults.cpp site/story.cpp)
  target_link_libraries(cierzo_site PUBLIC cierzo_agent PRIVATE cierzo_options)
  target_compile_definitions(cierzo_site PRIVATE CIERZO_SOURCE_DIR="${CMAKE_SOURCE_DIR}")

  add_executable(site_simulation site/site_main.cpp)
  target_link_libraries(site_simulation PRIVATE cierzo_site cierzo_simulation cierzo_options Threads::Threads)
  # A fifth of its time would be spent in the other malloc. Only the library is installed, not its headers.
  find_library(CIERZO_TCMALLOC NAMES libtcmalloc_minimal.so.4)
  if(CIERZO_TCMALLOC AND NOT CIERZO_SANITIZE)
    target_link_libraries(site_simulation PRIVATE ${CIERZO_TCMALLOC})
  endif()

  cierzo_test(site_test SOURCES site/data_test.cpp site/loss_test.cpp site/site_test.cpp LIBRARIES cierzo_site)
endif()
