plain:
  rare:
    ensure: running
    node: {ips: 10.5.0.10, image: rare.qcow2}
