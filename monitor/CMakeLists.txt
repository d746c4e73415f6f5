# One library per directory. tests/lint/rules.cpp has their order.
cierzo_library(inventory inventory HOT DEPENDS model)
cierzo_library(health health DEPENDS guest)
cierzo_library(events events DEPENDS common)
cierzo_library(status status DEPENDS reconciler)
if(NOT CIERZO_PURE_ONLY)
  find_package(spdlog REQUIRED)
  cierzo_library(metrics metrics DEPENDS status LINKS spdlog::spdlog)
endif()
