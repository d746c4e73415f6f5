# The web console is bundled at build time and embedded in agentd (docs/design/CONSOLE.md).
find_program(ESBUILD esbuild REQUIRED)
file(GLOB_RECURSE web_sources CONFIGURE_DEPENDS *.html *.css *.js)
set(embedded ${CMAKE_CURRENT_BINARY_DIR}/embedded.cpp)
add_custom_command(OUTPUT ${embedded}
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/bundle ${CMAKE_CURRENT_BINARY_DIR}
  DEPENDS bundle ${web_sources} VERBATIM)
cierzo_library(ui .)
target_sources(cierzo_ui PRIVATE ${embedded})
set_source_files_properties(${embedded} PROPERTIES
  SKIP_UNITY_BUILD_INCLUSION ON COMPILE_OPTIONS -Wno-overlength-strings)
