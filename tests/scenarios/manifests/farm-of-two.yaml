farm:
  corn:
    ensure: running
    head: {ip: 10.3.0.10, image: mini.qcow2}
    node: {ips: 10.3.0.11-10.3.0.12, image: mini.qcow2}
