# tests/lint/rules.cpp has the order of the directories.
find_package(spdlog REQUIRED)
cierzo_library(inventory inventory HOT DEPENDS model)
cierzo_library(monitor health events status recovery autoscale notifications usage metrics
  DEPENDS inventory reconciler LINKS spdlog::spdlog)
