generic:
  kv:
    ensure: stopped
    n:
      ips: [10.9.0.11]
      image: mini.qcow2
      stateful: true
