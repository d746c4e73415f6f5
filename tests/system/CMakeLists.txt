# LD_PRELOAD libraries for chaos/faults.py and host_faults/test_resource_exhaustion.py.
add_library(host_clock MODULE chaos/host_clock.cpp)
add_library(wall_clock MODULE harness/wall_clock.cpp)
set_target_properties(host_clock wall_clock PROPERTIES LIBRARY_OUTPUT_DIRECTORY ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
target_link_libraries(host_clock PRIVATE cierzo_options ${CMAKE_DL_LIBS})
target_link_libraries(wall_clock PRIVATE cierzo_options ${CMAKE_DL_LIBS})

# The test build of the agent: the production objects, and a hook that injects bugs.
add_executable(agentd-with-bugs harness/injected_bugs.cpp $<TARGET_OBJECTS:agentd>)
target_link_libraries(agentd-with-bugs PRIVATE cierzo_agent)
add_executable(cierzo-front-with-bugs harness/injected_bugs.cpp $<TARGET_OBJECTS:cierzo-front>)
target_link_libraries(cierzo-front-with-bugs PRIVATE cierzo_front)
add_dependencies(agentd-with-bugs cierzo-front-with-bugs)
