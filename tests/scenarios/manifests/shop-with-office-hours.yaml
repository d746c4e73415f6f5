web:
  shop:
    ensure: running
    balancer: {ip: 10.1.0.10, image: mini.qcow2, pool: node3}
    server:
      ips: 10.1.0.11-10.1.0.18
      image: mini.qcow2
      autoscale:
        time_windows:
          - {min: 3, when: mon-fri 00:05-00:10, time_zone: UTC}
    database: {ip: 10.1.0.20, image: mini.qcow2, pool: node3}
