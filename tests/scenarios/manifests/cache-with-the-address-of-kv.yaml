generic:
  cache:
    ensure: running
    n: {ip: 10.9.0.11, image: mini.qcow2, stateful: false}
