generic:
  rival:
    ensure: running
    pool: [node3, node2]
    vm: {ip: 10.7.0.2, image: mini.qcow2, stateful: false}
