find_package(fmt REQUIRED)
find_package(utf8cpp REQUIRED)
find_package(yaml-cpp REQUIRED)

cierzo_library(manifests . puppet LINKS utf8cpp yaml-cpp)
# Every library that depends on this one formats text with fmt.
target_link_libraries(cierzo_manifests PUBLIC fmt::fmt)
