# Helpers that the tests of several directories share.
add_library(cierzo_test_support STATIC transcript.cpp)
target_link_libraries(cierzo_test_support PUBLIC GTest::gtest PRIVATE cierzo_options)
target_include_directories(cierzo_test_support PUBLIC ${CMAKE_SOURCE_DIR})
target_compile_definitions(cierzo_test_support PRIVATE CIERZO_SOURCE_DIR="${CMAKE_SOURCE_DIR}")

if(NOT CIERZO_PURE_ONLY)
  cierzo_library(fake_provider drivers DEPENDS guest storage)
  cierzo_library(fake_ceph ceph DEPENDS fake_provider rbd_storage)
endif()
