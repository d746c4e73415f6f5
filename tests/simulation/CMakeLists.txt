# A deterministic network around the real election code.
cierzo_library(election_simulation election HOT DEPENDS election EXCEPT election/main.cpp)
add_executable(election_simulation election/main.cpp)
target_link_libraries(election_simulation PRIVATE cierzo_election_simulation Threads::Threads)
cierzo_test(election_simulation_test election/tests DEPENDS election_simulation)

if(CIERZO_PURE_ONLY)
  return()
endif()

# The production agents on simulated hosts.
cierzo_library(cluster_simulation cluster cluster/cloud cluster/collisions cluster/storage
  DEPENDS agent fake_ceph EXCEPT cluster/main.cpp)
target_link_libraries(cierzo_cluster_simulation PRIVATE cierzo_source_path)
if(CIERZO_QUICK)
  # The linker takes the first instance of a template. Optimized ones save a third of the run time.
  foreach(hot model election inventory)
    target_link_options(cierzo_cluster_simulation INTERFACE $<TARGET_FILE:cierzo_${hot}>)
  endforeach()
endif()
add_executable(cluster_simulation cluster/main.cpp)
target_compile_options(cluster_simulation PRIVATE ${cierzo_light_optimization})
target_link_libraries(cluster_simulation PRIVATE cierzo_cluster_simulation cierzo_election_simulation)
# glibc's malloc would take a fifth of the run time. Only the library is installed, not its headers.
find_library(CIERZO_TCMALLOC NAMES libtcmalloc_minimal.so.4)
if(CIERZO_TCMALLOC AND NOT CIERZO_SANITIZE)
  target_link_libraries(cierzo_cluster_simulation INTERFACE ${CIERZO_TCMALLOC})
endif()
cierzo_test(cluster_simulation_test cluster/tests DEPENDS cluster_simulation LINKS GTest::gmock)
