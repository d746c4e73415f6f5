find_package(yaml-cpp REQUIRED)

cierzo_library(manifests . LINKS yaml-cpp)
