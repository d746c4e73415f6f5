cierzo_test(monitor_test . DEPENDS events health inventory)
