cierzo_test(lint_test .)
