generic:
  stores:
    ensure: running
    pool: [node2]
    data: {ips: 10.6.0.10-10.6.0.11, image: mini.qcow2, stateful: true}
    cache: {ips: 10.6.0.20-10.6.0.22, image: mini.qcow2, stateful: false}
