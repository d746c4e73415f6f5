web:
  shop:
    ensure: running
    balancer: {ip: 10.1.0.10, image: mini.qcow2, pool: node3}
    server:
      ips: 10.1.0.11-10.1.0.14
      image: mini.qcow2
      autoscale: {min: 1, max: 4, headroom: 0%, warm: 1}
      overflow: {cloud: aws, max: 3, image: ami-1, types: [large]}
    database: {ip: 10.1.0.20, image: mini.qcow2, pool: node3}
generic:
  wiki:
    ensure: running
    app: {ips: 10.2.0.10-10.2.0.11, image: mini.qcow2, stateful: false}
