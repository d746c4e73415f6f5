generic:
  filler:
    ensure: running
    priority: 10
    vm: {ips: 10.3.0.20-10.3.0.21, image: mini.qcow2, stateful: false, pool: [node1, node2]}
