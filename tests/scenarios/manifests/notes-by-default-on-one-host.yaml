plain:
  notes:
    ensure: running
    pool: [node1]
    node: {ip: 10.6.0.20, image: mini.qcow2, stateful: true}
