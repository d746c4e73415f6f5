generic:
  farm:
    ensure: running
    node:
      ip: 10.3.0.10
      stateful: false
      overflow: {cloud: other, max: 1, image: ami-1, types: [small], only: true}
