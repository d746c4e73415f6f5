# Only this file knows where the clone is, so that clones can share the compiler cache for all others.
add_library(cierzo_source_path STATIC source_path.cpp)
target_link_libraries(cierzo_source_path PUBLIC cierzo_options)
target_compile_definitions(cierzo_source_path PRIVATE CIERZO_SOURCE_DIR="${CMAKE_SOURCE_DIR}")

# Helpers that the tests of several directories share.
add_library(cierzo_test_support STATIC transcript.cpp)
target_link_libraries(cierzo_test_support PUBLIC GTest::gtest PRIVATE cierzo_source_path)
target_include_directories(cierzo_test_support PUBLIC ${CMAKE_SOURCE_DIR})

if(NOT CIERZO_PURE_ONLY)
  cierzo_library(fake_provider drivers DEPENDS desired)
  cierzo_library(fake_ceph ceph DEPENDS fake_provider remote_storage)
endif()
