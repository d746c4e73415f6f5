find_package(fmt REQUIRED)
find_package(utf8cpp REQUIRED)
if(NOT TARGET utf8cpp)  # Version 4 has renamed the target.
  add_library(utf8cpp INTERFACE)
  target_link_libraries(utf8cpp INTERFACE utf8cpp::utf8cpp)
endif()
find_package(yaml-cpp REQUIRED)

cierzo_library(manifests . puppet LINKS utf8cpp yaml-cpp)
# Every library that depends on this one formats text with fmt.
target_link_libraries(cierzo_manifests PUBLIC fmt::fmt)
# Clang 22 rejects the FMT_STRING() of fmt 10, which fmt and spdlog use themselves. In that combination
# alone, format strings are checked at run time.
if(CMAKE_CXX_COMPILER_ID STREQUAL Clang AND fmt_VERSION_MAJOR EQUAL 10)
  target_compile_definitions(cierzo_options INTERFACE FMT_CONSTEVAL=)
endif()
