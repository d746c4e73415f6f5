cierzo_test(election_test . DEPENDS election_simulation test_support)
