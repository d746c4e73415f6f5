# The web console is bundled at build time and embedded in agentd (docs/design/CONSOLE.md).
option(CIERZO_CONSOLE "Embed the web console, which needs esbuild and four JavaScript libraries" ON)
# tests/install only unpacks noVNC.
set(CIERZO_JAVASCRIPT_PATH /usr/share/nodejs /usr/share/javascript /usr/share /var/cache/cierzo-build/novnc/usr/share
  CACHE STRING "The directories that contain xterm, novnc, codemirror and dygraphs")

set(library_directories "")
if(CIERZO_CONSOLE)
  set(without_console "To build without the web console, add -DCIERZO_CONSOLE=OFF.")
  find_program(ESBUILD esbuild)
  if(NOT ESBUILD)
    message(FATAL_ERROR "The web console needs esbuild. ${without_console}")
  endif()
  foreach(library xterm novnc codemirror dygraphs)
    find_path(${library}_parent ${library} PATHS ${CIERZO_JAVASCRIPT_PATH} NO_DEFAULT_PATH NO_CACHE)
    if(NOT ${library}_parent)
      message(FATAL_ERROR "No directory of CIERZO_JAVASCRIPT_PATH contains ${library}. ${without_console}")
    endif()
  endforeach()
  # xterm.css is in lib/ on Debian 12, and in css/ elsewhere.
  string(JOIN : library_directories ${CIERZO_JAVASCRIPT_PATH} ${xterm_parent}/xterm/css ${xterm_parent}/xterm/lib)
endif()

file(GLOB_RECURSE web_sources CONFIGURE_DEPENDS *.html *.css *.js)
set(embedded ${CMAKE_CURRENT_BINARY_DIR}/embedded.cpp)
add_custom_command(OUTPUT ${embedded}
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/bundle ${CMAKE_CURRENT_BINARY_DIR} ${library_directories}
  DEPENDS bundle ${web_sources} VERBATIM)
cierzo_library(ui .)
target_sources(cierzo_ui PRIVATE ${embedded})
set_source_files_properties(${embedded} PROPERTIES
  SKIP_UNITY_BUILD_INCLUSION ON COMPILE_OPTIONS -Wno-overlength-strings)
