include(wire.cmake)

target_sources(cierzo_agent PRIVATE
  address.cpp
  codec.cpp
  codec_action.cpp
  codec_disks.cpp
  codec_election.cpp
  codec_image.cpp
  codec_passage.cpp
  codec_report.cpp
  codec_resource.cpp
  codec_values.cpp
  door.cpp
  endpoint.cpp
  guests.cpp
  join.cpp
  keys.cpp
  link.cpp
  sockets.cpp
  spare.cpp
  transport.cpp
  zap.cpp)
