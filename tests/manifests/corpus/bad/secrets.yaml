# An error in a secret does not quote it.
web:
  a:
    app_password: 0123456
    pm_password: [.inf, 99999999999999999999]
