torque:
  batch:
    ensure: running
    head: {ip: 10.2.0.10, image: mini.qcow2}
    compute: {ips: 10.2.0.11-10.2.0.12, image: mini.qcow2}
