torque:
  large:
    ensure: running
    head: {ip: 10.4.0.10, image: mini.qcow2}
    compute: {ips: 10.4.0.11-10.4.0.22, image: mini.qcow2}
