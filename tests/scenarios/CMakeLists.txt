# Scenarios on simulated clusters, with the production agents.
cierzo_test(scenario_test . DEPENDS cluster_simulation ctl_output test_support)
# The linker prefers this program's instances of templates such as std::string, so unoptimized ones
# would slow the agents down.
target_compile_options(scenario_test PRIVATE ${cierzo_light_optimization})
