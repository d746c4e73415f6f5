web:
  shop:
    ensure: running
    balancer: {ip: 10.1.0.10, image: mini.qcow2, pool: node3}
    server:
      ips: 10.1.0.11-10.1.0.18
      overflow:
        - {cloud: uni, max: 2, image: debian, types: [m1.small], only: true, spot: true}
        - {cloud: aws, max: 2, image: web.qcow2, types: [large], only: true}
        - {cloud: unj, max: 2, image: debian, types: [large], only: true}
    database: {ip: 10.1.0.20, image: mini.qcow2, pool: node3}
