# Scenarios on simulated clusters, with the production agents.
cierzo_test(scenario_test . DEPENDS cluster_simulation ctl_output test_support)
