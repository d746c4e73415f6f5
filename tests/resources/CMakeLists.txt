find_package(rapidcheck REQUIRED)

cierzo_test(resources_test
  SOURCES
    capacity_test.cpp
    corpus_test.cpp
    domain_xml_test.cpp
    messages_test.cpp
    plan_properties_test.cpp
    plan_stories_test.cpp
    read.cpp
    resource_test.cpp
    script_input_test.cpp
    seed_test.cpp
    storage_test.cpp
    toy_site.cpp
    type_test.cpp
    vm_values_test.cpp
  LIBRARIES cierzo_resources cierzo_test_support rapidcheck)
