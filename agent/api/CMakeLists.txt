# The control socket, what it says, and the log.
target_sources(cierzo_agent PRIVATE
  access.cpp
  client.cpp
  connection.cpp
  feed.cpp
  request.cpp
  server.cpp
  web_access.cpp
  ../log.cpp
  ../net/codec_api.cpp
  ../net/codec_changes.cpp
  ../net/codec_join.cpp
  ../net/codec_views.cpp
  ../net/codec_views_disks.cpp
  ../net/codec_views_look.cpp)
find_package(OpenSSL REQUIRED)
target_link_libraries(cierzo_agent PRIVATE OpenSSL::SSL)
