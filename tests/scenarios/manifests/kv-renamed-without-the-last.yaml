generic:
  store:
    ensure: running
    renamed_from: kv
    node:
      ips: [10.9.0.11, 10.9.0.12]
      image: mini.qcow2
      stateful: true
      renamed_from: n
