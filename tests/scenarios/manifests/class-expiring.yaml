lab:
  class:
    ensure: running
    ips: 10.8.0.10-10.8.0.99
    image: mini.qcow2
    roster: [ben, carl]
    expires: 2026-06-15 18:00 +01:00
