web:
  shop:
    ensure: running
    balancer: {ip: 10.1.0.10, image: mini.qcow2, pool: node3}
    server:
      ips: 10.1.0.11-10.1.0.18
      image: mini.qcow2
      autoscale: {min: 1, max: 4, headroom: 0%, warm: 1}
    database: {ip: 10.1.0.20, image: mini.qcow2, pool: node3}
