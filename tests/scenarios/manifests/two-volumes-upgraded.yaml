plain:
  db:
    ensure: running
    disk: local
    node: {ip: 10.6.0.20, image: newer.qcow2, volumes: {a: {size: 1G, mount: /a}, b: {size: 1G, mount: /b}}}
