generic:
  empty:
    ensure: running
    node: {ip: 10.0.0.1, image: a, overflow: []}
  entries:
    ensure: running
    node:
      ip: 10.0.1.1
      image: a
      overflow:
        - {cloud: uni, max: 1, image: a, types: a, return_after: soon}
        - {cloud: uni, max: 1, image: a, types: a}
        - {cloud: aws, max: 1, image: a, types: a, only: true, return_after: 5m}
        - aws
