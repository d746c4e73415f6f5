cierzo_test(monitor_test . DEPENDS monitor)
