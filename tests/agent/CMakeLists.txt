pkg_check_modules(ZMQ REQUIRED IMPORTED_TARGET libzmq)
find_package(OpenSSL REQUIRED)
cierzo_test(agent_test
  SOURCES codec_test.cpp config_test.cpp event_file_test.cpp keys_test.cpp store_test.cpp
  LIBRARIES cierzo_agent cierzo_wire)
cierzo_test(transport_test 
  SOURCES door_test.cpp socket_passage_test.cpp transport_hostile.cpp transport_test.cpp
  LIBRARIES cierzo_agent PkgConfig::ZMQ)
cierzo_test(api_test SOURCES access_test.cpp api_test.cpp codec_api_test.cpp log_test.cpp LIBRARIES cierzo_agent)
cierzo_test(web_test
  SOURCES feed_test.cpp hooks_test.cpp metrics_test.cpp web_access_test.cpp web_test.cpp
  LIBRARIES cierzo_agent OpenSSL::SSL)
cierzo_test(ctl_test SOURCES ctl_changing_test.cpp ctl_disk_test.cpp ctl_documents_test.cpp
    ctl_hosts_test.cpp ctl_look_test.cpp
    ctl_test.cpp LIBRARIES cierzo_ctl)
cierzo_test(duties_test
  SOURCES agent_test.cpp asio_executor_test.cpp fence_test.cpp hand_over_test.cpp image_copier_test.cpp leader_test.cpp
    membership_test.cpp
    chronicle_test.cpp guests_test.cpp requests_change_test.cpp
    requests_test.cpp
    requests_look_test.cpp
    requests_way_test.cpp
    worker_test.cpp worker_guest_test.cpp
  LIBRARIES cierzo_agent)
cierzo_test(guard_test
  SOURCES guard_crash_test.cpp guard_process_test.cpp guard_program_test.cpp guard_rules_test.cpp
    guard_upgrade_test.cpp
  LIBRARIES cierzo_agent)
target_compile_definitions(guard_test PRIVATE CIERZO_GUARD="$<TARGET_FILE:cierzo-guard>")
add_dependencies(guard_test cierzo-guard)
cierzo_test(join_test SOURCES ctl_setup_test.cpp joining_test.cpp notify_test.cpp transport_guests.cpp
  LIBRARIES cierzo_ctl PkgConfig::ZMQ)
