web:
  shop:
    ensure: running
    balancer: {ip: 10.1.0.10, image: mini.qcow2, pool: node3}
    server:
      ips: 10.1.0.11-10.1.0.18
      count: 1
      overflow: {cloud: uni, max: 2, image: debian, types: [large, small], only: true}
    database: {ip: 10.1.0.20, image: mini.qcow2, pool: node3}
