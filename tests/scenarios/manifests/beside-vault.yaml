generic:
  app:
    ensure: running
    pool: [node2, node3]
    vm: {ip: 10.7.1.11, image: mini.qcow2, stateful: false}
  pinned:
    ensure: running
    pool: [node3]
    vm: {ip: 10.7.1.12, image: mini.qcow2, stateful: false}
