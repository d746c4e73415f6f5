generic:
  farm:
    ensure: running
    node:
      ips: 10.3.0.10-10.3.0.12
      image: mini.qcow2
      stateful: false
      overflow: {cloud: aws, max: 2, image: ami-1, types: [small]}
