find_package(GTest REQUIRED)
include(GoogleTest)

# Seconds until a test counts as hung. Sanitizers make a test several times slower.
set(test_timeout 300)
if(CIERZO_SANITIZE)
  set(test_timeout 1800)
endif()

# GNU ld takes up to 25 s for a program that contains the agent.
find_program(MOLD mold)
if(MOLD)
  # Debian 13's mold cannot read the linker script with which GCC 16 adds libatomic.
  include(CheckLinkerFlag)
  check_linker_flag(CXX -fuse-ld=mold MOLD_WORKS)
endif()
if(MOLD AND MOLD_WORKS)
  add_link_options(-fuse-ld=mold)
endif()

# cierzo_test(NAME DIRECTORY... [DEPENDS name...] [LINKS target...] [EXCEPT file...] [ROOT pattern...])
#
# Builds the sources of the directories as one GoogleTest program. The arguments are those of
# cierzo_library(). Several files are compiled as one unit, so each has a namespace of its own.
#   ROOT  The tests with SKIP_WITHOUT_ROOT(), as patterns of --gtest_filter. They get the label `root`.
function(cierzo_test NAME)
  cmake_parse_arguments(ARG "" "" "DEPENDS;LINKS;EXCEPT;ROOT" ${ARGN})
  list(TRANSFORM ARG_UNPARSED_ARGUMENTS APPEND /*.cpp OUTPUT_VARIABLE patterns)
  file(GLOB sources CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} ${patterns})
  list(REMOVE_ITEM sources ${ARG_EXCEPT})
  list(TRANSFORM ARG_DEPENDS PREPEND cierzo_)
  add_executable(${NAME} ${sources})
  target_link_libraries(${NAME} PRIVATE ${ARG_DEPENDS} ${ARG_LINKS} cierzo_source_path GTest::gtest GTest::gtest_main)
  set_target_properties(${NAME} PROPERTIES UNITY_BUILD ${CIERZO_UNITY} UNITY_BUILD_BATCH_SIZE 20)
  target_compile_options(${NAME} PRIVATE -O0)  # Halves the compile time. The libraries are still optimized.
  list(JOIN ARG_ROOT : needs_root)
  set(discovery TEST_PREFIX ${NAME}. DISCOVERY_TIMEOUT ${test_timeout} PROPERTIES TIMEOUT ${test_timeout})
  gtest_discover_tests(${NAME} TEST_FILTER *-${needs_root} ${discovery})
  if(needs_root)
    gtest_discover_tests(${NAME} TEST_FILTER ${needs_root} ${discovery} LABELS root)
  endif()
endfunction()

add_subdirectory(support)
add_subdirectory(manifests)
add_subdirectory(resources)
add_subdirectory(election)
add_subdirectory(simulation)
add_subdirectory(monitor)
if(CIERZO_FUZZ)
  add_subdirectory(fuzz)
endif()
if(NOT CIERZO_PURE_ONLY)
  if(NOT CIERZO_QUICK)  # A benchmark of unoptimized code would mislead.
    add_subdirectory(bench)
  endif()
  add_subdirectory(agent)
  add_subdirectory(scenarios)
  add_subdirectory(system)
  add_subdirectory(upgrade)
  add_subdirectory(cloud)
  add_subdirectory(lint)
endif()
