cmake_minimum_required(VERSION 3.25)
project(cierzo VERSION 0.1.0 LANGUAGES CXX)

option(CIERZO_PURE_ONLY "Build only the pure libraries and their tests (for sanitizers)" OFF)
option(CIERZO_FUZZ "Build the libFuzzer targets (needs clang)" OFF)
set(CIERZO_SANITIZE "" CACHE STRING "Sanitizers, as -fsanitize takes them: address,undefined or thread")

set(CMAKE_CXX_STANDARD 20)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin)

find_program(CCACHE ccache)
if(CCACHE)
  # No object says which folder it was built in, so what one clone has compiled serves the next.
  set(CMAKE_CXX_COMPILER_LAUNCHER env CCACHE_BASEDIR=${CMAKE_SOURCE_DIR} ${CCACHE})
  add_compile_options(-fdebug-prefix-map=${CMAKE_SOURCE_DIR}=.)
endif()

# Every target of the project links this: warnings, sanitizers and the include root in one place.
add_library(cierzo_options INTERFACE)
target_compile_options(cierzo_options INTERFACE -Wall -Wextra -Wpedantic -Wconversion -Wshadow -Werror)
target_include_directories(cierzo_options INTERFACE ${CMAKE_SOURCE_DIR})
if(CIERZO_SANITIZE)
  target_compile_options(cierzo_options INTERFACE -fsanitize=${CIERZO_SANITIZE} -fno-sanitize-recover=all
                                                  -fno-omit-frame-pointer)
  target_link_options(cierzo_options INTERFACE -fsanitize=${CIERZO_SANITIZE})
endif()

find_package(Threads REQUIRED)
find_package(PkgConfig REQUIRED)

# The order is the order of dependence: manifests <- resources <- monitor <- agent, election <- agent.
add_subdirectory(manifests)
add_subdirectory(resources)
add_subdirectory(election)
add_subdirectory(monitor)
if(NOT CIERZO_PURE_ONLY)
  add_subdirectory(agent)
endif()

enable_testing()
add_subdirectory(tests)
