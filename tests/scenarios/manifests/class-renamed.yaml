lab:
  course:
    ensure: running
    renamed_from: class
    ips: 10.8.0.10-10.8.0.99
    image: mini.qcow2
    roster: [carl, ana]
