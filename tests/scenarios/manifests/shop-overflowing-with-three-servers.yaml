web:
  shop:
    ensure: running
    balancer: {ip: 10.1.0.10, image: mini.qcow2, pool: node3}
    server:
      ips: 10.1.0.11-10.1.0.18
      image: mini.qcow2
      count: 3
      overflow: {cloud: aws, max: 2, image: ami-1, types: [large, small]}
    database: {ip: 10.1.0.20, image: mini.qcow2, pool: node3}
