cierzo_test(lint_test .)
target_compile_options(lint_test PRIVATE -O1)  # std::regex is very slow without optimization.
