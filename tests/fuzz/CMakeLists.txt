# libFuzzer targets, clang only: NAME_fuzz.cpp becomes bin/NAME_fuzz. `tests/run fuzz` runs them all.
foreach(name manifests resources templates types wire api config domains guests dhcp ovf images firmware)
  add_executable(${name}_fuzz ${name}_fuzz.cpp)
  target_link_libraries(${name}_fuzz PRIVATE cierzo_proto cierzo_wire cierzo_schema cierzo_guest cierzo_reconciler)
  target_link_libraries(${name}_fuzz PRIVATE cierzo_source_path)
  target_compile_options(${name}_fuzz PRIVATE -fsanitize=fuzzer)
  target_link_options(${name}_fuzz PRIVATE -fsanitize=fuzzer)
  list(APPEND fuzz_targets ${name}_fuzz)
endforeach()
target_sources(api_fuzz PRIVATE ${CMAKE_SOURCE_DIR}/agent/api/route.cpp)
target_sources(firmware_fuzz PRIVATE ${CMAKE_SOURCE_DIR}/resources/firmware/state.cpp
  ${CMAKE_SOURCE_DIR}/resources/firmware/unsaved_variables.cpp)
add_custom_target(fuzz DEPENDS ${fuzz_targets})
