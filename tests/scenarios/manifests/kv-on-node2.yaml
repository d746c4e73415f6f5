generic:
  kv:
    ensure: running
    pool: [node2]
    n:
      ips: [10.9.0.11, 10.9.0.12, 10.9.0.13]
      image: mini.qcow2
      stateful: true
