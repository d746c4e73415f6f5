cmake_minimum_required(VERSION 4.4)

# The default build is optimized, and keeps its assertions and the line numbers for backtraces.
set(CMAKE_BUILD_TYPE RelWithDebInfo CACHE STRING "Debug, Release, RelWithDebInfo or MinSizeRel")
set(CMAKE_CXX_FLAGS_RELWITHDEBINFO "-O2 -g1" CACHE STRING "The compiler's flags for RelWithDebInfo")
project(cierzo LANGUAGES CXX)
set(cierzo_version 0.1.0-rc2)  # project() accepts only numbers.

option(CIERZO_PURE_ONLY "Build only the pure libraries and their tests (for sanitizers)" OFF)
option(BUILD_TESTING "Build the tests, which need the packages of tests/packages" ON)
option(CIERZO_QUICK "Optimize only the hot libraries; for trials and tests, never for production" OFF)
option(CIERZO_FUZZ "Build the libFuzzer targets (needs clang)" OFF)
set(CIERZO_SANITIZE "" CACHE STRING "Sanitizers, as -fsanitize takes them: address,undefined or thread")

# Clang is supported too, but takes the C++ library from GCC.
set(gcc ${CMAKE_CXX_COMPILER})
if(CMAKE_CXX_COMPILER_ID STREQUAL Clang)
  if(CMAKE_CXX_COMPILER_VERSION VERSION_LESS 22)
    message(FATAL_ERROR "Clang ${CMAKE_CXX_COMPILER_VERSION} is too old. Use GCC 16, or install "
      "clang-22 and run: CXX=clang++-22 cmake --fresh -B ${CMAKE_BINARY_DIR}")
  endif()
  set(gcc g++)
endif()
execute_process(COMMAND ${gcc} -dumpfullversion OUTPUT_VARIABLE gcc_version OUTPUT_STRIP_TRAILING_WHITESPACE)
if(NOT gcc_version VERSION_GREATER_EQUAL 16)
  message(FATAL_ERROR "Cierzo needs GCC 16 or newer, but ${gcc} has the version '${gcc_version}'. Put the "
    "g++ and c++ of GCC 16 first in PATH, and run: cmake --fresh -B ${CMAKE_BINARY_DIR}")
endif()
if(CMAKE_CXX_COMPILER_ID STREQUAL Clang)  # By itself, Clang would choose the GCC of the distribution.
  execute_process(COMMAND ${gcc} -print-libgcc-file-name OUTPUT_VARIABLE libgcc OUTPUT_STRIP_TRAILING_WHITESPACE)
  cmake_path(GET libgcc PARENT_PATH gcc_directory)
  add_compile_options(--gcc-install-dir=${gcc_directory})
  add_link_options(--gcc-install-dir=${gcc_directory})
endif()

# The libstdc++ of Debian 12 and 13 is too old for our programs, so they bring that of the compiler.
# It gets a directory of its own, because the compiler's may have other libraries that hide Debian's.
# Static linking would put two copies into a process, since Debian's C++ libraries load the shared one.
execute_process(COMMAND ${gcc} -print-file-name=libstdc++.so.6
  OUTPUT_VARIABLE libstdcxx OUTPUT_STRIP_TRAILING_WHITESPACE)
set(cierzo_libstdcxx ${CMAKE_BINARY_DIR}/lib/cierzo/libstdc++.so.6)
set(stripped ${CMAKE_BINARY_DIR}/CMakeFiles/libstdc++.so.6)  # The self-test's guest has little memory.
execute_process(COMMAND ${CMAKE_STRIP} --strip-debug -o ${stripped} ${libstdcxx} COMMAND_ERROR_IS_FATAL ANY)
file(RPATH_REMOVE FILE ${stripped})  # A relative path would now lead to a directory that is not ours.
configure_file(${stripped} ${cierzo_libstdcxx} COPYONLY)
# The same search path serves before and after the installation. A separate one for the build would get
# an empty entry from CMake, so that root would load libraries from the current directory.
set(CMAKE_INSTALL_RPATH $ORIGIN/../lib/cierzo /usr/lib/cierzo)
set(CMAKE_BUILD_WITH_INSTALL_RPATH ON)
if(CIERZO_SANITIZE)  # The libraries of GCC's sanitizers lie beside its libstdc++.
  cmake_path(GET libstdcxx PARENT_PATH gcc_libraries)
  list(APPEND CMAKE_INSTALL_RPATH ${gcc_libraries})
endif()

set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)  # We have no modules, and the scan would preprocess every source twice.
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin)

# Transparent huge pages save a compiler about 5 % of its time.
set(CMAKE_CXX_COMPILER_LAUNCHER env GLIBC_TUNABLES=glibc.malloc.hugetlb=1)
find_program(CCACHE ccache)
if(CCACHE)
  # Keep the build directory out of the object files, so that clones can share a compiler cache.
  list(APPEND CMAKE_CXX_COMPILER_LAUNCHER CCACHE_BASEDIR=${CMAKE_SOURCE_DIR} ${CCACHE})
  add_compile_options(-ffile-prefix-map=${CMAKE_SOURCE_DIR}=.)
endif()

# A compiler needs up to 2.5 GiB, so a computer with many cores may lack the memory to use them all.
cmake_host_system_information(RESULT cores QUERY NUMBER_OF_LOGICAL_CORES)
cmake_host_system_information(RESULT memory_mib QUERY TOTAL_PHYSICAL_MEMORY)
if(EXISTS /sys/fs/cgroup/memory.max)  # A container may get only a part of the memory.
  file(STRINGS /sys/fs/cgroup/memory.max container_bytes REGEX "^[0-9]+$")
  if(container_bytes)
    math(EXPR container_mib "${container_bytes} >> 20")
    if(container_mib LESS memory_mib)
      set(memory_mib ${container_mib})
    endif()
  endif()
endif()
math(EXPR compilers "${memory_mib} / 2560")
if(compilers GREATER cores)
  set(compilers ${cores})
elseif(compilers EQUAL 0)
  set(compilers 1)
endif()
set(CMAKE_JOB_POOLS compilers=${compilers})
set(CMAKE_JOB_POOL_COMPILE compilers)
# GCC otherwise spends a tenth of its time in early garbage collections that free little.
add_compile_options($<$<CXX_COMPILER_ID:GNU>:--param=ggc-min-heapsize=524288>)

# Every target of the project links this: warnings, sanitizers and the include root in one place.
# Warnings are errors only in the preset `dev`, so that a newer compiler does not stop a user.
add_library(cierzo_options INTERFACE)
target_compile_options(cierzo_options INTERFACE -Wall -Wextra -Wpedantic -Wconversion -Wshadow)
# GCC takes each source of a combined unit for a header, where this warning would be right.
target_compile_options(cierzo_options INTERFACE $<$<CXX_COMPILER_ID:GNU>:-Wno-subobject-linkage>)
# Clang warns about libvirt's casts of callbacks, and about std::aligned_storage in Boost.Beast 1.74.
target_compile_options(cierzo_options INTERFACE
  $<$<CXX_COMPILER_ID:Clang>:-Wno-cast-function-type -Wno-deprecated-declarations>)
target_include_directories(cierzo_options INTERFACE ${CMAKE_SOURCE_DIR})
if(CIERZO_SANITIZE)
  target_compile_options(cierzo_options INTERFACE -fsanitize=${CIERZO_SANITIZE} -fno-sanitize-recover=all
                                                  -fno-omit-frame-pointer)
  target_link_options(cierzo_options INTERFACE -fsanitize=${CIERZO_SANITIZE})
endif()

# The programs run as root and read what guests and strangers send. The flags come from the
# OpenSSF's Compiler Options Hardening Guide.
set(cierzo_hardening -fstack-protector-strong -fstack-clash-protection -D_GLIBCXX_ASSERTIONS
  "$<$<NOT:$<CONFIG:Debug>>:-U_FORTIFY_SOURCE;-D_FORTIFY_SOURCE=2>"
  $<$<STREQUAL:${CMAKE_SYSTEM_PROCESSOR},x86_64>:-fcf-protection>)

# Most of the code waits for the network or the hypervisor, and -O1 compiles in two thirds of the time.
set(cierzo_light_optimization $<$<CONFIG:RelWithDebInfo>:-O1>)

# cierzo_library(NAME DIRECTORY... [HOT] [OBJECT] [DEPENDS name...] [LINKS target...]
#                [SEPARATE file...] [EXCEPT file...])
#
# Builds the sources of the directories as the library cierzo_NAME. They are compiled as one unit,
# because the headers and their templates cost each unit about as much as ten sources. So a new
# directory joins an existing library if it can.
#   HOT       The library is on the planner's or the election's path and is fully optimized.
#   OBJECT    A program that names the library gets all of its objects, also unreferenced ones.
#   DEPENDS   Our libraries that it uses, without the prefix.
#   LINKS     Other people's libraries that only its sources use.
#   SEPARATE  Sources that are a unit of their own: a program needs either them or the others, and
#             should not load the shared libraries of both.
#   EXCEPT    Sources that belong to another target.
option(CIERZO_UNITY "Compile several sources as one unit; turn it off to find missing includes" ON)
function(cierzo_library NAME)
  cmake_parse_arguments(ARG "HOT;OBJECT" "" "DEPENDS;LINKS;SEPARATE;EXCEPT" ${ARGN})
  list(TRANSFORM ARG_UNPARSED_ARGUMENTS APPEND /*.cpp OUTPUT_VARIABLE patterns)
  file(GLOB sources CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} ${patterns})
  list(REMOVE_ITEM sources ${ARG_EXCEPT})
  list(TRANSFORM ARG_DEPENDS PREPEND cierzo_)
  if(ARG_OBJECT)
    add_library(cierzo_${NAME} OBJECT ${sources})
  else()
    add_library(cierzo_${NAME} STATIC ${sources})
  endif()
  target_link_libraries(cierzo_${NAME} PUBLIC cierzo_options ${ARG_DEPENDS} PRIVATE ${ARG_LINKS})
  set_target_properties(cierzo_${NAME} PROPERTIES UNITY_BUILD ${CIERZO_UNITY} UNITY_BUILD_BATCH_SIZE 0)
  if(ARG_SEPARATE)
    set_source_files_properties(${ARG_SEPARATE} PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
  endif()
  target_compile_options(cierzo_${NAME} PRIVATE ${cierzo_hardening})
  if(NOT ARG_HOT)
    target_compile_options(cierzo_${NAME} PRIVATE ${cierzo_light_optimization})
  elseif(CIERZO_QUICK)
    target_compile_options(cierzo_${NAME} PRIVATE -O1)
  endif()
  if(CIERZO_FUZZ)
    target_compile_options(cierzo_${NAME} PRIVATE -fsanitize=fuzzer-no-link)
  endif()
endfunction()

find_package(Threads REQUIRED)
find_package(PkgConfig REQUIRED)

# In dependency order: manifests <- resources <- monitor <- agent, election <- agent.
add_subdirectory(manifests)
add_subdirectory(resources)
add_subdirectory(election)
add_subdirectory(monitor)
add_subdirectory(agent)

if(BUILD_TESTING)
  enable_testing()
  add_subdirectory(tests)
endif()
