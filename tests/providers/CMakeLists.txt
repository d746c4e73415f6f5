cierzo_test(provider_test
  SOURCES bed.cpp contract_test.cpp disks_test.cpp image_files_test.cpp process_watch_test.cpp
    identity_test.cpp renewed_test.cpp retention_test.cpp simulated_test.cpp
  LIBRARIES cierzo_providers)
cierzo_test(guest_test
  SOURCES guest_agent_test.cpp guest_test.cpp guest_tools_test.cpp
  LIBRARIES cierzo_providers)
cierzo_test(ssh_test
  SOURCES ssh_test.cpp
  LIBRARIES cierzo_providers)
