find_package(benchmark REQUIRED)

# Built with everything else, so that they keep compiling. `tests/run bench` runs them; ctest does
# not.
add_executable(bench_plan bench_plan.cpp)
target_link_libraries(bench_plan PRIVATE cierzo_reconciler cierzo_schema cierzo_monitor cierzo_options benchmark::benchmark)

add_executable(bench_cluster bench_cluster.cpp)
target_link_libraries(bench_cluster PRIVATE cierzo_cluster_simulation cierzo_options)

# tests/bench/autoscale runs it.
add_executable(compare_autoscalers compare_autoscalers.cpp)
target_link_libraries(compare_autoscalers PRIVATE cierzo_monitor cierzo_options)
