generic:
  front:
    ensure: running
    pool: [node1, node2, node3]
    vm: {ip: 10.7.0.1, image: mini.qcow2, stateful: false, standby: true}
