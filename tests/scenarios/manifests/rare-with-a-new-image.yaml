plain:
  rare:
    ensure: running
    node: {ips: 10.5.0.10-10.5.0.12, image: newer.qcow2}
