web:
  shop:
    ensure: running
    balancer: {ip: 10.1.0.10, image: mini.qcow2}
    server: {ips: 10.1.0.11-10.1.0.12, image: mini.qcow2}
    database: {ip: 10.1.0.20, image: mini.qcow2}
    application: exec /opt/shop
