cierzo_test(monitor_test . DEPENDS autoscale events health inventory notifications usage)
