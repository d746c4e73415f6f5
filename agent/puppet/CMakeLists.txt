# The Ruby code that all generated types share is embedded in agentctl.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS cierzo.rb)
file(READ cierzo.rb cierzo_rb)
configure_file(library_text.hpp.in ${CMAKE_BINARY_DIR}/generated/agent/puppet/library_text.hpp @ONLY)
cierzo_library(puppet . DEPENDS schema)
target_include_directories(cierzo_puppet PRIVATE ${CMAKE_BINARY_DIR}/generated)
