web:
  shop:
    ensure: running
    balancer: {ip: 10.1.0.10, image: mini.qcow2, pool: node3}
    server:
      ips: 10.1.0.11-10.1.0.18
      count: 1
      overflow:
        - {cloud: uni, max: 2, image: Debian 12 (Bookworm), types: [m1.small], only: true}
        - {cloud: aws, max: 2, image: ami-1, types: [large], only: true}
    database: {ip: 10.1.0.20, image: mini.qcow2, pool: node3}
