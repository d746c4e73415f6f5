generic:
  late:
    ensure: running
    pool: [node2]
    vm: {ip: 10.7.0.3, image: mini.qcow2, stateful: false}
