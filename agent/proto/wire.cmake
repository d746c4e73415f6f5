# Generates the messages of the schemas as the library cierzo_wire. The generated headers are
# system includes, because their warnings are not ours to fix.
pkg_check_modules(PROTOBUF REQUIRED IMPORTED_TARGET GLOBAL protobuf)
find_program(PROTOC protoc REQUIRED)
set(wire_dir ${CMAKE_BINARY_DIR}/generated)
file(MAKE_DIRECTORY ${wire_dir})
add_library(cierzo_wire STATIC)
foreach(schema resource peer api backup doctor jobs/job)
  set(generated ${wire_dir}/agent/proto/${schema}.pb.cc ${wire_dir}/agent/proto/${schema}.pb.h)
  add_custom_command(
    OUTPUT ${generated}
    COMMAND ${PROTOC} -I ${CMAKE_SOURCE_DIR} --cpp_out=${wire_dir} agent/proto/${schema}.proto
    DEPENDS ${CMAKE_CURRENT_LIST_DIR}/${schema}.proto ${CMAKE_CURRENT_LIST_DIR}/resource.proto
      ${CMAKE_CURRENT_LIST_DIR}/backup.proto
    VERBATIM)
  target_sources(cierzo_wire PRIVATE ${generated})
endforeach()
target_include_directories(cierzo_wire SYSTEM PUBLIC ${wire_dir})
set_target_properties(cierzo_wire PROPERTIES COMPILE_WARNING_AS_ERROR OFF)
target_compile_options(cierzo_wire PRIVATE ${cierzo_light_optimization} ${cierzo_hardening})
target_link_libraries(cierzo_wire PUBLIC PkgConfig::PROTOBUF)
if(CIERZO_SANITIZE STREQUAL thread)
  # With GCC's macro, protobuf's maps get another layout than in the installed library. libstdc++
  # must still know about the sanitizer.
  target_compile_options(cierzo_wire PUBLIC -U__SANITIZE_THREAD__ -D_GLIBCXX_TSAN=1)
endif()
