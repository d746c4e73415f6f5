generic:
  farm:
    ensure: running
    node:
      ips: 10.3.0.10-10.3.0.13
      image: mini.qcow2
      count: 4
      pool: node1
      stateful: false
      overflow: {cloud: aws, max: 1, image: ami-1, types: [small]}
