web:
  a:
    app_password: !hunter2
    pm_password: *hunter2
