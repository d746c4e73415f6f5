cierzo_test(monitor_test . DEPENDS health inventory)
