generic:
  impatient:
    ensure: running
    hang_timeout: 1s
    boot_timeout: off
    vm: {ip: 10.0.0.1, image: w, shutdown_timeout: 25h}
    recover_within: 25h
