add_executable(cloud_driver cloud_driver.cpp)
target_link_libraries(cloud_driver PRIVATE cierzo_clouds)
target_compile_options(cloud_driver PRIVATE -O0)
