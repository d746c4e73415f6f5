generic:
  farm:
    ensure: running
    node:
      ips: 10.3.0.10-10.3.0.11
      image: mini.qcow2
      pool: [node1, node2]
      stateful: false
      start: serve
      health_check: check
      drain: {run: finish, deadline: 2m}
      overflow: {cloud: uni, max: 2, image: debian, types: [m1.small], return_after: 1m}
