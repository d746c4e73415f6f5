# libFuzzer targets, clang only: NAME_fuzz.cpp becomes bin/NAME_fuzz. `tests/run fuzz` runs them all.
foreach(name manifests resources templates types wire api front config domains guests dhcp ovf images firmware)
  add_executable(${name}_fuzz ${name}_fuzz.cpp)
  target_link_libraries(${name}_fuzz PRIVATE cierzo_proto cierzo_wire cierzo_schema cierzo_desired cierzo_reconciler)
  target_link_libraries(${name}_fuzz PRIVATE cierzo_source_path)
  target_compile_options(${name}_fuzz PRIVATE -fsanitize=fuzzer)
  target_link_options(${name}_fuzz PRIVATE -fsanitize=fuzzer)
  list(APPEND fuzz_targets ${name}_fuzz)
endforeach()
target_sources(api_fuzz PRIVATE ${CMAKE_SOURCE_DIR}/agent/api/route.cpp)
target_sources(firmware_fuzz PRIVATE ${CMAKE_SOURCE_DIR}/resources/firmware/state.cpp
  ${CMAKE_SOURCE_DIR}/resources/firmware/unsaved_variables.cpp)
# The libraries of these sources are not pure, so this build lacks them.
set(front_sources api/console/relay api/http/event_stream api/http/gateway api/route http/connection
  http/console_socket http/frame http/listener http/request_parser runtime/asio ui/assets)
list(TRANSFORM front_sources REPLACE ".+" "${CMAKE_SOURCE_DIR}/agent/\\0.cpp")
find_package(OpenSSL REQUIRED)
target_sources(front_fuzz PRIVATE ${front_sources})
target_compile_definitions(front_fuzz PRIVATE BOOST_ASIO_SEPARATE_COMPILATION BOOST_ASIO_NO_DEPRECATED)
target_link_libraries(front_fuzz PRIVATE OpenSSL::SSL)
set_target_properties(front_fuzz PROPERTIES UNITY_BUILD ${CIERZO_UNITY} UNITY_BUILD_BATCH_SIZE 0)
add_custom_target(fuzz DEPENDS ${fuzz_targets})
